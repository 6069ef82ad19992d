-- Extends a lock if the caller owns it. Never creates the key and never shortens its TTL: a delayed
-- request from a closed connection must not undo a later extension.
--
-- KEYS[1]  lock key
-- ARGV[1]  the owner's random value
-- ARGV[2]  TTL in milliseconds
--
-- Returns 1 on success, 0 if the key does not exist, or -1 if it has another owner.

local owner = redis.call('GET', KEYS[1])
if owner ~= ARGV[1] then
    return owner and -1 or 0
end

-- Write even if the TTL is long enough. WAIT needs a write to wait for, and a first extend must show
-- whether the server would refuse the later ones.
local ttl = redis.call('PTTL', KEYS[1])
if ttl < tonumber(ARGV[2]) then
    ttl = ARGV[2]
end
return redis.call('PEXPIRE', KEYS[1], ttl)
