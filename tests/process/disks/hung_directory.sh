#!/bin/bash
# The file system of two node directories hangs. One node ends on SIGTERM, the other by itself; both drop their clients.
#
#   tests/process/disks/hung_directory.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
[ "$(id -u)" = 0 ] || skip "only root can mount"
need jq mkfs.ext4 fsfreeze
/usr/bin/python3 -c "import nbd" || skip "no python3-libnbd"

truncate -s 1G "$dir/fs.img"
mkfs.ext4 -q "$dir/fs.img"
mkdir "$dir/fs"
mount -o loop "$dir/fs.img" "$dir/fs" || skip "there is no loop device"
mounts+=("$dir/fs")

demo_start --size 256M
for i in 1 2; do
    node_kill $i
    mv "$(of $i dir)/raft" "$dir/fs/raft$i"
    ln -s "$dir/fs/raft$i" "$(of $i dir)/raft"
    node_restart $i
    until_true 60 is_whole $i || fail "node $i does not come back"
done
stopped=${pids[-2]} left_alone=${pids[-1]}
"$skerry" --admin "$(of 0 admin)" image create vm 1M >/dev/null

/usr/bin/python3 -B "$(dirname "$0")/hung_directory.py" "$dir/fs" "$(node_pid "$(of 0 dir)")" \
    "$stopped" "$(of 1 nbd)/vm" "$(of 2 nbd)/vm" || fail "clients are left hanging"
wait "$stopped" || fail "the node that was stopped ended with $?"
! wait "$left_alone" || fail "the other node reports no failure, so systemd would not restart it"
has "node directory" <"$dir/demo/n3.log" || fail "its log does not say why it ended"

for i in 0 1 2; do node_restart $i; done
until_true 60 is_whole 2 || fail "the cluster does not come back"
demo_stop
