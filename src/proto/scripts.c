/*
 * The Lua scripts in src/proto/scripts/, as embedded by cmake/EmbedLua.cmake.
 */
#include "lua_scripts.h"
#include "proto/command.h"

const char redlock__extend_script[] = REDLOCK__LUA_EXTEND;
const char redlock__release_script[] = REDLOCK__LUA_RELEASE;
const char redlock__release_asking_script[] = REDLOCK__LUA_RELEASE_CHECK_WAITERS;
const char redlock__seen_script[] = REDLOCK__LUA_FIRST_SEEN;
const char redlock__mark_script[] = REDLOCK__LUA_WRITE_RECORD;
const char redlock__grant_script[] = REDLOCK__LUA_FENCE_ACQUIRE;
const char redlock__settle_script[] = REDLOCK__LUA_FENCE_COMMIT;
const char redlock__recover_script[] = REDLOCK__LUA_FENCE_RECOVER;
