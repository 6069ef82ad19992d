-- Raises a counter to the chosen fencing token, even if the caller does not have the lock here.
-- See "Fencing" in docs/protocol.md.
--
-- KEYS[1]  lock key
-- KEYS[2]  counter of the key's hash slot
-- ARGV[1]  the owner's random value
-- ARGV[2]  fencing token
--
-- Returns 1 if the caller has the lock, 0 if the key does not exist, or -1 if it has another owner.

local counter = tonumber(redis.call('GET', KEYS[2]) or 0)
if not counter or counter < tonumber(ARGV[2]) then
    redis.call('SET', KEYS[2], ARGV[2])
end

local owner = redis.call('GET', KEYS[1])
if owner == ARGV[1] then
    return 1
end
return owner and -1 or 0
