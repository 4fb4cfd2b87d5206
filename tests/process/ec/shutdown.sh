#!/bin/bash
# Three nodes are stopped one by one, and the disk of the second is missing at power-on. One image of a 2+1 pool is written
# after the first node has stopped, and a busy guest writes to a second until the end.
# Everything else is served without an operator, in replicated pools too.
#
#   tests/process/ec/shutdown.sh BUILD_DIR returns   the disk comes back: nothing is lost
#   tests/process/ec/shutdown.sh BUILD_DIR drained   the same, but the disk was drained meanwhile, and another could take its place
#   tests/process/ec/shutdown.sh BUILD_DIR merge     the same, after the deletion of the guest's snapshot has waited for that disk
#   tests/process/ec/shutdown.sh BUILD_DIR dead      the operator gives up the objects that only that disk had
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io
ending=$2
victim=1 survivor=2 # the second node to stop, and the last, which is left with a write in flight
objects=(0 1 2) # that the guest writes to

cli() { "$skerry" --admin "$(of "$1" admin)" "${@:2}"; } # NODE WORD...
io() { timeout "${4:-100}" qemu-io -f raw -c "$3" "$(of "$1" nbd)/$2" >/dev/null 2>&1; } # NODE IMAGE COMMAND [SECONDS]
check_of() { cli 0 -o json status | jq -e ".checks[] | select(.code == \"$1\")"; }
lacks_check() { cli 0 -o json status | jq -e "all(.checks[]; .code != \"$1\")"; }
reports_all() { check_of OBJECTS_MISSING | jq -e ".message | test(\"^$((1 + ${#objects[@]})) objects .* in (busy, guest|guest, busy)$\")"; }
# refusal WORD...: the code of a command that must fail.
refusal() { { cli 0 -o json "$@" 2>&1 || true; } | jq -r '.error.code // .code'; }

# Counts up in the first blocks of the guest's objects, until it is stopped. guest.log has the answers.
guest_start() {
    for value in $(seq 2 255); do
        for object in "${objects[@]}"; do echo "write -P $value $((object * 256))k 4k"; done
        echo "sleep 20"
    done >"$dir/guest.in"
    stdbuf -oL qemu-io -f raw "$(of "$1" nbd)/guest" <"$dir/guest.in" >"$dir/guest.log" 2>&1 &
    guest=$!
}
guest_wrote() { grep -c "wrote 4096/4096 bytes at offset $(($1 * 262144))$" "$dir/guest.log" || true; } # OBJECT
guest_is_busy() { [ "$(guest_wrote "${objects[-1]}")" -gt 0 ]; }
# guest_is_intact OBJECT: it has the last acknowledged write or the next one, and the rest of its data.
guest_is_intact() {
    local value=$((1 + $(guest_wrote "$1"))) at=$(($1 * 256))
    { io 0 guest "read -P $value ${at}k 4k" || io 0 guest "read -P $((value + 1)) ${at}k 4k"; } &&
        io 0 guest "read -P 1 $((at + 4))k 252k"
}

is_no_target() { cli 0 meta dump | jq -e "all(.pg[]; .target | index(${dead#osd.}) == null)"; }
drain_the_missing_disk() {
    cli "$victim" disk add "$dir/spare" --size 256M >/dev/null
    cli 0 osd out "$dead" >/dev/null
    until_true 30 is_no_target || fail "placement keeps the drained disk"
}

has_no_merge() { cli 0 -o json jobs | jq -e 'all(.[]; .kind != "merge")'; }
merge_waits() { cli 0 -o json jobs | jq -e --arg osd "$dead" 'any(.[]; .kind == "merge" and .state == "held_up" and (.held_up_by | contains($osd)))'; }

demo_start --size 256M
for pool in quiet busy; do cli 0 pool create $pool --ec 2+1 --pgs 3 >/dev/null; done
for image in default quiet busy; do
    cli 0 image create $image 4M --pool $image >/dev/null
    io 0 $image "write -P 1 0 4M"
done
for image in neighbour guest; do
    cli 0 image create $image 4M --pool busy >/dev/null
    io 0 $image "write -P 1 0 4M"
done
[ "$ending" != merge ] || cli 0 snapshot create guest@old >/dev/null
until_true 60 is_whole 0 || fail "the pools are not whole"
dead=$(cli 0 -o json osd list | jq -r '.[] | select(.node == "n2") | .name')

node_stop 0
io 1 busy "write -P 2 0 4k" || fail "writes do not go on without a node"
io 1 quiet "read -P 1 0 4M"
guest_start "$survivor"
until_true 30 guest_is_busy || fail "the guest does not write"
node_stop "$victim"
node_stop "$survivor"
kill "$guest" 2>/dev/null || true
wait "$guest" || true
disk=$(disk_of "$victim")
mv "$disk" "$dir/away"
for node in 0 1 2; do node_restart $node; done

for image in default quiet; do
    until_true 40 io 0 $image "read -P 1 0 4M" 40 || fail "pool $image, which nobody wrote to, is not served"
done
io 0 quiet "write -P 3 0 1M" || fail "the pool takes no writes"
until_true 90 check_of OBJECTS_MISSING || fail "the missed object is not reported"
io 0 neighbour "read -P 1 0 4M" || fail "another image of the pool is not served"
io 0 busy "read -P 1 1M 3M" || fail "the image's other objects are not served"
for offset in $(seq 1024 256 3840); do
    io 0 busy "write -P 1 ${offset}k 32k" || fail "the image's other objects take no writes"
done
io 0 guest "read -P 1 768k 3328k" || fail "the guest's other objects are not served"
until_true 30 reports_all || fail "the report does not name those objects alone"
lacks_check PG_IN_DOUBT >/dev/null || fail "a write in flight leaves its PG in doubt"
status=0
io 0 busy "read 0 256k" 3 || status=$?
[ $status = 124 ] || fail "a read of the missed object does not wait: $status"
for change in "write -P 2 32k 32k" "write -z -u 64k 32k"; do # whole rows, which need no old data
    status=0
    io 0 busy "$change" 3 || status=$?
    [ $status = 124 ] || fail "a change to a part of the missed object does not wait: $change: $status"
done
[ "$(refusal osd remove "$dead" --lost)" = needs_yes ] || fail "the disk is removed without a warning"
[ "$(refusal pool accept-loss busy)" = needs_yes ] || fail "the loss is accepted without a warning"
[ "$(refusal pool accept-loss quiet)" = not_possible ] || fail "a pool that has lost nothing has a loss to accept"

[ "$ending" != drained ] || drain_the_missing_disk
if [ "$ending" = merge ]; then
    cli 0 snapshot delete guest@old >/dev/null
    until_true 60 merge_waits || fail "the merge does not wait for the missing disk"
fi

if [ "$ending" != dead ]; then
    node_stop "$victim"
    mv "$dir/away" "$disk"
    node_restart "$victim"
    until_true 60 lacks_check OBJECTS_MISSING || fail "the object is not repaired"
    until_true 60 is_whole 0 || fail "the pools do not become whole"
    [ "$ending" != drained ] || until_true 60 is_placed 0 || fail "the drain does not go on"
    until_true 60 has_no_merge || fail "the merge does not end"
    until_true 60 lacks_check JOB_STALLED || fail "a job stays stalled"
    node_kill "$survivor" # so the repaired shard is needed
    io 0 busy "read -P 2 0 4k" || fail "the write is lost"
    for rest in "4k 28k" "96k 928k"; do # the changes in between got no answer
        io 0 busy "read -P 1 $rest" || fail "the rest of its object is lost"
    done
    io 0 quiet "read -P 3 0 1M" || fail "the disk that returned has not caught up"
    for object in "${objects[@]}"; do guest_is_intact "$object" || fail "object $object of the guest has lost a write"; done
    node_restart "$survivor"
else
    cli 0 -o json pool accept-loss busy --yes | jq -e '.objects == 4 and (.affected | split(", ") | sort) == ["busy", "guest"]' >/dev/null ||
        fail "accept-loss does not name what it gives up"
    until_true 30 lacks_check OBJECTS_MISSING || fail "the report stays"
    status=0
    io 0 busy "read 0 256k" || status=$?
    [ $status = 1 ] || fail "a read of the object that was given up does not fail: $status"
    grep -q 'an object is missing" image=busy file=0 offset=0 ' "$dir/demo/n1.log" || fail "the log does not name the object"
    cli 0 osd remove "$dead" --lost >/dev/null || fail "the dead disk cannot be removed"
    io 0 busy "write -P 4 0 1M" || fail "the object cannot be overwritten"
    io 0 guest "write -P 4 0 768k" || fail "the guest's objects cannot be overwritten"
    cli "$victim" disk add "$dir/new" --size 256M >/dev/null
    until_true 90 is_whole 0 || fail "the pools are not rebuilt on a new disk"
    io 0 busy "read -P 4 0 1M" || fail "the object does not read as it was overwritten"
fi
demo_stop
echo "a shard that left counts for all that it has not missed"
