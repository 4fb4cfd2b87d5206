#!/bin/bash
# Builds the container image from this tree, on Debian 12 or 13, with podman or docker.
#
#   deploy/oci/build.sh [NAME[:TAG] [BUILD_OPTION...]]     default: localhost/skerry, tagged with the version
#
#   SKERRY_DEB       use this package instead of building one; then any distribution will do
#   CONTAINER_TOOL   the command to build with
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
version=$(sed -n 's/^project(skerry VERSION \([0-9.]*\).*/\1/p' "$root/CMakeLists.txt")
image=${1:-localhost/skerry}
[[ ${image##*/} = *:* ]] || image+=:$version

read -ra tool <<<"${CONTAINER_TOOL:-$(command -v podman || command -v docker)}"
if [ ${#tool[@]} = 0 ]; then
    echo "error: building the image needs podman or docker" >&2
    exit 1
fi
options=()
[[ ${tool[0]} != *podman ]] || options+=(--format docker) # the OCI format has no health check
! grep -qsx VERSION_CODENAME=trixie /etc/os-release || options+=(--build-arg BASE=docker.io/library/debian:13-slim)

if [ -z "${SKERRY_DEB:-}" ]; then
    "$root/deploy/build-deb.sh"
    SKERRY_DEB=$root/build/skerry_${version}_$(dpkg --print-architecture).deb
fi
context=$(mktemp -d)
trap 'rm -r "$context"' EXIT
cp "$SKERRY_DEB" "$context/skerry_$version.deb"
"${tool[@]}" build "${options[@]}" "${@:2}" -t "$image" -f "$root/deploy/oci/Containerfile" "$context"
echo "Built $image"
