#!/usr/bin/env bash
# Checks that only its owner writes each field of a lease, a claim, a key and the pool.
#
# In the headers below, a comment "Written by FILE." names the owner of the fields that follow it.
# Every source file is compiled against a copy in which the fields of other owners are const.
# The lock's unit tests and the simulator own no fields.
set -euo pipefail

headers='lock/lease.h lock/claim.h lock/backoff.h lock/key_table.h conn/pool.h'
cd "${REDLOCK_SOURCE_DIR:?set it to the source directory}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/lock" "$work/conn"
read -ra library_flags <<<"$(pkg-config --cflags hiredis check)"

restrict_headers() { # restrict_headers OWNER
    for header in $headers; do
        awk -v file="$1" '
            /^};/ || /\/\* Written through / { foreign = 0 }
            /\/\* Written by / { foreign = $4 != file "." }
            foreign && /^ +[a-z][^(;]*;/ && !sub(/ \*/, " *const ") { sub(/^ +/, "&const ") }
            { print }' <(sed -E 's|; +/\*.*\*/$|;|' "src/$header") >"$work/$header"
    done
}

compile() { # compile FILE...
    "${CC:-cc}" -std=c11 -D_GNU_SOURCE -fsyntax-only -pedantic-errors \
        -I "$work" -I src -I include -I "${REDLOCK_BUILD_DIR:?}/generated" "${library_flags[@]}" "$@"
}

# shellcheck disable=SC2086
owners=$(cd src && sed -n 's|.*/\* Written by \(.*\)\. \*/|\1|p' $headers | sort -u)
for owner in $owners; do
    restrict_headers "$owner"
    compile "src/$owner"
done

restrict_headers nobody
mapfile -t others < <(printf '%s\n' src/{conn,lock,eligibility,engine,api}/*.c src/os/io.c | grep -vF "$owners")
compile "${others[@]}"
compile -I tests/support tests/unit/lock/*.c tests/sim/simulator/*.c

plant() { # plant STATEMENT: compiles it in a file that owns nothing
    printf '#include "%s"\n' lock/key_table.h conn/pool.h >"$work/planted.c"
    echo "void f(struct redlock__lease *lease, struct redlock__pool *pool) { $1; }" >>"$work/planted.c"
    compile "$work/planted.c" 2>/dev/null
}
plant '(void)lease->claim->requests' || { echo "a read was rejected"; exit 1; }
for write in 'lease->wants = 0' 'lease->claim = 0' 'lease->claim->requests++' 'lease->claim->wakeup.nodes = 0' \
    'lease->renewal.refill |= 1' 'lease->backoff.tries = 0' 'lease->round.young = 0' 'lease->nodes[0].vote = 0' \
    'lease->key->refs++' 'lease->key->owner = 0' 'lease->key->yield_until_ns = 0' \
    'pool->dirty = 0' 'pool->conns[0] = 0' 'pool->summary.ready = 0' 'redlock__list_append(0, &lease->work_link)'; do
    ! plant "$write" || { echo "not detected: $write"; exit 1; }
done
