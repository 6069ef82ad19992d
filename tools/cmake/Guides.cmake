# Install the guides and the top-level documents with the layout of the source tree, so that the
# links between them work.
function(redlock_install_guides destination component)
    install(FILES CHANGELOG.md CONTRIBUTING.md LICENSE README.md SECURITY.md
            DESTINATION ${destination} COMPONENT ${component})
    install(DIRECTORY docs DESTINATION ${destination} COMPONENT ${component}
            REGEX "/(__pycache__|Doxyfile[.]in|format_api[.]py|to_lowdown[.]sed)$" EXCLUDE)
endfunction()
