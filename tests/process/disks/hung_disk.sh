#!/bin/bash
# A disk hangs on the node that owns the buckets, whose database has most of its objects there. Clients of other nodes go on,
# and so do those of the node itself.
#
#   tests/process/disks/hung_disk.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
[ -w /dev/fuse ] || skip "there is no /dev/fuse"
[ "$(id -u)" = 0 ] || skip "only root can attach loop devices"
need jq nbdkit nbdfuse losetup curl

/usr/bin/python3 -c "import nbd" || skip "no python3-libnbd"

demo_start --size 256M
key=$(jq -r .s3_key "$dir/demo/demo.json") secret=$(jq -r .s3_secret "$dir/demo/demo.json")
owner=$("$skerry" --admin "$(of 0 admin)" -o json volume show s3 | jq -r '.owner[1:] | tonumber - 1')
other=$(((owner + 1) % 3))
cli() { "$skerry" --admin "$(of "$owner" admin)" "$@"; }
put() { # put PATH SECONDS: so little is kept in the database itself
    curl -sf -m "$2" -X PUT --aws-sigv4 aws:amz:us-east-1:s3 -u "$key:$secret" -H "x-amz-content-sha256: UNSIGNED-PAYLOAD" \
        --data-binary "${3-}" "$(of "$other" s3)/$1" >/dev/null
}

nbdkit -f -U "$dir/fuse.sock" memory 1G &
server=$!
pids+=("$server")
until_true 20 test -S "$dir/fuse.sock" || fail "no nbdkit"
mkdir "$dir/fuse"
nbdfuse "$dir/fuse/disk" "nbd+unix:///?socket=$dir/fuse.sock" 2>/dev/null &
pids+=($!)
until_true 20 test -f "$dir/fuse/disk" || skip "nbdfuse cannot mount"
mounts+=("$dir/fuse")
go_on() { kill -CONT "$server"; }

device=$(losetup --find --show "$dir/fuse/disk") || skip "there is no loop device"
detach() { losetup -d "$device"; }
at_end=(detach)
cli disk add "$device" >/dev/null || fail "disk add"
cli image create local 16M >/dev/null
is_settled() { cli -o json jobs | jq -e 'all(.[]; .kind == "scrub")' && is_whole "$owner"; }
sleep 2
until_true 90 is_settled || fail "the disk does not get its share: $(cli status)"
put hung 20 || fail "no bucket"

kill -STOP "$server"
begin=$SECONDS
text=$(head -c 1500 /dev/urandom | base64 -w 0)
for ((i = 0; i < 100; i++)); do
    put "hung/$i" 30 "$text" || { go_on; fail "PUT $i got no answer while a disk of the owner hangs"; }
done
echo "100 PUTs in $((SECONDS - begin)) s while a disk of the owner hangs"
go_on

leads_again() { is_settled && cli meta dump | jq -e '[.pg[] | select(.primary == 4)] | length >= 2'; }
until_true 90 leads_again || fail "the disk does not come back: $(cli status)"
/usr/bin/python3 -B "$(dirname "$0")/hung_disk.py" "$skerry" "$(of "$owner" admin)" "$(of "$owner" nbd)/local" "$server" ||
    fail "clients of the disk's own node"
demo_stop
