#!/bin/bash
# An export or a copy of an image that is being written to is of one point in time, or it fails.
#
#   tests/process/images/live_export.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io setpriv
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"

demo_start --size 512M
cd "$dir"
node=("$skerry" --dir "$(of 0 dir)")
cli() { "${node[@]}" "$@" >/dev/null || fail "skerry $*"; }
says() { "${node[@]}" -o json "${@:2}" | jq -e "$1" >/dev/null; }
io() { qemu-io -f raw -c "$2" "$(of 0 nbd)/$1" >/dev/null || fail "$1: $2"; }
join() { "${node[@]}" token create --client "${@:2}" | "$skerry" join - --dir "$dir/$1" --name "$1" >/dev/null; }
fill() { io "$1" "write -P $2 0 24M"; }
stores() { says ".used_bytes == $(($2 << 20))" image show "$1"; }

# stall DIR ARGUMENT...: starts an export, which has begun to read but waits for its pipe.
stall() {
    rm -f pipe && mkfifo pipe
    "$skerry" -o json --dir "$1" image export "$2" pipe "${@:3}" >export.out 2>&1 &
    exporter=$!
    pids+=("$exporter")
    exec 8<pipe
    head -c 4096 <&8 >result
}
resume() {
    cat <&8 >>result
    exec 8<&-
    wait "$exporter"
}
is_refused() { ! resume && jq -e '.error.code == "changed"' export.out >/dev/null; }

cli config set session.timeout 5s
join host
join reader --read-only
head -c 24M /dev/zero | tr '\0' '\1' >ones
cli image import ones vm

echo "later writes are not exported, on a node or a client host"
for where in "$(of 0 dir)" "$dir/host"; do
    stall "$where" vm
    io vm "write -P 2 23M 1M"
    says 'length == 0' snapshot list vm || fail "the temporary snapshot is listed"
    resume || fail "the export fails: $(cat export.out)"
    cmp result ones || fail "the export has a later write"
    io vm "write -P 1 23M 1M"
done

echo "a diff up to the head survives a rollback and a resize, and creates no snapshot"
cli image create rolled 24M
cli snapshot create rolled@empty
"${node[@]}" image export rolled@empty - --diff | cli image import --diff - replica
fill rolled 1
stall "$(of 0 dir)" rolled --since empty
cli snapshot rollback rolled@empty --yes
cli image resize rolled 1M --shrink
resume || fail "the diff fails: $(cat export.out)"
cli image import --diff result replica
"${node[@]}" image export replica - 2>/dev/null | cmp - ones || fail "the diff is not of its start"
says 'length == 1' snapshot list replica || fail "the temporary snapshot was imported"

echo "a slow or stalled reader does not make the temporary snapshot expire"
cli image create sparse 88M
io sparse "write -P 1 64M 24M"
# outlast SECONDS BYTES: reads BYTES every millisecond for that long, and then the rest.
outlast() {
    /usr/bin/python3 -c "
import os, shutil, sys, time
os.write(1, os.read(0, 4096))
end = time.monotonic() + $1
while time.monotonic() < end:
    os.write(1, os.read(0, $2))
    time.sleep(0.001)
shutil.copyfileobj(sys.stdin.buffer, sys.stdout.buffer)"
}
# As under sudo, the command cannot reopen its pipe.
with_foreign_pipe() {
    chmod 0 /proc/self/fd/1
    if [ "$EUID" = 0 ]; then setpriv --inh-caps=-dac_override --bounding-set=-dac_override "$@"; else "$@"; fi
}
"${node[@]}" image export sparse - 2>slow.out | outlast 8 4096 | cmp -i 64M:0 - ones &
slow=$!
pids+=("$slow")
with_foreign_pipe "${node[@]}" image export vm - 2>stalled.out | outlast 8 0 | cmp - ones ||
    fail "an export to a stalled pipe of another user: $(cat stalled.out)"
wait "$slow" || fail "an export of a large hole to a slow pipe: $(cat slow.out)"

echo "an export that was suspended for too long names the setting"
stall "$(of 0 dir)" vm
kill -STOP "$exporter"
fill vm 2
until_true 60 says 'length == 0' client list vm || fail "a suspended export does not expire"
kill -CONT "$exporter"
resume && fail "an export succeeds without its snapshot"
has session.timeout <export.out || fail "an expired export says $(cat export.out)"
until_true 60 stores vm 24 || fail "the snapshot of an expired export stays"

echo "a killed export leaves no snapshot, and a running one prevents no deletion"
stall "$(of 0 dir)" vm
fill vm 3
until_true 30 stores vm 48 || fail "no snapshot keeps the old data"
kill -KILL "$exporter"
resume && fail "a killed export succeeds"
until_true 60 stores vm 24 || fail "the snapshot of a killed export stays"
cli image import ones doomed
stall "$(of 0 dir)" doomed
cli image delete doomed --yes --now
resume && fail "half of a deleted image is exported"

echo "a read-only host fails if a writer comes and goes, with a write lease or without"
cli image import ones shared
cli image set shared --writers many
for image in vm shared; do
    "$skerry" --dir reader image export "$image" - 2>/dev/null | cmp - <("${node[@]}" image export "$image" - 2>/dev/null) ||
        fail "a read-only host cannot export $image"
    stall "$dir/reader" "$image"
    kill -STOP "$exporter"
    io "$image" "write -P 4 0 24M"
    kill -CONT "$exporter"
    is_refused || fail "a torn export of $image: $(cat export.out)"
done

echo "a copy is of one point in time"
# The guest numbers the first block and then the last one.
/usr/bin/python3 -m nbd -u "$(of 1 nbd)/vm" -c "
import itertools
for n in itertools.count():
    for offset in (0, (24 << 20) - 4096):
        h.pwrite(n.to_bytes(8, 'little') * 512, offset)
    open('writing', 'w').close()" &
guest=$!
pids+=("$guest")
until_true 20 test -e writing || fail "the guest does not write"
refused 6 '"changed"' "$skerry" -o json --dir reader image export vm refused.img
[ ! -e refused.img ] || fail "a refused export leaves a file"
cli snapshot create vm@kept
cli image copy vm plain
cli image copy vm full --snapshots
kill "$guest"
number_at() { od -An -tu8 -N8 -j "$2" "$1"; }
for copy in plain full; do
    cli image export "$copy" "$copy.img"
    lead=$(($(number_at "$copy.img" 0) - $(number_at "$copy.img" $(((24 << 20) - 4096)))))
    ((lead == 0 || lead == 1)) || fail "the blocks of $copy are $lead writes apart"
done
says 'map(.snapshot) == ["kept"]' snapshot list full || fail "the copy has other snapshots"
demo_stop
