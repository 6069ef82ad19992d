-- Extends a lock if the caller owns it. Never creates the key and never shortens its TTL: a delayed
-- request from a closed connection must not undo a later extension.
--
-- KEYS[1]  lock key
-- ARGV[1]  the owner's random value
-- ARGV[2]  TTL in milliseconds
-- ARGV[3]  optional: write even if the TTL is long enough, so that WAIT has a write to wait for
--
-- Returns 1 on success, 0 if the key does not exist, or -1 if it has another owner.

local owner = redis.call('GET', KEYS[1])
if owner ~= ARGV[1] then
    return owner and -1 or 0
end

local ttl = redis.call('PTTL', KEYS[1])
if ttl < tonumber(ARGV[2]) then
    ttl = ARGV[2]
elseif not ARGV[3] then
    return 1
end
return redis.call('PEXPIRE', KEYS[1], ttl)
