#!/bin/bash
# Runs the tests of tests/tests.toml, after installing (as root or with sudo) and building what they need.
# Without arguments it runs the core; `tests/run.sh --help` shows the other choices.
set -euo pipefail
cd "$(dirname "$0")/.."
. deploy/packages.sh

packages_install "what the test runner needs" python3
/usr/bin/python3 -c 'import sys; sys.exit(sys.version_info < (3, 11))' ||
    { echo "error: the tests need Python 3.11 or later as /usr/bin/python3" >&2; exit 1; }
exec /usr/bin/python3 -B -m tests.runner "$@"
