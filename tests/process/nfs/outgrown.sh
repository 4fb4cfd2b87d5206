#!/bin/bash
# Volumes outgrow their cache, their owner and their IDs. Health says so, and its advice helps.
# The node sees a made-up memory limit, in a mount namespace.
#
#   tests/process/nfs/outgrown.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need cc jq python3
need_python boto3
unshare -m true 2>/dev/null || skip "no mounts of its own"

cc -shared -fPIC -D_GNU_SOURCE -o "$dir/worn.so" "$(dirname "$0")/worn_volumes.c" -ldl
echo 0::/ >"$dir/groups"
install -D <(echo 300000000) "$dir/cgroup/memory.max"
nfs=$(free_port) s3=$(free_port) http=$(free_port)
"$skerry" init --dir "$dir/n" --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
# shellcheck disable=SC2016
unshare -m sh -c 'mount --bind "$0/cgroup" /sys/fs/cgroup && mount --bind "$0/groups" /proc/$$/cgroup &&
    LD_PRELOAD=$0/worn.so WORN_FLAG=$0/worn exec "$@"' "$dir" "$skerry" node --dir "$dir/n" --admin "$dir/sock" \
    --nbd off --nfs "127.0.0.1:$nfs" --s3 "127.0.0.1:$s3" --http "127.0.0.1:$http" >>"$dir/n.log" 2>&1 &
pids+=($!)
until_true 30 "$skerry" --admin "$dir/sock" disk add "$dir/disk" --size 512M || fail "no disk"
until_true 30 "$skerry" --admin "$dir/sock" volume create home || fail "no volume"
AWS_EC2_METADATA_DISABLED=true timeout 250 python3 -B "$(dirname "$0")/outgrown.py" "$skerry" "$dir" "$nfs" "$s3" "$http" ||
    fail "outgrown volumes"
