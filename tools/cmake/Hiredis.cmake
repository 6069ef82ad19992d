# Sets hiredis_target to the parent project's hiredis if there is one, and otherwise to the system's.
# A program must contain only one hiredis: its versions share symbol names but not struct layouts.

function(redlock_find_parent_hiredis result)
    set(${result} "" PARENT_SCOPE)
    foreach(target hiredis::hiredis hiredis hiredis::hiredis_static hiredis_static)
        if(TARGET ${target})
            set(${result} ${target} PARENT_SCOPE)
            return()
        endif()
    endforeach()
endfunction()

function(redlock_reject_second_hiredis)
    redlock_find_parent_hiredis(target)
    if(target)
        message(FATAL_ERROR "Add hiredis before libredlock. The target ${target} was defined after "
                            "libredlock had selected the system's hiredis, and mixing two versions crashes.")
    endif()
endfunction()

redlock_find_parent_hiredis(hiredis_target)
if(hiredis_target)
    include_directories(SYSTEM ${CMAKE_CURRENT_LIST_DIR}/include)
else()
    find_package(PkgConfig REQUIRED)
    pkg_check_modules(hiredis REQUIRED IMPORTED_TARGET hiredis>=0.14.1)
    set(hiredis_target PkgConfig::hiredis)
    # Older hiredis.pc files name only the folder hiredis itself, which does not find <hiredis/hiredis.h>.
    find_path(REDLOCK_HIREDIS_INCLUDE_DIR hiredis/hiredis.h HINTS ${hiredis_INCLUDEDIR} ${hiredis_INCLUDEDIR}/.. REQUIRED)
    set_property(TARGET PkgConfig::hiredis APPEND PROPERTY INTERFACE_INCLUDE_DIRECTORIES ${REDLOCK_HIREDIS_INCLUDE_DIR})
    if(CMAKE_VERSION VERSION_GREATER_EQUAL 3.19)
        cmake_language(DEFER DIRECTORY ${CMAKE_SOURCE_DIR} CALL redlock_reject_second_hiredis)
    endif()
endif()
