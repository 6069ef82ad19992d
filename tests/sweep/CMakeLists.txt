# The linker can redirect the allocations of hiredis only if hiredis is linked statically.
# The archive must be beside the selected library, because any other may be of another version.
string(REGEX MATCH "[^;]*/libhiredis[.]" hiredis_stem "${hiredis_LINK_LIBRARIES}")
set(hiredis_archive "${hiredis_stem}a")
if(NOT hiredis_stem OR NOT EXISTS "${hiredis_archive}")
    message(STATUS "The selected hiredis has no libhiredis.a, so the failure sweep omits allocations inside hiredis.")
    set(hiredis_archive "")
endif()
redlock_tests(sweep TIMEOUT 3600 LIBRARIES ${hiredis_archive} test_redis ${tls_libraries})

foreach(function redlock__clock_ns
    malloc calloc realloc strdup strndup free mmap64 munmap getaddrinfo freeaddrinfo
    madvise getentropy pthread_create pthread_sigmask pipe2 epoll_create1 epoll_ctl ppoll
    poll nanosleep syscall sysconf
    socket connect getsockname getpeername setsockopt getsockopt send recv write read shutdown close)
    target_link_options(test_sweep_helpers INTERFACE "LINKER:--wrap=${function}")
endforeach()
