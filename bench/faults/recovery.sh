#!/bin/bash
# How long does an OSD that was away take to come back, by how much changed meanwhile? A cluster of
# as many nodes as COPIES, so that each disk has every object; an image of OBJECTS objects of one block
# of 4 KiB each; then for each count of CHANGED a node is killed and stays away for a minute, in which so
# many objects all over the image are overwritten; it comes back, and the time is taken until every
# placement group is whole. The node's start is reported separately.
#
#   bench/faults/recovery.sh BUILD_DIR [COPIES [OBJECTS [CHANGED...]]]        (3; 1000000; 1000 10000 100000)
#
# Two copies are in a pool that serves with one. Disks are sparse files in TMPDIR, of 4.3 GB each for a
# million objects.
#
# The last line is JSON.
. "$(dirname "$0")/../../tests/process/lib.sh"
copies=${2:-3} objects=${3:-1000000}
shift 3 || shift $#
last=$((copies - 1)) pool=default
changed=${*:-1000 10000 100000}
stall=$build/bench/bench_client_stall
need curl jq
[ -x "$stall" ] || skip "no bench/bench_client_stall"

# Room for the log of objects of one block (docs/limits.md): about 200 bytes each, at two fifths.
demo_start --nodes "$copies" --size "$((objects * 128 / 1024 / 1024 + 8))G"
admin=$(of 0 admin)
if [ "$copies" = 2 ]; then
    pool=brave
    "$stall" --make-pool 2 --image $pool --dir "$(of 0 dir)" || fail "no pool"
fi
"$skerry" --admin "$admin" image create vol --pool $pool "$((objects * 128 / 1024 + 128))M" >/dev/null
# A pool that serves with as many copies as there are has other waits: for a lease of before a restart.
pool_is_whole() {
    "$skerry" --admin "$admin" -o json pool show $pool | jq -e '.pgs_whole == .pg_count'
}
whole_everywhere() {
    local i
    for i in $(seq 0 $last); do is_whole $i || return 1; done
}
all_up() { "$skerry" --admin "$(of 0 admin)" -o json status | jq -e '.osds.up == .osds.total'; }
bench() { "$stall" "$@" --dir "$(of 0 dir)" --image vol --journal "$dir/journal" --depth 64 --blocks "$objects" --stride 131072 --drain 600; }

begin=$(date +%s.%N)
bench --fill --seconds 3600 >"$dir/fill.out" || { cat "$dir/fill.out" >&2; fail "filling"; }
fill=$(jq -n "$(date +%s.%N) - $begin")
echo "filled with $objects objects in $fill s"
line=""
for count in $changed; do
    until_true 120 whole_everywhere || fail "not whole before"
    sleep 11 # no epochs lately
    node_kill $last
    begin=$(date +%s.%N)
    bench --fill --first "$count" --seconds 3600 >"$dir/change.out" || { cat "$dir/change.out" >&2; fail "changing"; }
    sleep "$(jq -n "[0, 60 - ($(date +%s.%N) - $begin)] | max")"
    away=$(jq -n "$(date +%s.%N) - $begin")
    begin=$(date +%s.%N)
    node_restart $last
    until_true 300 all_up || fail "its OSD does not come up"
    up=$(jq -n "$(date +%s.%N) - $begin")
    until_true 900 pool_is_whole || fail "not whole"
    took=$(jq -n "$(date +%s.%N) - $begin")
    there=$(curl -sS "$(of $last metrics)" | awk '/^skerry_osd_objects[{ ]/ { print $2 }')
    [ "$there" -ge "$objects" ] || fail "its disk has $there objects, not $objects"
    echo "$count of $there objects changed while it was away for $away s: up $up s after its start, whole $took s after it"
    line="$line${line:+, }$(jq -nc "{changed: $count, away_s: $away, start_s: $up, recovery_s: ($took - $up), objects: $there}")"
done
demo_stop
echo "{\"bench\": \"recovery\", \"copies\": $copies, \"objects\": $objects, \"fill_s\": $fill, \"rounds\": [$line]}"
