-- Replaces the epoch record and raises the high-water mark to the new epoch, unless the epoch
-- record or the marker has changed since the client read it. See "Fencing" in docs/protocol.md.
--
-- KEYS[1]  epoch record and high-water mark
-- KEYS[2]  marker
-- ARGV[1]  expected epoch record, or '' for none
-- ARGV[2]  new epoch record
-- ARGV[3]  new epoch
-- ARGV[4]  expected marker
--
-- Returns {epoch record, high-water mark} as they are afterwards, or {} if there is no epoch record
-- or the marker has changed.

-- A missing epoch record looks the same after a second flush, but the marker does not.
if redis.call('GET', KEYS[2]) ~= ARGV[4] then
    return {}
end

local current = redis.call('ZRANGE', KEYS[1], '0', '-1', 'WITHSCORES')
if (current[1] or '') ~= ARGV[1] or #current > 2 then
    return current
end

-- The value stays a string so that it keeps all its digits.
local high_water = current[2] or ARGV[3]
if tonumber(ARGV[3]) > tonumber(high_water) then
    high_water = ARGV[3]
end
-- Redis does not roll back a script, so check that ZADD is permitted before deleting anything.
redis.call('ZADD', KEYS[1], 'XX', high_water, ARGV[2])
redis.call('DEL', KEYS[1])
redis.call('ZADD', KEYS[1], high_water, ARGV[2])
return {ARGV[2], high_water}
