# Install the guides with the layout of the source tree, and with every file that they link to.
function(redlock_install_guides destination component)
    set(paths
        CHANGELOG.md CONTRIBUTING.md LICENSE README.md SECURITY.md docker-compose.yml docs include
        tests/README.md tests/cases.md tests/examples tests/packaging/check_platform.sh
        tools/chaos/adapters tools/chaos/checker/metrics.c tools/chaos/client/mutants.c tools/chaos/grade/rules.json
        tools/chaos/scenarios)
    foreach(path IN LISTS paths)
        get_filename_component(folder ${path} DIRECTORY)
        if(IS_DIRECTORY ${PROJECT_SOURCE_DIR}/${path})
            install(DIRECTORY ${path} DESTINATION ${destination}/${folder} COMPONENT ${component}
                    REGEX "/(__pycache__|Doxyfile[.]in|format_api[.]py|to_lowdown[.]sed)$" EXCLUDE)
        else()
            install(FILES ${path} DESTINATION ${destination}/${folder} COMPONENT ${component})
        endif()
    endforeach()
endfunction()
