# Small helpers that several tools use.
add_library(tools_common STATIC
    clock.c
    duration.c
    fs.c
    info.c
    proc.c
    rng.c
    stats.c
    subprocess.c)
target_include_directories(tools_common PUBLIC ${PROJECT_SOURCE_DIR}/tools ${PROJECT_SOURCE_DIR}/include)
target_link_libraries(tools_common PUBLIC Threads::Threads m)
