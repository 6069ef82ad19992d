# These tests make their own builds, so they run one at a time.
add_test(NAME packaging.manuals COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_manuals.sh)
add_test(NAME packaging.debian COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_debian.sh)
if(BUILD_SHARED_LIBS)
    add_test(NAME packaging.abi COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_abi.py)
endif()
if(TARGET redlock_cli_static)
    add_test(NAME packaging.static COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_static.sh)
endif()
foreach(platform musl i686 aarch64)
    add_test(NAME packaging.${platform} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_platform.sh ${platform})
endforeach()
foreach(suite bookworm sid) # the oldest and the newest hiredis in Debian
    add_test(NAME packaging.hiredis_${suite} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_hiredis.sh ${suite})
endforeach()
foreach(type Release RelWithDebInfo MinSizeRel) # the preset "dev" covers Debug
    add_test(NAME packaging.build_${type} COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/check_build_type.sh ${type})
endforeach()

get_directory_property(tests TESTS)
set_tests_properties(${tests} PROPERTIES LABELS packaging TIMEOUT 1800 SKIP_RETURN_CODE 77
    RESOURCE_LOCK packaging ENVIRONMENT "REDLOCK_BUILD_DIR=${PROJECT_BINARY_DIR}")
