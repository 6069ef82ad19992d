# Each script is one test. Some build the project with a twelfth of the machine, hence the timeout.
file(GLOB scripts CONFIGURE_DEPENDS *.py *.sh)
foreach(script IN LISTS scripts)
    get_filename_component(name ${script} NAME_WE)
    add_test(NAME scripts.${name} COMMAND ${script})
    set_tests_properties(scripts.${name} PROPERTIES
        LABELS scripts TIMEOUT 1800 SKIP_RETURN_CODE 77
        ENVIRONMENT "REDLOCK_SOURCE_DIR=${PROJECT_SOURCE_DIR};REDLOCK_BUILD_DIR=${PROJECT_BINARY_DIR};CC=${CMAKE_C_COMPILER}")
endforeach()
# The scenarios of the quick start need the machine to themselves.
add_test(NAME scripts.quickstart COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_readme.sh --quickstart)
set_tests_properties(scripts.quickstart PROPERTIES LABELS scripts TIMEOUT 900 SKIP_RETURN_CODE 77
    RUN_SERIAL ON ENVIRONMENT "REDLOCK_BUILD_DIR=${PROJECT_BINARY_DIR}")
