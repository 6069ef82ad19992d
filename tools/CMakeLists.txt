# Tools use the public header only, like any other program. They link the static library, so that
# they run from the build tree as they are.
#
# redlock bench has the harness's proxy for primaries that are far or broken; that needs no library.
file(GLOB sources CONFIGURE_DEPENDS cli/*.c bench/*.c chaos/proxy*.c)
if(sources)
    add_executable(redlock_cli ${sources} chaos/byte_queue.c chaos/delay.c chaos/resp.c chaos/seed.c)
    set_target_properties(redlock_cli PROPERTIES OUTPUT_NAME redlock)
    target_include_directories(redlock_cli PRIVATE ${CMAKE_CURRENT_SOURCE_DIR} ${PROJECT_BINARY_DIR}/generated)
    target_link_libraries(redlock_cli PRIVATE redlock_static ${hiredis_target} Threads::Threads m)
endif()

# Bends the clocks of a process it is preloaded into; for tests and the harness. A redis-server loads
# it, which has no sanitizer's runtime: whatever the rest is built with, this is built without.
add_library(redlock_clock_preload MODULE chaos/clock_preload.c)
target_compile_options(redlock_clock_preload PRIVATE -fno-sanitize=all)
target_link_options(redlock_clock_preload PRIVATE -fno-sanitize=all)

# redlock-chaos. Everything but main.c is linked into its tests as well. redlock-chaos-control is
# the worker once more, with a client that can be weakened: what the checkers have to notice.
pkg_check_modules(jansson IMPORTED_TARGET GLOBAL jansson>=2.10)
if(jansson_FOUND)
    file(GLOB sources CONFIGURE_DEPENDS chaos/*.c)
    list(FILTER sources EXCLUDE REGEX "/(main|control|clock_preload)[.]c$")
    # Where the installed program finds what it needs; relative, so that the prefix may be moved.
    set(library_dir ${CMAKE_INSTALL_LIBDIR}/redlock)
    set(data_dir ${CMAKE_INSTALL_DATADIR}/redlock)
    file(RELATIVE_PATH library_place ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_LIBDIR}/redlock)
    file(RELATIVE_PATH data_place ${CMAKE_INSTALL_FULL_BINDIR} ${CMAKE_INSTALL_FULL_DATADIR}/redlock)
    add_library(redlock_chaos_objects OBJECT ${sources})
    target_include_directories(redlock_chaos_objects PUBLIC chaos ${PROJECT_SOURCE_DIR}/include)
    target_compile_definitions(redlock_chaos_objects PRIVATE
        CHAOS_VERSION="${PROJECT_VERSION}" CHAOS_SOURCE_DIR="${PROJECT_SOURCE_DIR}"
        CHAOS_LIBRARY_PLACE="${library_place}" CHAOS_DATA_PLACE="${data_place}"
        CHAOS_CLOCK_PRELOAD="$<TARGET_FILE:redlock_clock_preload>")
    target_link_libraries(redlock_chaos_objects PUBLIC
        ${hiredis_target} PkgConfig::jansson Threads::Threads m)
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/chaos/main.c)
        add_executable(redlock_chaos chaos/main.c)
        set_target_properties(redlock_chaos PROPERTIES OUTPUT_NAME redlock-chaos)
        target_link_libraries(redlock_chaos PRIVATE redlock_chaos_objects redlock_static)
        add_dependencies(redlock_chaos redlock_clock_preload)
    endif()
    if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/chaos/control.c)
        add_executable(redlock_chaos_control chaos/control.c)
        set_target_properties(redlock_chaos_control PROPERTIES OUTPUT_NAME redlock-chaos-control)
        target_include_directories(redlock_chaos_control PRIVATE ${PROJECT_SOURCE_DIR}/src)
        target_link_libraries(redlock_chaos_control PRIVATE redlock_chaos_objects redlock_objects)
        foreach(function
            redlock__membership_update redlock__server_info_update redlock__fence_choose redlock__encode_fence_commit
            redlock__claim_abandon redlock__lease_handle_vote redlock__clock_ns setsockopt connect)
            target_link_options(redlock_chaos_control PRIVATE "LINKER:--wrap=${function}")
        endforeach()
    endif()
endif()

if(REDLOCK_INSTALL)
    install(TARGETS redlock_cli)
    if(jansson_FOUND)
        install(TARGETS redlock_chaos)
        install(TARGETS redlock_clock_preload DESTINATION ${library_dir})
        install(FILES ${PROJECT_SOURCE_DIR}/docker-compose.yml DESTINATION ${data_dir})
        install(DIRECTORY chaos/peers DESTINATION ${data_dir} USE_SOURCE_PERMISSIONS)
        install(TARGETS redlock_chaos_control)
    endif()
endif()
