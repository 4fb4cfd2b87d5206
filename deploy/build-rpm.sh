#!/bin/bash
# Builds the RPM, build/skerry-VERSION-RELEASE.ARCHITECTURE.rpm, after installing the tools it needs (root or sudo).
# It depends on the libraries of the system that built it, so build it on the distribution where it will run.
set -euo pipefail
cd "$(dirname "$0")/.."
. deploy/packages.sh

# shellcheck disable=SC2086
packages_install "the build tools" $PACKAGES_BUILD $PACKAGES_RPM
cmake -G Ninja -S . -B build -DSKERRY_TESTS=OFF >/dev/null
ninja -C build --quiet skerry libskerry pages
cd build
cpack -G RPM
