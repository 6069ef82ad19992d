# The Redis launcher, fault proxy and clock library that the harness, benchmark and tests share.

# redis-server loads this library and has no sanitizer runtime.
add_library(redlock_clock_preload MODULE faketime/preload.c)
target_include_directories(redlock_clock_preload PRIVATE ${PROJECT_SOURCE_DIR}/tools)
target_compile_options(redlock_clock_preload PRIVATE -fno-sanitize=all)
target_link_options(redlock_clock_preload PRIVATE -fno-sanitize=all)

add_library(testkit STATIC
    db/config.c
    db/db.c
    db/docker.c
    db/docker_cli.c
    db/local.c
    db/replication.c
    db/reset.c
    db/rundir.c
    faketime/clock_plan.c
    paths.c
    proxy/byte_queue.c
    proxy/connection.c
    proxy/latency.c
    proxy/link.c
    proxy/loop.c
    proxy/resp_scanner.c
    proxy/stream.c
    proxy/trigger.c)
target_link_libraries(testkit PUBLIC tools_common ${hiredis_target} $<TARGET_NAME_IF_EXISTS:PkgConfig::jansson>)
add_dependencies(testkit redlock_clock_preload)

# Installed programs find their files by relative paths, so that the prefix can be moved.
file(RELATIVE_PATH library_place ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_LIBDIR}/redlock)
file(RELATIVE_PATH data_place ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_DATADIR}/redlock)
set_property(SOURCE paths.c db/docker_cli.c PROPERTY COMPILE_DEFINITIONS
    CHAOS_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
    CHAOS_LIBRARY_PLACE="${library_place}" CHAOS_DATA_PLACE="${data_place}"
    CHAOS_CLOCK_PRELOAD="$<TARGET_FILE:redlock_clock_preload>")

if(REDLOCK_INSTALL)
    install(TARGETS redlock_clock_preload DESTINATION ${library_dir})
    install(FILES ${PROJECT_SOURCE_DIR}/docker-compose.yml DESTINATION ${data_dir})
endif()
