-- Acquires a fenced lock and proposes a fencing token. See "Fencing" in docs/protocol.md.
--
-- KEYS[1]  lock key
-- KEYS[2]  counter of the key's hash slot
-- ARGV[1]  the owner's random value
-- ARGV[2]  TTL in milliseconds
-- ARGV[3]  highest acceptable token
-- ARGV[4]  optional: the client's Unix time in microseconds
-- ARGV[5]  optional: by how many microseconds the server's time may differ from it
--
-- Returns {proposal, previous counter}, or nil if the lock is held. Every error precedes the first
-- write, so it leaves no lock behind.

-- The server's own error does not say which command is missing.
local time = redis.pcall('TIME')
if time.err then
    return redis.error_reply(time.err .. '; fencing needs TIME')
end
local now = time[1] * 1e6 + time[2]
if ARGV[4] and math.abs(now - ARGV[4]) > tonumber(ARGV[5]) then
    return redis.error_reply(string.format('CLOCKSKEW the node is %.3f s %s the client',
        math.abs(now - ARGV[4]) / 1e6, now < tonumber(ARGV[4]) and 'behind' or 'ahead of'))
end

local counter = redis.call('GET', KEYS[2]) or '0'
local previous = tonumber(counter:match('^%d+$')) or math.huge
local proposal = math.max(previous + 1, now)
if proposal > tonumber(ARGV[3]) then
    local fault = previous < math.huge
        and string.format('%.0f days ahead of the clock', (previous - now) / 864e8) or 'not a number'
    return redis.error_reply('BADCOUNTER ' .. KEYS[2] .. ' is ' .. counter:sub(1, 20):gsub('%W', '?') .. ', ' .. fault)
end

if not redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then
    return nil
end
-- Lua's default conversion to a string keeps only 14 digits.
redis.call('SET', KEYS[2], string.format('%.0f', proposal))
return {proposal, previous}
