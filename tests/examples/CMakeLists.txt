# The tests compile the examples themselves, so the default tier needs none of their libraries.
# This file lets the commands in docs/examples/README.md find the library in the build tree.
file(GENERATE OUTPUT redlock.pc CONTENT "Name: redlock
Description: libredlock in the build tree
Version: ${PROJECT_VERSION}
Cflags: -I${PROJECT_SOURCE_DIR}/include
Libs: $<TARGET_FILE:redlock> -Wl,-rpath,$<TARGET_FILE_DIR:redlock>
")

foreach(name job_worker leader report_job seat_hold shard_service)
    add_test(NAME examples.${name} COMMAND python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/check_${name}.py)
    set_tests_properties(examples.${name} PROPERTIES LABELS examples TIMEOUT 300 SKIP_RETURN_CODE 77
        ENVIRONMENT "REDLOCK_PC_DIR=${CMAKE_CURRENT_BINARY_DIR};REDLOCK_CLI=$<TARGET_FILE:redlock_cli>")
endforeach()
