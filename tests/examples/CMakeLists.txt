# The tests compile the examples themselves, so the default tier needs none of their libraries.
# These files let the commands of the guides find the library and the CLI in the build tree.
# The folders are in the environment, because a shell splits the output of pkg-config at spaces.
file(GENERATE OUTPUT redlock.pc CONTENT "Name: redlock
Description: libredlock in the build tree
Version: ${PROJECT_VERSION}
Libs: -lredlock
")
file(GENERATE OUTPUT redlock INPUT ${PROJECT_SOURCE_DIR}/tests/cli/shim/redlock.in)

foreach(name cpp fencing integration leader python rwlock seat_hold shard_service tutorial)
    add_test(NAME examples.${name} COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/check_${name}.py)
    set_tests_properties(examples.${name} PROPERTIES LABELS examples TIMEOUT 300 SKIP_RETURN_CODE 77
        ENVIRONMENT "REDLOCK_LIBRARY_DIR=$<TARGET_FILE_DIR:redlock>")
endforeach()
