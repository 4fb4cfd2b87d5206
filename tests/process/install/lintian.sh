#!/bin/bash
# The Debian package has no errors by lintian.
#
#   tests/process/install/lintian.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need cpack lintian

(cd "$build" && cpack -G DEB -B "$dir/made") >"$dir/cpack.out" 2>&1 || fail "cpack"
lintian --allow-root --fail-on error "$dir"/made/skerry_*.deb || fail "lintian"
