# CPack runs this script on the staged files. Debian policy requires compressed manuals and changelogs.
file(GLOB documents
    ${CPACK_TEMPORARY_DIRECTORY}/*/usr/share/man/man?/*
    ${CPACK_TEMPORARY_DIRECTORY}/*/usr/share/doc/*/changelog)
execute_process(COMMAND gzip -9 --no-name ${documents} COMMAND_ERROR_IS_FATAL ANY)
