#!/bin/bash
# Clients of many images keep several loops of one node busy, and all connections of an image stay together. All data is
# compared, and another node is killed meanwhile. The node has two OSDs on one drive, which share the work and no PG.
# Then many volumes of the node keep several loops busy, and it is stopped under their load.
#
#   tests/process/nbd/many_cores.sh BUILD_DIR [SECONDS]
. "$(dirname "$0")/../lib.sh"
seconds=${2:-20}
need jq fio curl nbdcopy python3

export SKERRY_LOOPS=4 SKERRY_DISK_LOOPS=per-disk
demo_start --size 1G
admin=$(of 0 admin) nbd=$(of 0 nbd)
metric() { # a loop that is late is left out of an answer
    for _ in {1..30}; do
        curl -sf "$(of 0 metrics)" | awk -v name="$1" '$1 == name { print $2; found = 1 } END { exit !found }' && return
        sleep 0.2
    done
}
cpu_ms() { metric "skerry_loop_cpu_seconds_total{loop=\"$1\"}" | awk '{ printf "%d", $1 * 1000 }'; }

cli() { "$skerry" --admin "$(of 2 admin)" "$@"; }
# are_alike WHAT MS MS
are_alike() {
    echo "processor time of $1: $2 ms, $3 ms"
    if [ $(($2 * 4)) -lt "$3" ] || [ $(($3 * 4)) -lt "$2" ] || [ "$2" = 0 ]; then
        fail "one of $1 does nearly all"
    fi
}

"$skerry" --admin "$admin" disk add "$dir/second" --size 1G >/dev/null || fail "disk add"
has_share() { cli meta dump | jq -e 'any(.pg[]; .in_sync | index(4))' && is_placed 2; }
until_true 60 has_share || fail "the second OSD gets no PGs"
cli meta dump | jq -e 'all(.pg[]; .in_sync | length == 3 and (map(select(. == 1 or . == 4)) | length == 1))' >/dev/null ||
    fail "a PG has not exactly one copy on the node with two OSDs"

images=(one two three four)
for image in "${images[@]}"; do
    "$skerry" --admin "$admin" image create "$image" 16M >/dev/null || fail "image create"
done
gateways=(gateway gateway.{1..3}) before=()
for loop in "${gateways[@]}"; do before+=("$(cpu_ms "$loop")"); done
first_osd=$(cpu_ms osd.1) second_osd=$(cpu_ms osd.4)

fios=()
for image in "${images[@]}"; do
    fio --name="$image" --ioengine=nbd --uri="$nbd/$image" --rw=randwrite --bs=4k --iodepth=8 --size=16M --time_based \
        --runtime="$seconds" --verify=crc32c --verify_backlog=128 --verify_fatal=1 --verify_state_save=0 --do_verify=1 \
        --randrepeat=0 >"$dir/$image.out" 2>&1 &
    fios+=($!)
    pids+=($!)
done
writers() { "$skerry" --admin "$admin" -o json client list | jq -e '[.[] | select(.writer) | .image] | unique | length == 4'; }
until_true "$seconds" writers || fail "client list does not show the clients of all loops"
[ "$(metric skerry_nbd_connections)" = 4 ] || fail "$(metric skerry_nbd_connections) connections in the metrics"
[ "$(curl -sf "$(of 0 metrics)" | grep -c '^skerry_nbd_connections ')" = 1 ] || fail "a metric is there twice"
node_kill 1
sleep 2
node_restart 1
for pid in "${fios[@]}"; do
    wait "$pid" || fail "fio ended with $?"
done
for i in 1 2 3; do
    are_alike "gateway and ${gateways[i]}" $(($(cpu_ms gateway) - before[0])) $(($(cpu_ms "${gateways[i]}") - before[i]))
done
are_alike "the OSDs" $(($(cpu_ms osd.1) - first_osd)) $(($(cpu_ms osd.4) - second_osd))

# Four connections write to one image: if they came to two clients, the pen would end some.
head -c 16M /dev/urandom >"$dir/data"
for image in one two; do
    timeout 60 nbdcopy --connections=4 "$dir/data" "$nbd/$image" || fail "nbdcopy to $image"
    timeout 60 nbdcopy --connections=4 "$nbd/$image" "$dir/back" || fail "nbdcopy from $image"
    cmp "$dir/data" "$dir/back" || fail "other data came back from $image"
done
# An image that was made anew may be another loop's. It is one image in `skerry top`.
for _ in 1 2; do
    "$skerry" --admin "$admin" image delete one --now --yes >/dev/null
    "$skerry" --admin "$admin" image create one 16M >/dev/null
    timeout 60 nbdcopy "$dir/data" "$nbd/one" || fail "nbdcopy to an image that was made anew"
done
"$skerry" --admin "$admin" -o json top | jq -e '[.[] | select(.node == "n1").images[].name] | length > 0 and length == (unique | length)' >/dev/null ||
    fail "an image is shown more than once"
grep -q "another client writes" "$dir/demo/n1.log" && fail "connections of one image are on several loops"

# ---- Volumes ----

for i in $(seq 9); do
    cli volume create "v$i" >/dev/null || fail "volume create"
    cli export add "v$i" 127.0.0.1 --squash none --any-port >/dev/null || fail "export add"
done
are_owned() { cli -o json volume list | jq -e 'all(.owner != null)'; }
until_true 30 are_owned || fail "a volume has no owner"
mapfile -t volumes < <(cli -o json volume list | jq -r '.[] | select(.owner == "n1" and .kind == "files").name')
[ ${#volumes[@]} -ge 3 ] || fail "n1 owns only ${#volumes[@]} volumes"
loops=(volumes volumes.1 volumes.2)

before=()
for loop in "${loops[@]}"; do before+=("$(cpu_ms "$loop")"); done
loads=()
for volume in "${volumes[@]}"; do
    python3 "$(dirname "$0")/../common/nfs_load.py" "$volume" 600 "$(of 2 nfs.port)" >"$dir/$volume.out" 2>&1 &
    loads+=($!)
    pids+=($!)
done
has_served() { [ "$(metric "skerry_volume_requests_total{volume=\"$1\"}")" -ge 600 ]; } # fails if two loops tell of it
for volume in "${volumes[@]}"; do
    until_true 120 has_served "$volume" || fail "the metrics show too few requests to $volume"
    cli volume check "$volume" >/dev/null || fail "volume check $volume"
done

# The first loop also receives and answers for all, and may have one volume more.
first=$(($(cpu_ms volumes) - before[0]))
for ((i = 1; i < ${#loops[@]}; i++)); do
    loop=${loops[i]}
    other=$(($(cpu_ms "$loop") - before[i]))
    echo "processor time of volumes and $loop: $first ms, $other ms"
    [ $((other * 10)) -ge $first ] || fail "the loop $loop does nearly nothing"
done

# The node ends while all its loops have requests. The volumes go on elsewhere, and the clients check every answer.
pid=$(node_pid "$(of 0 dir)")
kill -TERM "$pid"
until_true 60 has_no_files "$pid" || fail "n1 does not stop"
grep -q 'msg="stopped"' "$dir/demo/n1.log" || fail "n1 did not stop in order"
kill -TERM "${loads[@]}"
for pid in "${loads[@]}"; do
    wait "$pid" || fail "a client of a volume ended with $?"
done
demo_stop

# A demo that has got more disks comes back.
demo_start
demo_stop
