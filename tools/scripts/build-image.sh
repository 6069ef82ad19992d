#!/bin/sh
# Builds a local image with redis-server from the distribution's own packages, for machines that
# have a Docker engine but cannot reach an image registry.
set -eu

image=redlock-redis:local

usage() {
    cat <<USAGE
usage: tools/scripts/build-image.sh [--force] [--base SUITE]
Builds the image $image from this distribution's redis-server package (Debian, Ubuntu), in about
half a minute. Does nothing if the image exists, unless --force is given. Needs root and a running
Docker engine. Use it with: REDLOCK_IMAGE=$image docker compose up -d
With --base, builds redlock-base:SUITE instead, for tests: a minimal system without Redis. SUITE is
the code name of any release of this distribution, such as trixie or sid.
Exit status: 0 success, 64 usage error, 69 the image cannot be built.
USAGE
}

force=
suite=
server=redis-server
while [ $# -gt 0 ]; do
    case $1 in
    -h | --help) usage; exit 0 ;;
    --force) force=1 ;;
    --base) [ $# -ge 2 ] || { usage >&2; exit 64; }; suite=$2 image=redlock-base:$2 server=; shift ;;
    *) usage >&2; exit 64 ;;
    esac
    shift
done
fail() {
    echo "build-image: $*" >&2
    exit 69
}

docker info >/dev/null 2>&1 || fail "the Docker daemon is not responding; start it, or use: tools/scripts/dev-nodes.sh start --runtime process"
if [ -z "$force" ] && docker image inspect "$image" >/dev/null 2>&1; then
    echo "The image $image already exists."
    exit 0
fi
[ "$(id -u)" -eq 0 ] || fail "debootstrap needs root; run: sudo tools/scripts/build-image.sh${suite:+ --base $suite}"
command -v apt-get >/dev/null || fail "this needs Debian or Ubuntu; use an image you can pull: REDLOCK_IMAGE=... docker compose up -d"

"$(dirname "$0")/install-deps.sh" --for image
# shellcheck disable=SC1091
. /etc/os-release
suite=${suite:-${VERSION_CODENAME:?}}
# shellcheck disable=SC2016 # apt-get expands these variables
mirror=$(apt-get indextargets --format '$(CODENAME) $(SITE)' 'Created-By: Packages' |
    awk -v own="$VERSION_CODENAME" '$1 == own || $1 == "sid" { print $2; exit }')
[ -n "$mirror" ] || fail "apt has no mirror for $VERSION_CODENAME; run: apt-get update"
components=main
[ "${ID-}" != ubuntu ] || components=main,universe

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM
echo "Building $image from $suite's packages (about half a minute)..."
if ! debootstrap --variant=minbase --components="$components" ${server:+"--include=$server"} \
    "$suite" "$work/root" "$mirror" >"$work/log" 2>&1 </dev/null; then
    tail -n 20 "$work/log" >&2
    fail "debootstrap failed"
fi
rm -rf "$work"/root/var/cache/apt/* "$work"/root/var/lib/apt/lists/* "$work/root/usr/share/doc"

if [ -n "$server" ]; then
    # Match the official image: the data is in /data and the server runs as the user redis.
    mkdir "$work/root/data"
    chown "$(stat -c %u:%g "$work/root/var/lib/redis")" "$work/root/data"
    set -- --change 'USER redis' --change 'WORKDIR /data' --change 'VOLUME /data' \
        --change 'EXPOSE 6379' --change 'CMD ["redis-server", "--protected-mode", "no"]'
else
    # Its containers are discarded, so dpkg need not wait for the disk.
    echo force-unsafe-io >"$work/root/etc/dpkg/dpkg.cfg.d/unsafe-io"
    set -- --change 'CMD ["bash"]'
fi
tar -C "$work/root" --numeric-owner -c . | docker import "$@" - "$image" >/dev/null
echo "Built $image."
