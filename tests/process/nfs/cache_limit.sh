#!/bin/bash
# The volume cache follows a container's memory limit. The node sees made-up control groups, in a mount namespace.
#
#   tests/process/nfs/cache_limit.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need curl
unshare -m true 2>/dev/null || skip "no mounts of its own"

cli() { "$skerry" --admin "$dir/sock" "$@"; }
http=127.0.0.1:$(free_port)
# start GROUPS FILE=LIMIT...
start() {
    local limit
    printf '%b\n' "$1" >"$dir/groups"
    rm -rf "$dir/cgroup"
    for limit in "${@:2}"; do install -D <(echo "${limit#*=}") "$dir/cgroup/${limit%=*}"; done
    # shellcheck disable=SC2016
    unshare -m sh -c 'mount --bind "$0/cgroup" /sys/fs/cgroup && mount --bind "$0/groups" /proc/$$/cgroup && exec "$@"' "$dir" \
        "$skerry" node --dir "$dir/n" --admin "$dir/sock" --nfs off --nbd off --s3 off --http "$http" >>"$dir/n.log" 2>&1 &
    pids+=($!)
}
cache_is() { cli volume show home && curl -s --noproxy '*' "$http/metrics" | has "^skerry_volume_cache_max_bytes.* $1$"; }
expect_and_stop() {
    until_true 30 cache_is "$1" || fail "the cache does not have $1 bytes in $(cat "$dir/groups")"
    kill "${pids[-1]}"
    wait "${pids[-1]}"
}

"$skerry" init --dir "$dir/n" --replicas 1 --listen "127.0.0.1:$(free_port)" >/dev/null
start 0::/ memory.max=1000000000 memory.high=max
until_true 30 cli disk add "$dir/disk" --size 512M || fail "no disk"
until_true 30 cli volume create home || fail "no volume"
expect_and_stop 50000000
start 0::/pod/node pod/memory.max=800000000 pod/node/memory.max=max other/memory.max=1
expect_and_stop 40000000
start '4:memory:/pod/node\n0::/' memory/memory.limit_in_bytes=900000000 memory/pod/node/memory.limit_in_bytes=600000000
expect_and_stop 30000000
