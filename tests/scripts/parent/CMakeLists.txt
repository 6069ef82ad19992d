# An application that vendors both hiredis and libredlock. Built by tests/scripts/check_build.sh.
cmake_minimum_required(VERSION 3.18)
project(parent LANGUAGES C)

if(HIREDIS_LAST)
    add_subdirectory(../../.. redlock)
    add_subdirectory(vendor)
else()
    add_subdirectory(vendor)
    add_subdirectory(../../.. redlock)
endif()

add_executable(app ../consumer/main.c)
target_link_libraries(app PRIVATE redlock::redlock)
install(TARGETS app)
file(GENERATE OUTPUT library_type CONTENT "$<TARGET_PROPERTY:redlock::redlock,TYPE>")
