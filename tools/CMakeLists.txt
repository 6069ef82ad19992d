# The tools use the public headers, like any other program. They link the static library, so that
# they run from the build tree. Their own headers are included by their path below this folder.
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
set(CMAKE_LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})

set(library_dir ${CMAKE_INSTALL_LIBDIR}/redlock)
set(data_dir ${CMAKE_INSTALL_DATADIR}/redlock)

add_subdirectory(common)
add_subdirectory(testkit)
if(NOT REDLOCK_BUILD_TOOLS)
    return()
endif()

pkg_check_modules(jansson REQUIRED IMPORTED_TARGET GLOBAL jansson>=2.10)
add_subdirectory(cli)
add_subdirectory(chaos)
add_subdirectory(bench)
