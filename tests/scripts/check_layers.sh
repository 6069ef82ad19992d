#!/usr/bin/env bash
# Checks the architecture in docs/design.md against the symbols in the library's object files:
# folders depend in one direction, files form no call cycle, and only src/os uses the system.
set -euo pipefail

layers='util proto conn lock membership engine config os api'
# Outside src/os, only these external functions may be used. src/api may also use pthreads.
pure='^(_.*|mem[a-z]+|str[a-z]+|strtok_r|v?snprintf|sscanf|[mc]alloc|realloc|free|qsort|explicit_bzero|to(low|upp)er|inet_[np]to[np]|redis[A-Z].*|freeReplyObject)$'
# These functions are unbounded, are not thread-safe, or end the application.
banned='^(ato[fil]|getenv|setenv|gets|localtime|gmtime|s?rand|random|v?sprintf|strcat|strcpy|strerror|strtok|abort|exit)$'

# Reads lines of the form "folder/file symbol type" and prints each violation.
find_violations() {
    awk -v layers="$layers" -v pure="$pure" -v banned="$banned" '
        function folder(file) { sub("/.*", "", file); return file }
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
                } else if (name ~ banned) {
                    print from " uses the banned function " name
                } else if (name !~ pure && from !~ /^os\// && !(from ~ /^api\// && name ~ /^pthread_/)) {
                    print from " uses the system function " name
                }
            }
        }'
}

cd "${REDLOCK_BUILD_DIR:?set it to the build directory}/CMakeFiles/redlock_objects.dir/src"
symbols=$(for object in */*.c.o; do
    # An incremental build keeps the objects of deleted files.
    if [ -f "${REDLOCK_SOURCE_DIR:?}/src/${object%.o}" ]; then nm -APg "$object"; fi
done | sed 's/\.o:/ /')

# Types and inline functions leave no symbols, so check the includes too.
for layer in ${layers% *}; do
    higher=${layers#*"$layer "}
    if grep -rE "#include \"(${higher// /|})/" "$REDLOCK_SOURCE_DIR/src/$layer"; then
        echo "src/$layer includes a header from a higher layer"
        exit 1
    fi
done

violations=$(find_violations <<<"$symbols")
[ -z "$violations" ] || { echo "$violations"; exit 1; }

expect_violation() { # expect_violation MESSAGE EXTRA-SYMBOL-LINE
    [[ $(find_violations <<<"$symbols"$'\n'"$2") == *"$1"* ]] || { echo "not detected: $2"; exit 1; }
}
expect_violation 'higher layer' 'lock/round.c redlock_version U
api/planted.c redlock_version T'
expect_violation 'loop' 'engine/scheduler.c redlock__engine_new U'
expect_violation 'system function' 'lock/lease.c clock_gettime U'
expect_violation 'banned function' 'os/io.c strtok U'
expect_violation 'unknown folder' 'misc/new.c redlock__new T'
