-- Deletes a lock if the caller owns it, and reports whether another client is waiting for it.
--
-- KEYS[1]  lock key
-- ARGV[1]  the owner's random value
-- ARGV[2]  waiting key, in the same hash slot
--
-- Returns the result of release.lua, plus 3 if a client is waiting.

local owner = redis.call('GET', KEYS[1])
local result = owner and -1 or 0
if owner == ARGV[1] then
    result = redis.call('DEL', KEYS[1])
end

-- This key is undeclared and read with pcall, so that a user without access to it can still
-- release. A cluster would also refuse a script with two keys while their slot is migrating.
if redis.pcall('GET', ARGV[2]) == '1' then
    return result + 3
end
return result
