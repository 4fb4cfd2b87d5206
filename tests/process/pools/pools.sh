#!/bin/bash
# A pool gets more copies and fewer, in another failure domain, and on other classes of disks, while
# clients write; another pool is made and deleted, and its placement groups are split. Then a quota
# is reached over NBD, NFS and S3. In the end the disks show that pools keep to their size of objects, and to racks.
#
#   tests/process/pools/pools.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq fio qemu-img python3

demo_start --nodes 4 --size 1G
ask=("$skerry" --admin "$(of 0 admin)")
cli() { "${ask[@]}" "$@"; }
pool() { cli -o json pool show "$1"; }

cli pool create one --replicas 1 --pgs 16 | grep -q "1 replica" || fail "pool create"
refused 4 "already" "${ask[@]}" pool create one
refused 2 "replicas" "${ask[@]}" pool create none --replicas 9
cli image create busy 128M --pool one >/dev/null
refused 6 "delete it first" "${ask[@]}" pool delete one
fio_start_bursts "$(of 0 nbd)/busy" 30

# has_copies POOL N: each of its groups has so many, in as many places, and serves.
has_copies() {
    cli meta dump | jq -e --arg pool "$(pool "$1" | jq .id)." --argjson n "$2" '[.pg[] | select(.id | startswith($pool))] |
        length > 0 and all(.active and (.in_sync | length == $n))'
}
cli pool set one --replicas 3 | grep -q "min_size rises to 2" || fail "min_size is not to rise"
until_true 60 has_copies one 3 || fail "no three copies"
settled() { pool one | jq -e '.min_size == 2 and .min_size_wanted == 2'; }
until_true 10 settled || fail "min_size does not rise"
# Two hosts are in one rack from their next start on. Each of the others counts as a rack of its own.
for i in 2 3; do printf '[node]\nlocation = rack-1/n%s\n' $((i + 1)) >"$(of $i dir)/node.conf"; done
node_kill 3
sleep 2
node_restart 3
cli pool set one --replicas 2 --yes >/dev/null
until_true 60 has_copies one 2 || fail "no two copies"
cli pool set one --replicas 4 --domain osd >/dev/null
until_true 60 has_copies one 4 || fail "no four copies"
node_kill 2
sleep 1
node_restart 2
until_true 60 is_whole 0 || { cli status; fail "not whole"; }

# Disks of a class, and with tags: data moves there and back while clients write.
on() { # on POOL JQ-ARRAY: every group of the pool is on these OSDs, and on no others
    cli meta dump | jq -e --arg pool "$(pool "$1" | jq .id)." --argjson osds "$2" '[.pg[] | select(.id | startswith($pool))] |
        length > 0 and all(.active and (.in_sync - $osds | length == 0))'
}
cli pool set one --replicas 2 --domain host --yes >/dev/null
refused 1 "of this class" "${ask[@]}" pool set one --class archive
cli osd set osd.1 --class archive --tag old,big | grep -q "archive, with tags big,old" || fail "osd set"
cli osd set osd.2 --class archive >/dev/null
refused 2 "not a valid class" "${ask[@]}" osd set osd.2 --class "a b"
cli pool set one --class archive >/dev/null
until_true 60 on one "[1, 2]" || { cli meta dump; fail "data does not move to disks of its class"; }
cli osd set osd.2 --class fast >/dev/null
unplaced() { cli -o json status | jq -e 'any(.checks[]; .code == "POOL_UNPLACED" and (.message | test("class archive")))'; }
until_true 10 unplaced || fail "health does not say that a pool finds no disks"
cli pool set one --class none >/dev/null
until_true 10 eval '! unplaced' || fail "health still says that a pool finds no disks"
until_true 60 is_whole 0 || { cli status; fail "not whole on all disks"; }
fio_stop
fio_end 2

refused 1 "one for each replica" "${ask[@]}" pool set one --replicas 5
cli image delete busy --yes --now >/dev/null
cli pool delete one >/dev/null || fail "an empty pool is not deleted"
used() { cli -o json osd list | jq '[.[].used_bytes // 0] | add'; }
gone() { [ "$(used)" -lt $((8 << 20)) ]; }
until_true 60 gone || { cli osd list; fail "the room of a deleted pool does not come back"; }
cli pool create next --pgs 16 >/dev/null
cli image create other 32M --pool next >/dev/null
qemu-io -f raw -c "write -P 7 0 32M" -c "read -P 7 0 32M" "$(of 1 nbd)/other" >/dev/null || fail "a new pool does not serve"
counted() {
    cli -o json df | jq -e --argjson n $((32 << 20)) '.disks.used_bytes >= 3 * $n and any(.pools[]; .name == "next" and
        .stored_bytes >= $n and .stored_bytes < 1.1 * $n and .used_bytes == 3 * .stored_bytes)'
}
until_true 10 counted || { cli df; fail "df does not say what is stored"; }

# Its groups are split, one after the other, while clients write: everything is still there.
cli config set pool.groups_max off >/dev/null
refused 5 "pool.groups_max" "${ask[@]}" pool set next --pgs 32
cli config unset pool.groups_max >/dev/null
refused 2 "can only be doubled, to 32" "${ask[@]}" pool set next --pgs 24
cli image create written 128M --pool next >/dev/null
fio_start "$(of 0 nbd)/written" 10
sleep 1
cli pool set next --pgs 32 | grep -q " placement groups, and is growing to 32" || fail "the groups are not to double"
doubled() { pool next | jq -e '.pg_count == 32 and .pgs_whole == 32'; }
until_true 30 doubled || { pool next; fail "the groups do not double"; }
sleep 1 # for writes to the new groups
fio_stop
wait "$fio_pid" || { cat "$dir/fio.out" >&2; fail "fio ended with an error while groups were split"; }
jq -r '.jobs[0] | "16 placement groups split; \(.write.total_ios) writes, \(.read.total_ios) verified reads, \(.error) errors; longest write \(.write.clat_ns.max / 1e6 | floor) ms"' "$dir/fio.json"
qemu-io -f raw -c "read -P 7 0 32M" "$(of 2 nbd)/other" >/dev/null || fail "after the split something is missing"

# Objects of the least and the greatest size, with a copy in each rack.
refused 2 "power of two" "${ask[@]}" pool create odd --object-size 96K
declare -A image_of=()
for size in 4K 1M; do
    cli pool create "racks$size" --domain 1 --object-size $size --pgs 16 >/dev/null || fail "no pool with objects of $size"
    until_true 60 has_copies "racks$size" 3 || fail "no copies in three racks"
    until_true 60 is_placed 0 || fail "copies do not come to where they are to be"
    bytes=$((32 * $(numfmt --from=iec $size)))
    image_of[$size]=$(cli -o json image create "cut$size" $bytes --pool "racks$size" | jq -r .id)
    qemu-io -f raw -c "write -P 8 0 $bytes" -c "write -P 9 3584 $((bytes / 2))" "$(of 0 nbd)/cut$size" >/dev/null ||
        fail "objects of $size are not written"
    qemu-io -f raw -c "read -P 8 0 3584" -c "read -P 9 3584 $((bytes / 2))" \
        -c "read -P 8 $((bytes / 2 + 3584)) $((bytes / 2 - 3584))" "$(of 0 nbd)/cut$size" >/dev/null ||
        fail "objects of $size are not read as they were written"
done
refused 1 "one for each replica" "${ask[@]}" pool set racks1M --replicas 4

cli volume create files >/dev/null
cli export add files 127.0.0.1 --squash none --any-port >/dev/null
here=$(cd "$(dirname "$0")" && pwd)
PYTHONDONTWRITEBYTECODE=1 timeout 200 python3 "$here/quota.py" "$skerry" "$dir/demo" || fail "quotas"
until_true 60 is_whole 0 || { cli status; fail "not whole in the end"; }
demo_stop

# objects IMAGE NODE...: the numbers of its objects on the disks of these nodes, as often as they are there.
objects() {
    local node
    for node in "${@:2}"; do "$skerry" -o json store dump "$dir/demo/$node/disk" --objects; done |
        jq -r --arg image "$1" 'select((.image | tostring) == $image) | .object' | sort -n
}
for size in 4K 1M; do
    for rack in n1 n2 "n3 n4"; do
        # shellcheck disable=SC2086
        [ "$(objects "${image_of[$size]}" $rack)" = "$(seq 0 31)" ] || fail "not one copy of each object of $size on $rack"
    done
done
