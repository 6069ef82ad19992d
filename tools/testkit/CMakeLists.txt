# The Redis launcher, fault proxy and clock library that the harness, benchmark and tests share.

# redis-server loads this library and has no sanitizer runtime.
add_library(redlock_clock_preload MODULE faketime/preload.c)
target_include_directories(redlock_clock_preload PRIVATE ${PROJECT_SOURCE_DIR}/tools)
target_compile_options(redlock_clock_preload PRIVATE -fno-sanitize=all)
target_link_options(redlock_clock_preload PRIVATE -fno-sanitize=all)
set_target_properties(redlock_clock_preload PROPERTIES
    LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/redlock)

add_library(testkit STATIC
    db/config.c
    db/connection.c
    db/db.c
    db/dead_runs.c
    db/docker.c
    db/external.c
    db/lifecycle.c
    db/local.c
    db/owner.c
    db/quarantine.c
    db/replication.c
    db/rundir.c
    db/state.c
    db/topology.c
    db/tunnel.c
    faketime/clock_plan.c
    loopback.c
    paths.c
    proxy/byte_queue.c
    proxy/connection.c
    proxy/latency.c
    proxy/link.c
    proxy/loop.c
    proxy/resp_scanner.c
    proxy/state.c
    proxy/stream.c
    proxy/trigger.c
    uris.c)
target_include_directories(testkit PRIVATE ${PROJECT_SOURCE_DIR}/src) # the URI parser and TLS streams
target_link_libraries(testkit PUBLIC tools_common redlock_static ${hiredis_target} $<TARGET_NAME_IF_EXISTS:PkgConfig::jansson>)
add_dependencies(testkit redlock_clock_preload)

# Installed programs find their files by relative paths, so that the prefix can be moved.
file(RELATIVE_PATH relative_library_dir ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_LIBDIR}/redlock)
file(RELATIVE_PATH relative_data_dir ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_DATADIR}/redlock)
file(RELATIVE_PATH relative_libexec_dir ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_LIBEXECDIR}/redlock)
set_property(SOURCE paths.c PROPERTY COMPILE_DEFINITIONS RELATIVE_LIBEXEC_DIR="${relative_libexec_dir}"
    RELATIVE_LIBRARY_DIR="${relative_library_dir}" RELATIVE_DATA_DIR="${relative_data_dir}")
redlock_data(../scripts/choose-image.sh)

if(REDLOCK_INSTALL AND REDLOCK_BUILD_HARNESS)
    install(TARGETS redlock_clock_preload DESTINATION ${library_dir})
    install(FILES ${PROJECT_SOURCE_DIR}/docker-compose.yml DESTINATION ${data_dir})
endif()
