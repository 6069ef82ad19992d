# Describes the Debian packages. tools/scripts/build-packages.sh builds them.
foreach(requirement BUILD_SHARED_LIBS REDLOCK_TLS REDLOCK_BUILD_CLI REDLOCK_BUILD_HARNESS
                    REDLOCK_D3 REDLOCK_LOWDOWN REDLOCK_DOXYGEN REDLOCK_PYTHON)
    if(NOT ${requirement})
        message(FATAL_ERROR "The packages would be incomplete without ${requirement}. Run tools/scripts/build-packages.sh.")
    endif()
endforeach()

set(CPACK_PACKAGE_CONTACT "libredlock authors <libredlock@example.invalid>" CACHE STRING "The packages' Maintainer field")
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_CURRENT_LIST_DIR}/CompressDocuments.cmake)
set(CPACK_STRIP_FILES ON)
set(CPACK_VERBATIM_VARIABLES ON)

get_target_property(soversion redlock SOVERSION)
set(CPACK_DEBIAN_RUNTIME_PACKAGE_NAME libredlock${soversion})
set(CPACK_DEBIAN_RUNTIME_PACKAGE_SECTION libs)
set(CPACK_DEBIAN_RUNTIME_DESCRIPTION "This package contains the shared library.")
set(control_dir ${PROJECT_BINARY_DIR}/control)
file(WRITE ${control_dir}/shlibs "libredlock ${soversion} libredlock${soversion} (>= ${PROJECT_VERSION})\n")
file(WRITE ${control_dir}/triggers "activate-noawait ldconfig\n")
set(CPACK_DEBIAN_RUNTIME_PACKAGE_CONTROL_EXTRA ${control_dir}/shlibs ${control_dir}/triggers)

set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_NAME libredlock-dev)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS
    "${CPACK_DEBIAN_RUNTIME_PACKAGE_NAME} (= ${PROJECT_VERSION}), libhiredis-dev, libssl-dev, pkgconf | pkg-config")
set(CPACK_DEBIAN_DEVELOPMENT_DESCRIPTION "This package contains the headers, the static library and the API manual.")

# The programs link libredlock statically.
set(CPACK_DEBIAN_CLI_PACKAGE_NAME redlock-cli)
set(CPACK_DEBIAN_CLI_PACKAGE_SECTION utils)
set(CPACK_DEBIAN_CLI_PACKAGE_RECOMMENDS ca-certificates)
set(CPACK_DEBIAN_CLI_DESCRIPTION "This package contains the redlock command.")

set(CPACK_DEBIAN_HARNESS_PACKAGE_NAME redlock-harness)
set(CPACK_DEBIAN_HARNESS_PACKAGE_SECTION devel)
set(CPACK_DEBIAN_HARNESS_PACKAGE_SUGGESTS "redis-server, docker.io, openssl, python3, python3-redis")
set(CPACK_DEBIAN_HARNESS_DESCRIPTION "This package contains redlock-chaos and redlock-bench.")

foreach(component runtime development cli harness)
    string(TOUPPER ${component} upper)
    set(doc_dir ${CMAKE_INSTALL_DATADIR}/doc/${CPACK_DEBIAN_${upper}_PACKAGE_NAME})
    file(READ LICENSE copyright)
    if(component STREQUAL harness)
        file(READ /usr/share/doc/libjs-d3/copyright d3_copyright)
        string(APPEND copyright "\nredlock-chaos contains a copy of D3, under the following terms.\n\n${d3_copyright}")
    endif()
    file(WRITE ${PROJECT_BINARY_DIR}/doc/${component}/copyright "${copyright}")
    install(FILES ${PROJECT_BINARY_DIR}/doc/${component}/copyright DESTINATION ${doc_dir} COMPONENT ${component})
    install(FILES CHANGELOG.md RENAME changelog DESTINATION ${doc_dir} COMPONENT ${component})
    if(NOT component STREQUAL runtime) # The manual pages refer to the guides.
        redlock_install_guides(${doc_dir} ${component})
    endif()
endforeach()

include(CPack)
