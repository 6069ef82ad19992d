-- Deletes a lock if the caller owns it, and wakes the client that has waited longest for it.
--
-- KEYS[1]  lock key
-- ARGV[1]  the owner's random value
-- ARGV[2]  suffix of the waiting, turn and wake-up keys, which puts them in the lock's hash slot
-- ARGV[3]  only for a permit: its number
-- ARGV[4]  only for a permit: the limit of its semaphore
--
-- Returns the result of release.lua, plus 3 if it pushed a wake-up, or plus 6 if that failed.

local owner = redis.call('GET', KEYS[1])
local result = owner and -1 or 0
if owner == ARGV[1] then
    result = redis.call('DEL', KEYS[1])
end

-- The other keys are undeclared and used with pcall, so that a user without access to them can
-- still release. A cluster would also refuse a script with several keys while their slot migrates.
local try = redis.pcall
local waiting = 'libredlock:waiting:' .. ARGV[2]
if try('GET', waiting) ~= '1' then
    return result
end

-- Test whether the slot is migrating. This DEL names two keys that never exist, so it deletes
-- nothing, but it fails during a migration. In that case, wake no client: the script could create a
-- key on the target that the source still has, which would abort the migration.
if not tonumber(try('DEL', waiting .. ':none:1', waiting .. ':none:2')) then
    return result
end
local list, limit = 'libredlock:wake:' .. ARGV[2], tonumber(ARGV[4] or 1)
local ok = try('SET', 'libredlock:turn:' .. ARGV[2] .. (ARGV[3] or ''), 1, 'PX', 250).ok
local length = tonumber(try('LPUSH', list, ARGV[3] or 1))

-- If no client is blocked, the wake-up stays in the list for a second, because one may be about to
-- block. The list is trimmed to one wake-up for a lock, or to the number of permits. If any of these
-- commands fails, delete the list, which might otherwise never expire or keep growing.
if not length or try('PEXPIRE', list, 1000) ~= 1
    or length > limit and try('LTRIM', list, 0, limit - 1).err then
    try('DEL', list)
    ok = false
end
return result + (ok and 3 or 6)
