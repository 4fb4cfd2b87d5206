#!/bin/bash
# A cluster lives under verified load: it grows from one node to three, with three copies instead of one, and to five;
# a disk is replaced, a node is lost and comes back under its name, placement groups are split; it shrinks to three nodes,
# and each of them is restarted in turn, as docs/how-to/restart-or-replace-a-node.md says. No client sees an error.
#
#   tests/process/cluster/grow.sh BUILD_DIR [--all] [--data MIB] [--pgs N] [--rate N] [--quiet SECONDS] [--strict]
#
# It tells how long clients' operations take meanwhile. Without --all, no disk is replaced, no node lost, no group split.
# --data: what there is to copy besides what the load writes; --pgs: placement groups; --rate: writes a second; --quiet:
# so long nothing moves before each part, to compare with. With --strict, it is a failure if the 99th percentile of the
# parts in which data moves is more than twice that of the quiet times. That says something only where nothing else runs:
#
#   tests/process/cluster/grow.sh build --all --data 1024 --pgs 64 --rate 500 --quiet 10 --strict
. "$(dirname "$0")/../lib.sh"
shift
data=64 pgs=16 rate=200 quiet=0 all=0 strict=0
while [ $# -gt 0 ]; do
    case $1 in
    --data) data=$2 && shift ;;
    --pgs) pgs=$2 && shift ;;
    --rate) rate=$2 && shift ;;
    --quiet) quiet=$2 && shift ;;
    --all) all=1 ;;
    --strict) strict=1 ;;
    *) fail "unknown: $1" ;;
    esac
    shift
done
need jq fio qemu-storage-daemon qemu-img qemu-io

nbd=$(free_port)
ask=("$skerry" --admin "$dir/n1/admin.sock")
cli() { "${ask[@]}" "$@"; }
declare -A pid_of=()

# ---- Nodes ----

start() { # NAME
    local port=off
    [ "$1" != n1 ] || port=127.0.0.1:$nbd
    "$skerry" node --dir "$dir/$1" --admin "$dir/$1/admin.sock" --nbd "$port" --nfs off --s3 off --http off \
        >>"$dir/$1.log" 2>&1 &
    pid_of[$1]=$!
    pids+=($!)
    until_true 20 "$skerry" --admin "$dir/$1/admin.sock" status || fail "$1 does not start"
}
join() { # NAME
    "$skerry" token show --dir "$dir/n1" |
        "$skerry" join - --dir "$dir/$1" --name "$1" --listen "127.0.0.1:$(free_port)" >/dev/null || fail "join of $1"
    start "$1"
    "$skerry" --admin "$dir/$1/admin.sock" disk add "$dir/$1/disk" --size "${size}M" >/dev/null || fail "disk of $1"
}
osd_of() { cli -o json osd list | jq -r --arg node "$1" '.[] | select(.node == $node) | .name'; }
# is_settled NODES: each of that many disks has its share, all copies are where they are to be, and health is ok.
is_settled() {
    cli -o json status | jq -e --argjson n "$1" '.health == "ok" and .osds.up == $n and .osds.total == $n and
        .pgs.whole == .pgs.total' && cli meta dump | jq -e --argjson n "$1" '(.pg | map(.in_sync[]) | group_by(.)) as $disks |
        all(.pg[]; (.in_sync | sort) == (.target | sort)) and ($disks | length == $n) and
        ($disks | map(length) | max < 1.2 * min)'
}
votes() { cli -o json status | jq -e --argjson n "$1" '.raft.voters == $n and .raft.voters_up == $n'; }

# ---- Parts ----

parts=$dir/parts
now() { date +%s%3N; }
# part NAME NODES COMMAND...: with a quiet time before it, and until the cluster has settled.
part() {
    local name=$1 nodes=$2 begin
    shift 2
    begin=$(now)
    sleep "$quiet"
    [ "$quiet" = 0 ] || echo "quiet $begin $(now)" >>"$parts"
    begin=$(now)
    "$@"
    until is_settled "$nodes" >/dev/null; do
        [ $(($(now) - begin)) -lt 1200000 ] || { cli status; fail "$name: it does not settle"; }
        sleep 0.5
    done
    echo "$name $begin $(now)" >>"$parts"
    kill -0 "$fio_pid" 2>/dev/null || { cat "$dir/fio.out" >&2; fail "$name: the load ended"; }
}

three_copies() {
    join n2
    join n3
    cli pool set vm --replicas 3 >/dev/null || fail "no three copies"
}
to_five() {
    join n4
    join n5
}
replace_disk() {
    timeout 600 "$skerry" --admin "$dir/n2/admin.sock" osd replace "$(osd_of n2)" "$dir/n2/disk2" --size "${size}M" >/dev/null ||
        fail "a disk is not replaced"
}
rebuild() {
    kill -KILL "${pid_of[n3]}"
    wait "${pid_of[n3]}" 2>/dev/null || true
    rm -r "$dir/n3"
    until_true 20 sh -c "'$skerry' --admin '$dir/n1/admin.sock' status | grep -q OSD_DOWN" || fail "nobody notices a dead node"
    cli node remove n3 --lost >/dev/null || fail "a lost node is not removed"
    join n3
}
split_groups() {
    cli pool set vm --pgs $((2 * pgs)) >/dev/null || fail "the groups are not to double"
    until_true 600 are_split || fail "the groups do not double"
}
are_split() { cli -o json pool show vm | jq -e --argjson n $((2 * pgs)) '.pg_count == $n and .pgs_whole == $n'; }
to_three() {
    local node
    for node in n4 n5; do
        timeout 600 "${ask[@]}" node drain $node >/dev/null || fail "$node is not drained"
        cli node remove $node >/dev/null || fail "$node is not removed"
    done
}
restart_each() {
    local node rc
    for node in n1 n2 n3; do
        until_true 100 "${ask[@]}" osd ok-to-stop $node || fail "$node may never stop"
        kill -TERM "${pid_of[$node]}"
        rc=0
        wait "${pid_of[$node]}" || rc=$?
        [ $rc = 0 ] || fail "$node ends with $rc"
        [ "$(sed -n 's/.*msg="this node \(leads now\|no longer leads\)".*/\1/p; s/.*msg="stopped".*/end/p' "$dir/$node.log" |
            tail -n 2 | head -n 1)" != "leads now" ] || fail "$node leads until its end"
        start $node
    done
}

# ---- The load ----

size=$((4 * data + 1024))
"$skerry" init --dir "$dir/n1" --name n1 --listen "127.0.0.1:$(free_port)" --replicas 1 >/dev/null
start n1
"${ask[@]}" disk add "$dir/n1/disk" --size "${size}M" >/dev/null
until_true 10 is_settled 1 || fail "one node is not well"
cli pool delete default >/dev/null
cli pool create vm --replicas 1 --pgs "$pgs" >/dev/null
cli image create busy 64M --pool vm >/dev/null
cli image create bulk "${data}M" --pool vm >/dev/null
qemu-io -f raw -c "write -P 7 0 ${data}M" "nbd://127.0.0.1:$nbd/bulk" >/dev/null

# QEMU's block layer connects again when the node that it asks is restarted.
qemu-storage-daemon \
    --blockdev "driver=nbd,node-name=busy,server.type=inet,server.host=127.0.0.1,server.port=$nbd,export=busy,reconnect-delay=60" \
    --nbd-server "addr.type=unix,addr.path=$dir/qsd.sock" \
    --export type=nbd,id=busy,node-name=busy,name=busy,writable=on >"$dir/qsd.out" 2>&1 &
qsd_pid=$!
pids+=("$qsd_pid")
until_true 20 qemu-img info "nbd+unix:///busy?socket=$dir/qsd.sock" || fail "qemu-storage-daemon does not listen"
fio --name=verify --ioengine=nbd --uri="nbd+unix:///busy?socket=$dir/qsd.sock" --rw=randwrite --bs=4k --iodepth=4 \
    --size=64M --time_based --runtime=3600 --rate_iops="$rate" --verify=crc32c --verify_backlog=32 --verify_fatal=1 \
    --verify_state_save=0 --randrepeat=0 --write_lat_log="$dir/lat" --log_unix_epoch=1 --output-format=json \
    --output="$dir/fio.json" >"$dir/fio.out" 2>&1 &
fio_pid=$!
pids+=("$fio_pid")

part "three copies" 3 three_copies
until_true 30 votes 3 || fail "not three voters"
part "five nodes" 5 to_five
until_true 30 votes 5 || fail "not five voters"
if [ $all = 1 ]; then
    part "a disk replaced" 5 replace_disk
    part "a node rebuilt" 5 rebuild
    part "groups split" 5 split_groups
fi
part "three nodes" 3 to_three
until_true 30 votes 3 || fail "not three voters again"
part "restarts" 3 restart_each

# ---- What it saw ----

kill -INT "$fio_pid" # it ends in order; what it says before its JSON is for people
wait "$fio_pid" || true
kill "$qsd_pid" # before its node ends, for which it would wait
wait "$qsd_pid" || true
sed -n '/^{/,$p' "$dir/fio.json" >"$dir/load.json"
jq -e '.jobs[0] | .error == 0 and .read.total_ios > 1000 and .write.total_ios > 1000' "$dir/load.json" >/dev/null ||
    { cat "$dir/fio.out" "$dir/load.json" >&2; fail "the load met an error, or read nothing back"; }
qemu-io -r -f raw -c "read -P 7 0 ${data}M" "nbd://127.0.0.1:$nbd/bulk" | grep -q "read $((data << 20))/" ||
    fail "what lay there all the while is not the same"
python3 - "$parts" "$dir/lat_lat.1.log" "$strict" <<'END' || fail "not as it must be"
import sys

parts = [line.rsplit(None, 2) for line in open(sys.argv[1])]
operations = []  # when it began and how long it took, in ms
for line in open(sys.argv[2]):
    end, took, _ = line.split(",", 2)
    operations.append((int(end) - int(took) / 1e6, int(took) / 1e6))


def p99(times):
    return sorted(times)[len(times) * 99 // 100] if times else 0


print("part                   s    p50 ms    p99 ms    max ms")
quiet, moving, restarts = [], [], 0
for name, begin, end in parts:
    begin, end = int(begin), int(end)
    times = sorted(took for began, took in operations if begin <= began < end)
    (quiet if name == "quiet" else moving if name not in ("groups split", "restarts") else []).extend(times)
    if name == "restarts":
        restarts = (end - begin) / 1000
    if times:
        print(f"{name:16} {(end - begin) / 1000:7.1f} {times[len(times) // 2]:9.2f} {p99(times):9.2f} {times[-1]:9.1f}")
print(f"{len(operations)} operations, no error; p99 {p99(quiet):.2f} ms when all is quiet, {p99(moving):.2f} ms while data moves")
if restarts >= 300:
    sys.exit("three nodes are not restarted within 5 minutes")
if sys.argv[3] == "1" and p99(moving) > 2 * p99(quiet):
    sys.exit("clients feel that data moves")
END
