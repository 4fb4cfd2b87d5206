#!/bin/bash
# Runs the tests beside this file in headless Chromium, against a demo cluster of three nodes.
# With SCREENSHOTS=DIR, they save what they see there.
#
#   tests/process/console/console.sh BUILD_DIR MODULE[.CLASS[.TEST]]...
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need chromium chromedriver fio qemu-img
/usr/bin/python3 -c "import selenium" || skip "no python3-selenium"

demo_start --size 2G
PATH=$build:$PATH DEMO=$dir/demo TMPDIR=$dir SKERRY_ADMIN=$(of 0 admin) PYTHONPATH=$PYTHONPATH:$(dirname "$0") \
    /usr/bin/python3 -B -m unittest -v "${@:2}"
demo_stop
! grep -E 'skerry_[0-9a-f]{64}' "$dir"/demo/*.log || fail "a token is in a node's log"
! grep -E 'Sanitizer|runtime error' "$dir"/demo/*.log || fail "a sanitizer has reported an error"
