-- Replaces a placeholder with the lock's value, like SET IFEQ PX.
--
-- KEYS[1]  lock key
-- ARGV[1]  the placeholder
-- ARGV[2]  the owner's random value
-- ARGV[3]  TTL in milliseconds
--
-- Returns OK, or nil if the key does not hold the placeholder.

if redis.call('GET', KEYS[1]) ~= ARGV[1] then
    return false
end
return redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3])
