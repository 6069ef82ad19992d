/*
 * The Lua scripts in src/proto/scripts/, as embedded by tools/cmake/EmbedLua.cmake.
 */
#include "lua_scripts.h"
#include "proto/command.h"

const char redlock__extend_script[] = REDLOCK__LUA_EXTEND;
const char redlock__release_script[] = REDLOCK__LUA_RELEASE;
const char redlock__release_check_waiters_script[] = REDLOCK__LUA_RELEASE_CHECK_WAITERS;
const char redlock__release_hold_script[] = REDLOCK__LUA_RELEASE_HOLD;
const char redlock__marker_script[] = REDLOCK__LUA_MARKER;
const char redlock__fence_acquire_script[] = REDLOCK__LUA_FENCE_ACQUIRE;
const char redlock__fence_commit_script[] = REDLOCK__LUA_FENCE_COMMIT;
const char redlock__fence_recover_script[] = REDLOCK__LUA_FENCE_RECOVER;
const char redlock__scan_script[] = REDLOCK__LUA_SCAN;
