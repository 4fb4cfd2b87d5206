#!/bin/bash
# An EC pool stores no zeros, so its quota must count the data that replaces them.
#
#   tests/process/pools/ec_quota.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need qemu-io

demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
io() { timeout 60 qemu-io -f raw -c "$1" "$(of 0 nbd)/vm" >"$dir/io" 2>&1; }

cli pool create ec --ec 2+1 --quota 16M >/dev/null
cli image create vm 96M --pool ec >/dev/null
io "write -P 0 0 96M" || fail "zeros are refused: $(cat "$dir/io")"
head -c 1M /dev/urandom >"$dir/data"

accepted=0
while io "write -s $dir/data ${accepted}M 1M"; do
    ((++accepted <= 48)) || fail "$accepted MiB were accepted under a quota of 16 MiB"
    sleep 0.25 # usage is summed once a second
done
has "No space left" <"$dir/io" || fail "$(cat "$dir/io")"
io "write -s $dir/data 0 8M" || fail "overwrites are refused at the quota"
io "discard 0 96M" || fail "trims are refused at the quota"
until_true 20 io "write -s $dir/data 64M 4M" || fail "trims give no quota back"
echo ok
