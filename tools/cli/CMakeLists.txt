# The redlock command.
add_executable(redlock_cli
    args.c
    client.c
    cmd/doctor.c
    cmd/doctor_probe.c
    cmd/doctor_rules.c
    cmd/init.c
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
set_target_properties(redlock_cli PROPERTIES OUTPUT_NAME redlock)
target_link_libraries(redlock_cli PRIVATE tools_common redlock_static PkgConfig::jansson)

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
