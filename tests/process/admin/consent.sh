#!/bin/bash
# No setting destroys data on the side: a change is harmless, or is refused until its loss is confirmed.
#
#   tests/process/admin/consent.sh BUILD_DIR [CLASS.TEST]...
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need curl
/usr/bin/python3 -c "import jsonschema, nbd" || skip "no python3-jsonschema or python3-libnbd"

demo_start --size 256M
SKERRY=$skerry DEMO=$dir/demo /usr/bin/python3 -B "$(dirname "$0")/consent.py" -v "${@:2}" || fail "see above"
