#!/bin/bash
# A snapshot is deleted and a clone is flattened while a disk is away. Nobody writes to them.
#
#   tests/process/images/absent.sh BUILD_DIR returns   of two replicas: the jobs wait, backups do not, and the jobs end when the disk is back
#   tests/process/images/absent.sh BUILD_DIR inherits  the other replica is lost instead, and nothing is damaged
#   tests/process/images/absent.sh BUILD_DIR full      the pool needed space first: the damage is named, and fails
#   tests/process/images/absent.sh BUILD_DIR shards    of 2+1 shards: another one is lost, and nothing is missing
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io
ending=$2
away=1 lost=2 witness=3

for k in 1 2 3; do ports[k]=$(free_port); done
cli() { "$skerry" --admin "$dir/n$witness.sock" "$@"; }
says() { cli -o json "$1" | jq -e "$2"; } # COMMAND FILTER
start() {
    "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" --nbd "127.0.0.1:${ports[$1]}" --nfs off --s3 off --http off \
        >>"$dir/n$1.log" 2>&1 &
    pids+=($!)
    until_true 30 "$skerry" --admin "$dir/n$1.sock" status || fail "n$1 does not start"
}
kill_node() {
    local pid
    pid=$(node_pid "$dir/n$1")
    kill -KILL "$pid"
    wait "$pid" 2>/dev/null || true
}
write() { timeout 60 qemu-io -f raw -c "write $2" "nbd://127.0.0.1:${ports[witness]}/$1" >"$dir/io.out" 2>&1; }
reads() { timeout 60 qemu-io -r -f raw -c "read $2" "nbd://127.0.0.1:${ports[witness]}/$1" >"$dir/io.out" 2>&1; }
is_intact() { reads "$1" "-P 2 0 64k" && reads "$1" "-P 1 64k 960k"; }
is_unreadable() { ! reads "$1" "$2" && grep -q 'Input/output error' "$dir/io.out"; }
pgs_are() { cli -o json pg list | jq -e --arg state "$1" 'length > 0 and all(.[]; .state == $state)'; }
is_refused() { { cli -o json osd remove osd.2 --lost 2>&1 || true; } | jq -e '.error | .code == "needs_yes" and (.why | test("vm, clone"))'; }
layer_jobs='map(select(.kind == "merge" or .kind == "flatten"))'
jobs_wait() { says jobs "$layer_jobs | length == 2 and all(.[]; .state == \"held_up\" and (.held_up_by | test(\"osd.1\")))"; }
jobs_are_over() { says jobs "$layer_jobs | length == 0"; }

"$skerry" init --dir "$dir/n1" --name n1 --replicas 2 --listen "127.0.0.1:$(free_port)" >/dev/null
start 1
for k in 2 3; do
    "$skerry" join "$("$skerry" token show --dir "$dir/n1")" --dir "$dir/n$k" --name "n$k" --listen "127.0.0.1:$(free_port)" >/dev/null
    start $k
done
for k in 1 2; do "$skerry" --admin "$dir/n$k.sock" disk add "$dir/disk$k" --size 256M >/dev/null; done
until_true 60 pgs_are whole || fail "the default pool does not start"
until_true 60 says status '.raft.voters == 3' || fail "the nodes do not all vote"
if [ "$ending" = shards ]; then
    cli disk add "$dir/disk3" --size 256M >/dev/null
    until_true 20 cli pool create data --ec 2+1 --pgs 2 || fail "the pool is not created"
else
    cli pool create data --replicas 2 --min-size 1 --pgs 2 >/dev/null
fi
cli pool delete default >/dev/null
for image in vm template plain; do
    cli image create $image 1M --pool data >/dev/null
    write $image "-P 1 0 1M"
    [ $image != vm ] || cli snapshot create vm@monday >/dev/null
    write $image "-P 2 0 64k"
done
cli snapshot create vm@tuesday >/dev/null
cli snapshot create template@gold >/dev/null
cli image clone template@gold clone >/dev/null
until_true 60 pgs_are whole || fail "the pool is not whole"

kill_node $away
until_true 60 pgs_are degraded || fail "the pool does not go on without a node"
cli snapshot delete vm@monday >/dev/null
cli image flatten clone >/dev/null
sleep 3
until_true 10 jobs_wait || fail "the jobs do not wait for the disk: $(cli jobs)"

case $ending in
returns)
    cli volume create files --pool data >/dev/null
    cli backup target add off "$dir/backups" --new-key "$dir/off.key" >/dev/null
    cli backup run off volume:files >/dev/null # the volume has a database now
    cli snapshot create volume:files@old >/dev/null
    cli snapshot delete volume:files@old >/dev/null
    cli backup target add second "$dir/second" --new-key "$dir/second.key" >/dev/null
    for target in off second; do
        timeout 60 "$skerry" --admin "$dir/n$witness.sock" backup run $target volume:files >/dev/null ||
            fail "a volume's backup to $target waits for its merge"
    done
    says jobs 'any(.[]; .kind == "merge" and .name == "volume:files")' >/dev/null || fail "the volume has no merge: $(cli jobs)"
    start $away
    ;;
inherits)
    kill_node $lost
    start $away
    until_true 60 says status '.osds.up == 1' || fail "the loss goes unnoticed"
    cli -o json osd ok-to-stop osd.2 >"$dir/verdict.json" || true
    jq -e '.damaged_if_lost == []' "$dir/verdict.json" >/dev/null || fail "intact images are named"
    until_true 30 cli osd remove osd.2 --lost --yes || fail "the lost disk is not removed"
    ;;
full)
    cli image create ballast 20M --pool data >/dev/null
    write ballast "-P 9 0 20M"
    cli pool set data --quota 25M >/dev/null # less than a tenth is left, but enough for the flatten
    until_true 60 jobs_are_over || fail "the jobs wait although the pool needs space: $(cli jobs)"
    cli pool set data --quota 1G >/dev/null
    kill_node $lost
    start $away
    until_true 60 is_refused || fail "the refusal does not name the damage"
    named=$({ cli node remove n2 --lost 2>/dev/null || true; } | sed -n 's/^  //p' | xargs)
    [ "$named" = "vm clone vm@tuesday" ] || fail "the command names: $named"
    until_true 30 cli osd remove osd.2 --lost --yes || fail "the lost disk is not removed"
    for image in plain template; do is_intact $image || fail "$image is damaged, but was not named"; done
    for image in $named; do is_unreadable "$image" "0 4k" || fail "$image does not fail: $(cat "$dir/io.out")"; done
    for image in vm clone; do
        write $image "-P 3 0 4k" || fail "$image cannot be rewritten"
        write $image "-z -u 4k 4k" || fail "$image cannot be zeroed"
        reads $image "-P 3 0 4k" || fail "what was rewritten in $image does not read back"
        reads $image "-P 0 4k 4k" || fail "what was zeroed in $image does not read back"
        is_unreadable $image "8k 4k" || fail "a write has hidden the rest of the damage in $image"
    done
    cli snapshot delete vm@tuesday >/dev/null
    until_true 30 jobs_are_over || fail "a damaged image has a job that does not end"
    reads vm "-P 3 0 4k" || fail "the snapshot's deletion has spread the damage"
    exit 0
    ;;
shards)
    kill_node $lost
    rm "$dir/disk$lost"
    for k in $away $lost; do start "$k"; done
    for image in vm vm@tuesday clone; do is_intact $image || fail "$image has lost data"; done
    exit 0
    ;;
esac
until_true 90 jobs_are_over || fail "the jobs do not end: $(cli jobs)"
for image in vm vm@tuesday clone; do is_intact $image || fail "$image has lost data"; done
