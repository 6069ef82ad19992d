-- Records when a client first saw this server process, so that all clients can share one
-- quarantine. The script reads the clock itself, so a delayed request cannot backdate the record.
--
-- KEYS[1]  libredlock:seen:RUN_ID
-- ARGV[1]  TTL of the record in milliseconds
-- ARGV[2]  time of the last forward clock jump, or 0
--
-- Returns the record, a space and the current time. The record is "FIRST_SEEN", or
-- "FIRST_SEEN QUARANTINE_START" after a clock jump. Times are microseconds on the server's clock.

local time = redis.call('TIME')
-- Lua's default conversion to a string keeps only 14 digits.
local now = string.format('%.0f', time[1] * 1000000 + time[2])

local seen = redis.call('GET', KEYS[1])
if seen then
    -- A jump makes the record look older than it is, so the quarantine restarts. The first field
    -- is kept because it identifies the record.
    if tonumber(seen:match('%d+$')) < tonumber(ARGV[2]) then
        seen = seen:match('%d+') .. ' ' .. now
    end
    -- The record is valid even if this user cannot refresh it.
    redis.pcall('SET', KEYS[1], seen, 'PX', ARGV[1])
else
    redis.call('SET', KEYS[1], now, 'PX', ARGV[1])
    seen = now
end
return seen .. ' ' .. now
