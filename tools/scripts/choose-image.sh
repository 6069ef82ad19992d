#!/bin/sh
# Print the name of a Redis image that is available locally, pulling or building it if necessary.
set -eu

local_image=redlock-redis:local

case ${1-} in
-*)
    cat <<USAGE
usage: tools/scripts/choose-image.sh [IMAGE]
Print the Docker image for dev-nodes.sh and redlock-chaos: IMAGE, \$REDLOCK_IMAGE or redis:8.
Without access to a registry, the default is $local_image, which build-image.sh creates.
Exit status: 0 success, 64 usage error, 69 no image is available.
USAGE
    case $1 in -h | --help) exit 0 ;; *) exit 64 ;; esac
    ;;
esac

finish_if_present() {
    if docker image inspect "$1" >/dev/null 2>&1; then
        echo "$1"
        exit 0
    fi
}

requested=${1:-${REDLOCK_IMAGE-}}
image=${requested:-redis:8}
finish_if_present "$image"
[ -n "$requested" ] || finish_if_present "$local_image"

echo "pulling $image (timeout: 120 s)" >&2
if timeout --foreground 120 docker pull -q "$image" >/dev/null 2>&1; then
    echo "$image"
    exit 0
fi

builder=$(dirname "$(readlink -f "$0")")/build-image.sh # present only in the source tree
if [ -n "$requested" ] || [ ! -x "$builder" ]; then
    echo "cannot pull the image $image; select another with REDLOCK_IMAGE" >&2
    exit 69
fi
echo "no registry is reachable; building an image instead" >&2
"$builder" >&2
echo "$local_image"
