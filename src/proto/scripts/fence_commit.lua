-- Raises a key's counter to the chosen fencing token while the caller owns the lock.
-- See "Fencing" in docs/protocol.md.
--
-- KEYS[1]  lock key
-- KEYS[2]  counter of the lock key
-- KEYS[3]  epoch record and high-water mark
-- ARGV[1]  the owner's random value
-- ARGV[2]  fencing token
-- ARGV[3]  expected epoch record
--
-- Returns 1 on success, 0 if the caller is not the owner or the node lacks the epoch record, or -1
-- if the counter is already above the token.

local high_water = redis.call('ZSCORE', KEYS[3], ARGV[3])
if not high_water or redis.call('GET', KEYS[1]) ~= ARGV[1] then
    return 0
end

-- A higher counter means that this node may have issued the same token to another client.
local token = tonumber(ARGV[2])
local counter = redis.call('ZSCORE', KEYS[2], 'n') or high_water
if tonumber(counter) > token then
    return -1
end

redis.call('ZADD', KEYS[2], ARGV[2], 'n')
-- The same expiry as in fence_acquire.lua.
redis.call('PEXPIRE', KEYS[2], '60000')
if token > tonumber(high_water) then
    redis.call('ZADD', KEYS[3], ARGV[2], ARGV[3])
end
return 1
