# Builds and installs the manual pages. A section is left out if its tools are missing.
set(man_dir ${PROJECT_BINARY_DIR}/man)
set(man_outputs)

find_program(REDLOCK_LOWDOWN lowdown)
if(REDLOCK_LOWDOWN)
    file(MAKE_DIRECTORY ${man_dir}/man1)
    set(filter ${PROJECT_SOURCE_DIR}/docs/man/to_lowdown.sed)
    set(targets redlock_cli redlock_chaos redlock_bench)
    set(components cli harness harness)
    foreach(target component IN ZIP_LISTS targets components)
        if(NOT TARGET ${target})
            continue()
        endif()
        get_target_property(program ${target} OUTPUT_NAME)
        set(source ${PROJECT_SOURCE_DIR}/docs/man/${program}.1.md)
        set(page ${man_dir}/man1/${program}.1)
        add_custom_command(OUTPUT ${page}
            COMMAND sed -E -f ${filter} ${source}
                | ${REDLOCK_LOWDOWN} -s -Tman -o ${page} -M title=${program} -M section=1 -M source=libredlock
                    --out-no-smarty --parse-no-autolink --parse-no-metadata
            DEPENDS ${source} ${filter} VERBATIM)
        list(APPEND man_outputs ${page})
        if(REDLOCK_INSTALL)
            install(FILES ${page} DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT ${component})
        endif()
    endforeach()
elseif(REDLOCK_BUILD_CLI OR REDLOCK_BUILD_HARNESS)
    message(STATUS "The section 1 manual pages are left out. To build them, install lowdown.")
endif()

find_program(REDLOCK_DOXYGEN doxygen)
find_program(REDLOCK_PYTHON python3)
if(REDLOCK_DOXYGEN AND REDLOCK_PYTHON)
    file(GLOB headers ${PROJECT_SOURCE_DIR}/include/*.h)
    set(formatter ${PROJECT_SOURCE_DIR}/docs/man/format_api.py)
    configure_file(docs/man/Doxyfile.in ${man_dir}/Doxyfile @ONLY)
    add_custom_command(OUTPUT ${man_dir}/man3/redlock.3
        COMMAND ${CMAKE_COMMAND} -E rm -rf xml man3
        COMMAND ${REDLOCK_DOXYGEN} Doxyfile
        COMMAND ${REDLOCK_PYTHON} ${formatter} xml man3 ${PROJECT_VERSION}
        DEPENDS ${headers} ${formatter} ${man_dir}/Doxyfile
        WORKING_DIRECTORY ${man_dir} VERBATIM)
    list(APPEND man_outputs ${man_dir}/man3/redlock.3)
    if(REDLOCK_INSTALL)
        install(DIRECTORY ${man_dir}/man3 DESTINATION ${CMAKE_INSTALL_MANDIR} COMPONENT development)
    endif()
else()
    message(STATUS "The section 3 manual pages are left out. To build them, install doxygen and python3.")
endif()

add_custom_target(redlock_manuals ALL DEPENDS ${man_outputs})
