-- Reads the node's marker, or replaces it by compare-and-set. See "Quarantine" in docs/protocol.md.
--
-- KEYS[1]  marker
-- ARGV[1]  optional: the expected marker, or '' for none. Without it, the script only reads.
-- ARGV[2]  the new marker, without the time that ends it. That comes from the server's clock,
--          because a time chosen by the client could predate a flush that overtook the request.
--
-- Returns {marker as it is afterwards or '', current time}. Times are Unix microseconds.

local time = redis.call('TIME')
-- Lua's default conversion to a string keeps only 14 digits.
local now = string.format('%.0f', time[1] * 1000000 + time[2])

local marker = redis.call('GET', KEYS[1]) or ''
if marker == ARGV[1] then
    marker = ARGV[2] .. now
    redis.call('SET', KEYS[1], marker)
end
return {marker, now}
