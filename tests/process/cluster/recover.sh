#!/bin/bash
# Two of three nodes are lost for good, and with them the majority: the third one is made the only voter, new hosts join
# under the old names, and all data is there.
#
#   tests/process/cluster/recover.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-img

demo_start --size 1G
ask=("$skerry" --admin "$(of 0 admin)")
"${ask[@]}" image create kept 64M >/dev/null
head -c 64M /dev/urandom >"$dir/data"
qemu-img convert -n -f raw -O raw "$dir/data" "$(of 0 nbd)/kept"
"${ask[@]}" pool create single --replicas 1 >/dev/null
"${ask[@]}" image create spread 8M --pool single >/dev/null
head -c 8M "$dir/data" >"$dir/start"
qemu-img convert -n -f raw -O raw "$dir/start" "$(of 0 nbd)/spread"
node_kill 2
cp -a "$(of 2 dir)" "$dir/older"
node_restart 2
"${ask[@]}" snapshot create spread@then >/dev/null
cp "$dir/start" "$dir/then"
tail -c 1M "$dir/data" | dd of="$dir/start" bs=64k seek=33 conv=notrunc status=none
dd if=/dev/zero of="$dir/start" bs=64k seek=60 count=16 conv=notrunc status=none # these only hide what was there
qemu-img convert -n -f raw -O raw "$dir/start" "$(of 0 nbd)/spread"
home=$(of 0 dir)
refused 4 "node" "$skerry" recover --dir "$home"
node_kill 1
node_kill 2
sleep 3
refused 7 "this node sees no leader" "${ask[@]}" image create more 64M
node_kill 0

# ---- From the disks alone ----

refused 2 "is missing" "$skerry" store export kept "$home/disk" --dir "$home"
refused 3 "the images are kept" "$skerry" store export none "$home/disk" --dir "$home" --output "$dir/none"
to_copy=("$skerry" store export kept "$home/disk" --dir "$home" --output "$dir/copy")
refused 1 "cannot write $dir/copy" bash -c 'ulimit -f 32768 && exec "$@"' - "${to_copy[@]}"
! compgen -G "$dir/copy*" || fail "an export that failed has left a file"
"$skerry" store export kept "$(of 2 dir)/disk" "$(of 1 dir)/disk" --dir "$home" --output "$dir/copy" >"$dir/export.out" ||
    fail "store export"
cmp "$dir/data" "$dir/copy" || fail "other data from the disks"
refused 4 "copy already exists" "${to_copy[@]}"
disks=("$home/disk" "$(of 1 dir)/disk" "$(of 2 dir)/disk")
refused 8 "or missing" "$skerry" store export spread "${disks[0]}" --dir "$home" --output "$dir/part"
"$skerry" store export spread "${disks[@]}" --dir "$home" --output "$dir/whole" >"$dir/export.out" ||
    fail "store export of single copies"
cmp "$dir/start" "$dir/whole" || fail "other data from all disks"
"$skerry" store export spread@then "${disks[@]}" --dir "$home" --output "$dir/was" >"$dir/export.out" ||
    fail "store export of a snapshot"
cmp "$dir/then" "$dir/was" || fail "other data of a snapshot"
refused 8 "older than the disks" "$skerry" store export spread "${disks[@]}" --dir "$dir/older" --output "$dir/stale"

# More blocks of a log are lost than its parity covers: what the disk says counts for nothing beside another one.
cp --sparse=always "$(of 1 dir)/disk" "$dir/damaged"
middle=$("$skerry" -o json store check "$dir/damaged" | jq '.log | 1 + ((.tail + .end) / 2 | floor) % .blocks')
dd if=/dev/urandom of="$dir/damaged" bs=4k seek="$middle" count=17 conv=notrunc status=none
refused 8 "damaged is damaged" "$skerry" store export kept "$dir/damaged" --dir "$home" --output "$dir/holes"
"$skerry" store export kept "$dir/damaged" "$home/disk" --dir "$home" --output "$dir/mended" >"$dir/export.out" ||
    fail "store export of a damaged disk and a sound one"
cmp "$dir/data" "$dir/mended" || fail "other data from a damaged disk and a sound one"

# ---- One node goes on ----

refused 6 "only voter" "$skerry" recover --dir "$home"
look() { { "$skerry" recover --dir "$home" 2>/dev/null || true; } | grep -q "$1"; }
look "numbers\( [123]\)\{3\}\." || fail "it does not name the voters"

# A recovery that fails half way. Two entries come before the node is the only voter: its election, and what skips numbers.
# recovers_within PAGES: on a copy, which cannot be written behind these.
recovers_within() {
    local rc=0
    rm -rf "$dir/cut" && mkdir "$dir/cut" && cp -a "$home/raft" "$home/identity" "$dir/cut"
    (trap '' XFSZ && ulimit -f $(($1 * 4)) && exec "$skerry" recover --dir "$dir/cut" --yes) >"$dir/cut.out" 2>&1 || rc=$?
    [ $rc -le 1 ] || fail "a recovery that cannot write ends with $rc"
    return $rc
}
cut_has() { { "$skerry" recover --dir "$dir/cut" 2>/dev/null || true; } | sed -n "s/.*$1 \([0-9 ]*\)\.$/\1/p"; }
low=0 high=4096
while [ $((high - low)) -gt 1 ]; do
    if recovers_within $(((low + high) / 2)); then high=$(((low + high) / 2)); else low=$(((low + high) / 2)); fi
done
recovers_within $high || fail "no recovery at all: $(cat "$dir/cut.out")"
while [[ $(cut_has numbers) != *" "* ]]; do
    recovers_within $((low--)) && fail "a recovery that cannot write succeeds"
    grep -q 'never start this node' "$dir/cut.out" || fail "nobody warns of a node that may lead alone: $(cat "$dir/cut.out")"
done
look "change $(($(cut_has change) - 2))\." || fail "an only voter may have skipped no numbers"
refused 6 "skerry recover was interrupted in " "$skerry" node --dir "$dir/cut" --admin "$dir/cut.sock"

"$skerry" recover --dir "$home" --yes >"$dir/recover.out" || fail "recover"
look "numbers 1\." || fail "the others are still voters"
node_restart 0
leads() { "${ask[@]}" -o json status | jq -e '.raft.leader == 1 and .raft.voters == 1'; }
until_true 30 leads || { "${ask[@]}" status; fail "it does not lead alone"; }
for node in n2 n3; do "${ask[@]}" node remove $node --lost --yes >/dev/null || fail "the lost $node is not removed"; done

for node in n2 n3; do
    "$skerry" token show --dir "$home" |
        "$skerry" join - --dir "$dir/$node" --name $node --listen "127.0.0.1:$(free_port)" >/dev/null || fail "join"
    "$skerry" node --dir "$dir/$node" --admin "$dir/$node/admin.sock" --nbd off --nfs off --s3 off --http off >"$dir/$node.log" 2>&1 &
    pids+=($!)
    until_true 20 "$skerry" --admin "$dir/$node/admin.sock" status || fail "$node does not start"
    "$skerry" --admin "$dir/$node/admin.sock" disk add "$dir/$node/disk" --size 1G >/dev/null || fail "disk add"
done
until_true 60 is_whole 0 || { "${ask[@]}" status; fail "not whole with new hosts"; }
qemu-img compare -q -f raw -F raw "$dir/data" "$(of 0 nbd)/kept" || fail "other data after the recovery"
is_ok() { "${ask[@]}" status | has "^health  *ok"; }
until_true 10 is_ok || { "${ask[@]}" status; fail "health is not ok"; }
demo_stop
