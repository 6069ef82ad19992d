#!/usr/bin/env bash
# Checks the architecture in docs/design.md against the symbols in the object files: folders depend
# in one direction, files form no call cycle, and only src/os uses the system for the library.
set -euo pipefail

# Outside src/os, only these external functions may be used. src/api may also use pthreads.
pure='^(_.*|mem[a-z]+|str[a-z]+|strtok_r|v?snprintf|sscanf|[mc]alloc|realloc|free|qsort|to(low|upp)er|inet_[np]to[np]|redis[A-Z].*|freeReplyObject)$'
# These functions are unbounded, are not thread-safe, or end the application.
banned='^(ato[fil]|getenv|setenv|gets|localtime|gmtime|s?rand|random|v?sprintf|strcat|strcpy|strerror|strtok|abort|exit)$'

# Prints "folder/file symbol type" for the objects below a directory of the build.
list_symbols() { # list_symbols src|tools OBJECT-DIRECTORY
    find "${REDLOCK_BUILD_DIR:?set it to the build directory}/$2" -name '*.c.o' -printf '%P\n' |
        while read -r object; do
            file=$(sed -E 's|CMakeFiles/[^/]*/||; s/\.o$//' <<<"$object")
            # An incremental build keeps the objects of deleted files.
            [ -f "${REDLOCK_SOURCE_DIR:?}/$1/$file" ] || continue
            nm -Pg "$REDLOCK_BUILD_DIR/$2/$object" | sed "s|^|$file |"
        done
}

# Reads a list of symbols and prints each violation. The layers start with the lowest.
find_violations() { # find_violations LAYERS
    awk -v layers="$1" -v pure="$pure" -v banned="$banned" '
        function folder(file) { sub("/.*", "", file); return file }
        function check_library_use(from, name) {
            if (name ~ banned)
                print from " uses the banned function " name
            else if (name !~ pure && from !~ /^os\// && !(from ~ /^api\// && name ~ /^pthread_/))
                print from " uses the system function " name
        }
        function check_tool_use(from, name) {
            if (name ~ /^redlock__/ && !(name ~ /^redlock__diagnostics_/ && from ~ /^cli\//) && from !~ /^testkit\/|mutant_worker/)
                print from " uses the internal function " name
        }
        BEGIN { for (i = split(layers, names); i > 0; i--) rank[names[i]] = i }
        !(folder($1) in rank) { print $1 " is in an unknown folder" }
        $3 == "U" { user[++uses] = $1; symbol[uses] = $2; next }
        { owner[$2] = $1 }
        END {
            for (i = 1; i <= uses; i++) {
                from = user[i]; name = symbol[i]
                if (name in owner) {
                    print from, owner[name] | "LC_ALL=C tsort 2>&1 >/dev/null"
                    if (rank[folder(owner[name])] > rank[folder(from)])
                        print from " uses " name " from the higher layer " owner[name]
                } else if ("os" in rank) {
                    check_library_use(from, name)
                } else {
                    check_tool_use(from, name)
                }
            }
        }'
}

check_layers() { # check_layers src|tools LAYERS
    local layer higher violations

    # Types and inline functions leave no symbols, so check the includes too.
    for layer in ${2% *}; do
        higher=${2#*"$layer "}
        if grep -rE "#include \"(${higher// /|})/" "$REDLOCK_SOURCE_DIR/$1/$layer"; then
            echo "$1/$layer includes a header from a higher layer"
            exit 1
        fi
    done
    violations=$(find_violations "$2" <<<"$symbols")
    [ -z "$violations" ] || { echo "$violations"; exit 1; }
}

expect_violation() { # expect_violation MESSAGE EXTRA-SYMBOL-LINE
    [[ $(find_violations "$layers" <<<"$symbols"$'\n'"$2") == *"$1"* ]] || { echo "not detected: $2"; exit 1; }
}

layers='util proto conn lock eligibility engine config os api'
symbols=$(list_symbols src CMakeFiles/redlock_objects.dir/src)
check_layers src "$layers"
expect_violation 'higher layer' 'lock/round.c redlock_version U
api/planted.c redlock_version T'
expect_violation 'loop' 'engine/scheduler.c redlock__engine_new U'
expect_violation 'system function' 'lock/lease.c clock_gettime U'
expect_violation 'banned function' 'os/io.c strtok U'
expect_violation 'unknown folder' 'misc/new.c redlock__new T'

# The programs may use the same names, so each is checked separately. The preload library is
# left out, because it defines functions of the C library.
tool_symbols=$(list_symbols tools tools | grep -v '^testkit/faketime/preload')
for layers in 'common cli' 'common testkit bench' 'common testkit chaos'; do
    symbols=$(grep -E "^(${layers// /|})/" <<<"$tool_symbols")
    check_layers tools "$layers"
done
expect_violation 'higher layer' 'common/clock.c db_port U'
expect_violation 'loop' 'testkit/db/state.c db_new U'
expect_violation 'internal function' 'chaos/main.c redlock__engine_new U'
