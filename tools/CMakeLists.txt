# The tools use the public headers, like any other program. They link the static library, so that
# they run from the build tree. Their own headers are included by their path below this folder.
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
set(CMAKE_LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})

set(library_dir ${CMAKE_INSTALL_LIBDIR}/redlock)
set(data_dir ${CMAKE_INSTALL_DATADIR}/redlock)

# Make files or folders available to paths_data(), in the build tree and after installation.
function(redlock_data)
    file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/share/redlock)
    foreach(path IN LISTS ARGN)
        get_filename_component(path ${path} ABSOLUTE)
        get_filename_component(name ${path} NAME)
        file(CREATE_LINK ${path} ${PROJECT_BINARY_DIR}/share/redlock/${name} SYMBOLIC)
        if(NOT REDLOCK_INSTALL OR NOT REDLOCK_BUILD_TOOLS)
            continue()
        elseif(IS_DIRECTORY ${path})
            install(DIRECTORY ${path} DESTINATION ${data_dir} USE_SOURCE_PERMISSIONS)
        elseif(name MATCHES "[.](sh|py)$")
            install(PROGRAMS ${path} DESTINATION ${data_dir})
        else()
            install(FILES ${path} DESTINATION ${data_dir})
        endif()
    endforeach()
endfunction()

add_subdirectory(common)
add_subdirectory(testkit)
if(NOT REDLOCK_BUILD_TOOLS)
    return()
endif()

pkg_check_modules(jansson REQUIRED IMPORTED_TARGET GLOBAL jansson>=2.10)
add_subdirectory(cli)
add_subdirectory(chaos)
add_subdirectory(bench)
