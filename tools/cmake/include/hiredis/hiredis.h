/*
 * Maps <hiredis/hiredis.h> to the header of a parent project's hiredis target. A hiredis source
 * tree provides only <hiredis.h>. Without this file the compiler would fall back to the system's
 * header, whose structs may have a different layout.
 */
#if __has_include(<hiredis.h>)
#include <hiredis.h>
#else
#include_next <hiredis/hiredis.h>
#endif
