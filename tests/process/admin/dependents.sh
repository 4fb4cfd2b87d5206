#!/bin/bash
# Commands that remove, drain, stop or turn off something name who depends on it.
#
#   tests/process/admin/dependents.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"

demo_start --nodes 5 --size 256M
until_true 60 is_placed 0 || fail "the data is not in place"
/usr/bin/python3 -B "$(dirname "$0")/dependents.py" "$dir" || fail "see above"
