# Small helpers that several tools use.
add_library(tools_common STATIC clock.c duration.c proc.c)
set_property(SOURCE clock.c duration.c proc.c PROPERTY COMPILE_OPTIONS ${force_posix})
if(REDLOCK_BUILD_HARNESS OR REDLOCK_BUILD_TESTS) # The CLI does not use these, and some need Linux.
    target_sources(tools_common PRIVATE fs.c info.c rng.c stats.c subprocess.c)
endif()
target_include_directories(tools_common PUBLIC ${PROJECT_SOURCE_DIR}/tools ${PROJECT_SOURCE_DIR}/include)
target_link_libraries(tools_common PUBLIC Threads::Threads m)
