#!/bin/bash
# The node that goes on alone was away while the others worked, and their disks come back. Nothing of an image that
# only they knew shows in a new one, and no write of theirs outranks a later one, or is missed in a PG that they split.
#
#   tests/process/cluster/recover_behind.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io s3cmd

demo_start --size 1G
at() { "$skerry" --admin "$(of "$1" admin)" "${@:2}"; }
io() { timeout 60 qemu-io -f raw -c "$3" "$(of "$1" nbd)/$2" >"$dir/io.out" || fail "$3 of $2: $(cat "$dir/io.out")"; }
at 0 image create kept 8M >/dev/null
io 0 kept "write -P 1 0 8M"
at 0 pool create pair --replicas 2 --pgs 8 >/dev/null
at 0 image create split 8M --pool pair >/dev/null
io 0 split "write -P 1 0 8M"
s3() {
    local host
    host=$(of "$1" s3 | sed 's,.*//,,')
    timeout 60 s3cmd -c /dev/null --no-ssl --host="$host" --host-bucket="$host" --access_key="$(jq -r .s3_key "$dir/demo/demo.json")" \
        --secret_key="$(jq -r .s3_secret "$dir/demo/demo.json")" "${@:2}"
}
s3 0 mb s3://kept >/dev/null
node_kill 0
until_true 30 at 1 image create unknown 8M || fail "the others do not go on"
for node in 1 2; do # more epochs than the first node will make
    node_kill $node
    node_restart $node
    until_true 30 at $node image show kept || fail "node $node does not start"
    io $node kept "write -P 2 0 8M"
done
io 1 unknown "write -P 9 0 8M"
echo theirs | s3 1 put - s3://kept/key >/dev/null
at 1 osd out osd.1 >/dev/null
at 1 pool set pair --pgs 16 >/dev/null
is_split() { at 1 meta dump | jq -e '.pg | length == 64 + 16'; }
until_true 60 is_split || fail "the pool is not split"
io 1 split "write -P 2 0 8M"
node_kill 1
node_kill 2

"$skerry" recover --dir "$(of 0 dir)" --yes >/dev/null || fail "recover"
node_restart 0
until_true 30 at 0 image create new 8M || fail "it does not go on alone"
for node in 1 2; do
    home=$dir/again$node
    "$skerry" token show --dir "$(of 0 dir)" |
        "$skerry" join - --dir "$home" --name "again$node" --listen "127.0.0.1:$(free_port)" >/dev/null || fail "join"
    "$skerry" node --dir "$home" --admin "$home/admin.sock" --nbd off --nfs off --s3 off --http off >"$home.log" 2>&1 &
    pids+=($!)
    until_true 30 "$skerry" --admin "$home/admin.sock" disk add "$(disk_of $node)" || fail "the disk does not come back"
done
until_true 60 is_whole 0 || { at 0 status; fail "not whole with the old disks"; }
io 0 new "read -P 0 0 8M"
io 0 kept "read -P 2 0 8M"
io 0 split "read -P 2 0 8M"
echo ours | s3 0 put - s3://kept/key >/dev/null
[ "$(s3 0 get --no-progress s3://kept/key -)" = ours ] || fail "an object is not replaced"
io 0 kept "write -P 3 0 8M"
node_kill 0
node_restart 0
until_true 60 is_whole 0 || fail "not whole after a restart"
io 0 kept "read -P 3 0 8M"
demo_stop
