-- Acquires a fenced lock and proposes a fencing token. See "Fencing" in docs/protocol.md.
--
-- KEYS[1]  lock key
-- KEYS[2]  counter of the lock key
-- KEYS[3]  epoch record and high-water mark
-- ARGV[1]  the owner's random value
-- ARGV[2]  TTL in milliseconds
-- ARGV[3]  lowest fencing token to propose
-- ARGV[4]  expected epoch record
--
-- Returns the proposal, -1 if the lock is held, or -2 if the node lacks the epoch record.

-- All reads come before the first write, so a key of the wrong type leaves no lock behind.
local high_water = redis.call('ZSCORE', KEYS[3], ARGV[4])
if not high_water then
    return -2
end
local counter = redis.call('ZSCORE', KEYS[2], 'n') or high_water
local proposal = math.max(counter + 1, tonumber(ARGV[3]))

-- A failed attempt must not raise the counter, or the holder's fencing commit could fail.
if not redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then
    return -1
end

-- Tokens have 16 digits, so do not rely on an implicit conversion to a string.
local score = string.format('%.0f', proposal)
redis.call('ZADD', KEYS[2], score, 'n')
-- Any expiry is safe, because the high-water mark stands in for a missing counter.
redis.call('PEXPIRE', KEYS[2], '60000')
if proposal > tonumber(high_water) then
    redis.call('ZADD', KEYS[3], score, ARGV[4])
end
return proposal
