-- Releases a lock before its minimum hold has passed. The key stays for the remainder, under a value
-- that no client owns, so that a delayed request or an old ticket cannot change its expiry.
--
-- KEYS[1]  lock key
-- ARGV[1]  the owner's random value
-- ARGV[2]  the value that replaces it
-- ARGV[3]  remainder of the minimum hold in milliseconds
--
-- Returns 1 on success, 0 if the key does not exist, or -1 if it has another owner.

local owner = redis.call('GET', KEYS[1])
if owner ~= ARGV[1] then
    return owner and -1 or 0
end
redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3])
return 1
