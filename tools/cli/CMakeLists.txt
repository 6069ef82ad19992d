# The redlock command.
add_library(cli_objects OBJECT
    args.c
    client.c
    cmd/doctor.c
    cmd/doctor_probe.c
    cmd/doctor_rules.c
    cmd/list.c
    cmd/lock.c
    cmd/run.c
    cmd/show.c
    cmd/wait_ready.c
    exit_codes.c
    format.c
    help.c
    main.c
    messages.c
    node_status.c
    nodes.c
    password_file.c
    permits.c
    print.c
    stderr.c
    supervisor/ipc.c
    supervisor/kill_timer.c
    supervisor/process_tree.c
    supervisor/self_pipe.c
    supervisor/signals.c
    supervisor/spawn.c
    supervisor/supervise.c
    supervisor/terminal.c
    supervisor/watchdog.c
    wait.c)
target_compile_options(cli_objects PRIVATE ${force_posix})
target_include_directories(cli_objects PRIVATE ${PROJECT_SOURCE_DIR}/src) # for api/diagnostics.h
target_link_libraries(cli_objects PUBLIC tools_common PkgConfig::jansson)

add_executable(redlock_cli)
target_link_libraries(redlock_cli PRIVATE cli_objects redlock_static)
set_target_properties(redlock_cli PROPERTIES OUTPUT_NAME redlock)

# A program without shared libraries, built only on request. The imported targets name shared
# libraries, so it is linked with the flags of pkg-config --static.
if(REDLOCK_TLS)
    pkg_check_modules(openssl QUIET openssl)
endif()
add_executable(redlock_cli_static EXCLUDE_FROM_ALL $<TARGET_OBJECTS:cli_objects> $<TARGET_OBJECTS:redlock_objects>)
target_link_libraries(redlock_cli_static PRIVATE -static tools_common
    ${hiredis_STATIC_LDFLAGS} ${jansson_STATIC_LDFLAGS} ${openssl_STATIC_LDFLAGS})
set_target_properties(redlock_cli_static PROPERTIES OUTPUT_NAME redlock
    RUNTIME_OUTPUT_DIRECTORY ${CMAKE_RUNTIME_OUTPUT_DIRECTORY}/static)

if(REDLOCK_INSTALL)
    set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME cli)
    install(TARGETS redlock_cli)
    install(FILES completion/redlock.bash RENAME redlock
        DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions)
    # Debian's zsh searches vendor-completions under /usr, and site-functions under /usr/local.
    foreach(directory site-functions vendor-completions)
        install(FILES completion/_redlock DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/${directory})
    endforeach()
endif()
