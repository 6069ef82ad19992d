# An application that uses the installed package from C and C++.
cmake_minimum_required(VERSION 3.18)
project(app LANGUAGES C CXX)
set(CMAKE_CXX_STANDARD 17)
find_package(redlock 1.0 REQUIRED)

add_executable(lock_c lock.c)
target_link_libraries(lock_c PRIVATE redlock::redlock)
add_executable(lock_static lock.c)
target_link_libraries(lock_static PRIVATE redlock::redlock_static)
add_executable(lock_cpp lock.cpp)
target_link_libraries(lock_cpp PRIVATE redlock::redlock)
