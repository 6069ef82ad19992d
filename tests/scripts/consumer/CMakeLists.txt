# Built by tests/scripts/check_installed.sh against the installed package.
cmake_minimum_required(VERSION 3.18)
project(consumer LANGUAGES C)
find_package(redlock 1.0 REQUIRED)
add_executable(consumer main.c)
target_link_libraries(consumer PRIVATE redlock::redlock)
add_executable(consumer_static main.c)
target_link_libraries(consumer_static PRIVATE redlock::redlock_static)
