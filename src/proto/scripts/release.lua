-- Deletes a lock if the caller owns it.
--
-- KEYS[1]  lock key
-- ARGV[1]  the owner's random value
--
-- Returns 1 on success, 0 if the key does not exist, or -1 if it has another owner.

local owner = redis.call('GET', KEYS[1])
if owner == ARGV[1] then
    return redis.call('DEL', KEYS[1])
end
return owner and -1 or 0
