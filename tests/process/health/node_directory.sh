#!/bin/bash
# The file systems of all node directories fill up. Status and ok-to-stop warn, Raft goes on from its reserve although
# every free byte is taken, and a node can still restart. Needs root.
#
#   tests/process/health/node_directory.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/health/checks.sh
. "$(dirname "$0")/checks.sh"
need jq curl fallocate

ask() { "$skerry" --admin "$dir/n$1.sock" "${@:2}"; }
start() {
    "$skerry" node --dir "$dir/fs$1/node" --admin "$dir/n$1.sock" --nbd off --nfs off --s3 off --http off >>"$dir/n$1.log" 2>&1 &
    pids+=($!)
    until_true 30 ask "$1" osd list || fail "n$1 does not start"
}
fill() { cat /dev/zero >>"$dir/fs$1/fill" 2>/dev/null || true; }
has_spares() { [ "$(find "$dir/fs$1/node/raft/reserve" -name '[0-9]*' | wc -l)" = "$2" ]; }

for k in 1 2 3; do
    mkdir "$dir/fs$k"
    mount -t tmpfs -o size=128m none "$dir/fs$k" || skip "mounts are refused"
    mounts+=("$dir/fs$k")
    how=(init)
    [ $k = 1 ] || how=(join "$("$skerry" token create --dir "$dir/fs1/node")")
    "$skerry" "${how[@]}" --dir "$dir/fs$k/node" --name "n$k" --listen "127.0.0.1:$(free_port)" >/dev/null
    start $k
    ask $k disk add "$dir/disk$k" --size 256M >/dev/null
done
expect 1 60 '.health == "ok" and .raft.voters == 3' "a small file system is not healthy"

warns_early() {
    fallocate -l 50M "$dir/fs3/fill"
    SECONDS=0
    expect_check 1 NODE_DIR_FULL ": n3 .[0-9.]+ MiB free in .*fs3/node.$"
    echo "the file system is named after $SECONDS s"
    ask 1 osd ok-to-stop n2 | has "^warning: .*n3" || fail "ok-to-stop does not warn"
}

raft_goes_on() {
    for k in 1 2 3; do fill $k; done
    # Each read of the API appends an entry. A segment of the log holds 2,014.
    curl -s --fail --fail-early --unix-socket "$dir/n1.sock" "http://localhost/api/v1/images?[1-2100]" >/dev/null ||
        fail "a node has stopped"
    ask 1 image create after 1M >/dev/null || fail "the cluster takes no changes"
    for k in 1 2 3; do until_true 20 has_spares $k 2 || fail "n$k has not used its reserve"; done
    expect_check 2 NODE_DIR_FULL "n1 .0 B.*n2 .0 B"

    kill -KILL "${pids[-1]}"
    wait "${pids[-1]}" 2>/dev/null || true
    start 3
    ask 3 image show after >/dev/null || fail "n3 has lost a change"

    rm "$dir"/fs?/fill
    expect_healthy 1 "the warning outlasts its cause"
    until_true 20 has_spares 3 3 || fail "the reserve is not refilled"
}

for scenario in ${2:-warns_early raft_goes_on}; do "$scenario"; done
