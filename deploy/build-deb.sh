#!/bin/bash
# Builds the Debian package, build/skerry_VERSION_ARCHITECTURE.deb, after installing the tools it needs (root or sudo).
# A package that was built on Debian 12 also installs on Debian 13, but not the other way round.
set -euo pipefail
cd "$(dirname "$0")/.."
. deploy/packages.sh

# shellcheck disable=SC2086
packages_install "the build tools" $PACKAGES_BUILD $PACKAGES_DEB
cmake -G Ninja -S . -B build -DSKERRY_TESTS=OFF >/dev/null
ninja -C build --quiet skerry libskerry pages
cd build
cpack -G DEB
