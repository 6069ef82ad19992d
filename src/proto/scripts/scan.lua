-- Scans about 1000 keys and returns the locks among them. Other keys never leave the server.
--
-- ARGV[1]  SCAN cursor
-- ARGV[2]  key pattern
-- ARGV[3]  longest key in bytes
-- ARGV[4]  offset of the last byte to read from a value
--
-- Returns one string: the next cursor and a space, then 'PTTL KEY_LEN VALUE_LEN KEYVALUE' per lock.

local cursor = ARGV[1]
local locks = {}
local size = 0

-- Small steps keep the reply below the reader's limit of 1 MiB, even if every key is a long lock.
for _ = 1, 10 do
    local page = redis.call('SCAN', cursor, 'MATCH', ARGV[2], 'COUNT', '100', 'TYPE', 'string')
    cursor = page[1]
    for _, key in ipairs(page[2]) do
        local value = redis.pcall('GETRANGE', key, '0', ARGV[4])
        if type(value) == 'table' then
            -- SCAN also returns keys that the ACL denies access to. Any other error ends the scan,
            -- such as that for a key whose slot is on another member of a cluster.
            if not value.err:find('permissions to access') and not value.err:find('can.t access') then
                return value
            end
        elseif value:find('^:redlock', 33) and #key <= tonumber(ARGV[3]) then
            local head = string.format('%.0f %d %d ', redis.call('PTTL', key), #key, #value)
            locks[#locks + 1] = head .. key .. value
            size = size + #key + #value
        end
    end
    if cursor == '0' or size > 262144 then
        break
    end
end
return cursor .. ' ' .. table.concat(locks)
