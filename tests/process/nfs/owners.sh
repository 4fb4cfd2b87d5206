#!/bin/bash
# `volume move` under NFS and S3 load, what it refuses, and owners that even out after a restart.
#
#   tests/process/nfs/owners.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need curl jq python3
common=$(dirname "$0")/../common

demo_start --size 1G
admin=("$skerry" --admin "$(of 0 admin)" -o json)
cli() { "${admin[@]}" "$@"; }
serves() { curl -s --noproxy '*' "$(of $(($1 - 1)) metrics)" | has "^skerry_volume_serving{.*volume=\"$2\".* 1$"; } # NODE VOLUME
counts_are() { [ "$(cli volume list | jq -c '[("n1", "n2", "n3") as $n | map(select(.owner == $n)) | length]')" = "$1" ]; }

for name in home a b c d; do cli volume create $name >/dev/null; done
cli export add home 127.0.0.1 --squash none --any-port >/dev/null
until_true 20 counts_are "[2,2,2]" || fail "new volumes are not spread"
cli config set volume.balance 1s >/dev/null

export PAUSE_SECONDS=0.02
s3=$(of 1 s3)
python3 -B "$common/nfs_load.py" home 120 "$(of 0 nfs.port)" >"$dir/nfs.out" 2>&1 &
pids+=($!)
python3 -B "$common/s3_load.py" "$(jq -r .s3_key "$dir/demo/demo.json")" "$(jq -r .s3_secret "$dir/demo/demo.json")" moves 120 \
    "${s3##*:}" >"$dir/s3.out" 2>&1 &
pids+=($!)
has_load() { cli volume show home | jq -e '.files > 10' && cli volume show s3 | jq -e '.files > 4'; }
until_true 60 has_load || fail "the load does not start"
for node in 1 2 3 1 2 3 3; do
    for name in home s3; do
        cli volume move $name n$node | jq -e ".owner == \"n$node\"" >/dev/null || fail "$name does not move to n$node"
        serves $node $name || fail "success was reported before n$node served $name"
    done
done
for pid in "${pids[@]: -2}"; do
    kill -TERM "$pid"
    wait "$pid" || fail "a client has noticed a move"
done
grep -aq 'type="change".*action="moveVolume".*target="home".*node=n2' "$dir/demo/n1.log" || fail "the audit log lacks a move"

for name in a b c d; do cli volume move $name n3 >/dev/null; done
sleep 4
counts_are "[0,0,6]" || fail "an operator's moves were undone"
refused 3 volume_not_found "${admin[@]}" volume move none n1
refused 3 node_not_found "${admin[@]}" volume move home none

# A node that hangs is given the volume, since nobody knows yet. It never serves it.
frozen=2
[ "$(cli status | jq -r .raft.leader_name)" != n2 ] || frozen=1
asker=("$skerry" --admin "$(of 2 admin)" -o json)
kill -STOP "$(node_pid "$(of $((frozen - 1)) dir)")"
if "${asker[@]}" volume move home n$frozen >"$dir/frozen.out"; then fail "a move to a node that hangs has succeeded"; fi
kill -CONT "$(node_pid "$(of $((frozen - 1)) dir)")"
jq -e '.error.code | IN("move_undone", "node_not_ready")' "$dir/frozen.out" >/dev/null || fail "a move to a node that hangs: $(cat "$dir/frozen.out")"
until_true 60 is_whole 0 || fail "the cluster does not recover"

# The operator's choice ends with a failover. That may be uneven: it avoids the node that has just hung.
node_stop 2
is_refused() { [ "$(cli volume move home n3 | jq -r .error.code)" = node_not_ready ]; }
until_true 30 is_refused || fail "a move to a node that is down is not refused"
n3_owns_nothing() { cli volume list | jq -e 'all(.owner != "n3")'; }
until_true 30 n3_owns_nothing || fail "the volumes do not fail over"
node_restart 2
until_true 60 counts_are "[2,2,2]" || fail "owners do not even out after a restart"
cli volume check home >/dev/null || fail "the volume is damaged"

cli config set s3.shards 1 >/dev/null
until_true 30 cli volume move s3/1 n3 || fail "a shard does not move"
cli node drain n3 --yes >"$dir/drain.out" 2>&1 &
pids+=($!)
until_true 30 n3_owns_nothing || fail "a drain leaves volumes behind"
is_refused || fail "a move to a drained node is not refused"
sleep 3
n3_owns_nothing >/dev/null || fail "a drained node has received a volume"
demo_stop
echo "longest call during 12 moves: $(jq .longest_ms "$dir/nfs.out") ms over NFS, $(jq .longest_ms "$dir/s3.out") ms over S3"
