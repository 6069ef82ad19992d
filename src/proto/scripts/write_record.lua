-- Replaces the membership record, unless the records that the client read have changed.
--
-- KEYS[1]  membership record
-- KEYS[2]  libredlock:seen:RUN_ID (see first_seen.lua), which is deleted on success
-- KEYS[3]  optional: epoch record and high-water mark, which is deleted on success
-- ARGV[1]  expected membership record, or '' for none
-- ARGV[2]  expected value of KEYS[2], or '' to skip this check
-- ARGV[3]  new membership record
--
-- Returns the membership record that the node has afterwards, or '' for none.

local current = redis.call('GET', KEYS[1]) or ''
if current ~= ARGV[1] then
    return current
end
if ARGV[2] ~= '' and redis.call('GET', KEYS[2]) ~= ARGV[2] then
    return current
end

redis.call('SET', KEYS[1], ARGV[3])
redis.call('DEL', KEYS[2])
if KEYS[3] then
    redis.call('DEL', KEYS[3])
end
return ARGV[3]
