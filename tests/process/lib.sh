# shellcheck shell=bash
# What the process tests have in common; sourced, with BUILD_DIR as the script's first argument.
#
# Every process that a test starts is in $pids or in a demo that it stops; nothing else is ever
# signalled. Exit 0: all is well; 77: something it needs is not there.

set -euo pipefail

build=$(cd "${1:?"usage: $0 BUILD_DIR"}" && pwd)
# shellcheck disable=SC2034
skerry=$build/skerry
unset SKERRY_ADMIN SKERRY_OUTPUT SKERRY_LOG
PYTHONPATH=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)/common
export PYTHONPATH

dir=$(mktemp -d "${TMPDIR:-/tmp}/skerry-XXXXXX")
pids=()
mounts=()
node_dirs=()
at_end=() # functions, for when all of these processes are gone

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

skip() {
    echo "skipped: $*"
    exit 77
}

need() {
    local tool
    for tool in "$@"; do
        command -v "$tool" >/dev/null || skip "no $tool"
    done
}

# need_python MODULE...: without importing them, which takes half a second for boto3.
need_python() {
    python3 -c 'import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))' "$@" ||
        skip "Python lacks one of: $*"
}

# jq 1.6 takes 40 ms to start, which is a quarter of what these tests cost. And its -e is content with no input.
if command -v gojq >/dev/null; then
    jq() { gojq "$@"; }
fi

# The pid of a node that was started in a directory, by hand or not.
node_pid() { cat "$1/pid" 2>/dev/null || true; }

finish() {
    local rc=$? pid mount node command
    trap - EXIT INT TERM
    for pid in "${pids[@]}"; do kill -TERM "$pid" 2>/dev/null || true; done
    for pid in "${pids[@]}"; do
        for _ in $(seq 150); do
            kill -0 "$pid" 2>/dev/null || break
            sleep 0.1
        done
        kill -KILL "$pid" 2>/dev/null || true
    done
    for node in "${node_dirs[@]}"; do
        pid=$(node_pid "$node")
        [ -z "$pid" ] || [ "$(readlink "/proc/$pid/exe" 2>/dev/null)" != "$skerry" ] ||
            kill -KILL "$pid" 2>/dev/null || true
    done
    wait 2>/dev/null || true
    if [ $rc != 0 ] && [ $rc != 77 ]; then
        tail -n 15 "$dir"/*.log "$dir"/demo/*.log "$dir"/*.out >&2 2>/dev/null || true
    fi
    for command in "${at_end[@]}"; do "$command" || true; done
    for mount in "${mounts[@]}"; do umount "$mount" 2>/dev/null || true; done
    rm -rf "$dir"
    exit $rc
}
trap finish EXIT
trap 'exit 130' INT TERM

# Never the same one twice in a test. Below those that nodes choose for themselves, and those of outgoing connections:
# either could take it before it is used, or while its node is restarted.
free_port() {
    python3 -S -c '
import errno
import os
import random
import socket
import sys

while True:
    port = random.randrange(13000, 20000)
    with socket.socket() as s:
        try:
            s.bind(("127.0.0.1", port))
            os.makedirs(f"{sys.argv[1]}/{port}")
        except OSError as error:
            if error.errno in (errno.EADDRINUSE, errno.EEXIST):
                continue
            raise
    print(port)
    break' "$dir/.ports"
}

# until_true SECONDS COMMAND...: a long wait asks less often, since each question takes processors from other tests.
until_true() {
    local limit=$1 end=$((SECONDS + $1)) looks=0
    shift
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        looks=$((looks + 1))
        if [ $looks -le 5 ]; then sleep 0.1; elif [ $looks -le 12 ] || [ "$limit" -lt 30 ]; then sleep 0.3; else sleep 0.7; fi
    done
}

# has PATTERN: for long output in a pipe. `grep -q` ends at the first match, which fails whoever still writes to it.
has() { grep -c -- "$1" >/dev/null; }

# are_same_files FILE FILE: cmp for sparse files, whose holes it does not read into the page cache.
are_same_files() { [ "$(stat -c %s "$1")" = "$(stat -c %s "$2")" ] && qemu-img compare -q -f raw -F raw "$1" "$2"; }

# refused EXIT_CODE TEXT COMMAND...: the command ends with that code, and says that text.
refused() {
    local code=$1 text=$2 rc=0
    shift 2
    timeout 60 "$@" >"$dir/refused.out" 2>&1 || rc=$?
    [ $rc = "$code" ] || { cat "$dir/refused.out" >&2; fail "exit $rc instead of $code: $*"; }
    grep -q -- "$text" "$dir/refused.out" ||
        { cat "$dir/refused.out" >&2; fail "no '$text' from: $*"; }
}

# ---- A demo ----

demo_pid=""

# demo_start [OPTION...]: in $dir/demo; sets demo_pid.
demo_start() {
    : >"$dir/demo.out" # or what the last one said may be read before this one begins
    "$skerry" demo --dir "$dir/demo" --keep-data "$@" >"$dir/demo.out" 2>&1 &
    demo_pid=$!
    pids+=("$demo_pid")
    for _ in $(seq 900); do
        grep -qx ready "$dir/demo.out" && return 0
        kill -0 "$demo_pid" 2>/dev/null || break
        sleep 0.1
    done
    fail "the demo did not become ready"
}

demo_stop() {
    kill -TERM "$demo_pid"
    wait "$demo_pid" || fail "the demo ended with $?"
    demo_pid=""
}

of() { jq -r ".nodes[$1].$2" "$dir/demo/demo.json"; }

# node_restart INDEX [PROGRAM]: run a node of the demo again by hand, from demo.json.
node_restart() {
    local argv
    mapfile -t argv < <(jq -r ".nodes[$1].argv[]" "$dir/demo/demo.json")
    "${2:-${argv[0]}}" "${argv[@]:1}" >>"$dir/demo/n$(($1 + 1)).log" 2>&1 &
    pids+=($!)
}

# node_kill INDEX: SIGKILL whichever process runs that node of the demo now.
node_kill() {
    local pid
    pid=$(node_pid "$(of "$1" dir)")
    [ -n "$pid" ] || fail "node $1 has no pid"
    kill -KILL "$pid"
    until_true 20 has_no_files "$pid" || fail "node $1 did not die"
}
has_no_files() { ! compgen -G "/proc/$1/task/*/fd/0"; } # its first thread may end long before the last

# node_stop INDEX: stop that node of the demo in order, as systemd does.
node_stop() {
    local pid
    pid=$(node_pid "$(of "$1" dir)")
    kill -TERM "$pid"
    until_true 30 has_no_files "$pid" || fail "node $1 did not stop"
}

# is_whole INDEX: by that node's word, every PG is whole and every OSD up.
is_whole() {
    "$skerry" --admin "$(of "$1" admin)" -o json status |
        jq -e '.pgs.total > 0 and .pgs.whole == .pgs.total and .osds.up == .osds.total and .writable'
}

# has_voters INDEX COUNT: by that node's word.
has_voters() { "$skerry" --admin "$(of "$1" admin)" -o json status | jq -e ".raft.voters == $2"; }

# is_placed INDEX: every PG is on the disks where it is to be.
is_placed() {
    "$skerry" --admin "$(of "$1" admin)" meta dump |
        jq -e '.pg | map(select((.in_sync | sort) != (.target | sort))) | length == 0'
}

# disk_of INDEX: the file that is that node's disk.
disk_of() { readlink -f "$(of "$1" dir)"/osd/*; }

# rot INDEX TEXT: a byte of the block of that node's disk that begins with the text.
rot() {
    python3 -B -c 'import sparse, sys; sys.exit(not sparse.rot(sys.argv[1], sys.argv[2].encode()))' "$(disk_of "$1")" "$2" ||
        fail "the block is not on node $1"
}

# sum_of FILE: cksum for sparse files.
sum_of() { python3 -B -m sparse "$1"; }

# ---- Verified random writes ----

# fio_start URI SECONDS [OPTION...]: in the background; 4 KiB at depth 16, read back and compared all the while.
fio_start() {
    rm -f "$dir/fio.stop"
    fio --name=verify --ioengine=nbd --uri="$1" --rw=randwrite --bs=4k --iodepth=16 \
        --size=128M --time_based --runtime="$2" --verify=crc32c --verify_backlog=256 \
        --verify_fatal=1 --verify_state_save=0 --do_verify=1 --randrepeat=0 --output-format=json \
        --aux-path="$dir" --trigger-file="$dir/fio.stop" --output="$dir/fio.json" "${@:3}" >"$dir/fio.out" 2>&1 &
    fio_pid=$!
    pids+=("$fio_pid")
}

# The same in bursts, for a load that only has to be there for long: it leaves the processors to other tests.
fio_start_bursts() { fio_start "$@" --thinktime=150ms --thinktime_blocks=64; }

# Lets it end before its time is over. Unlike a signal, this leaves its exit status and its JSON as they would be.
fio_stop() { : >"$dir/fio.stop"; }

# fio_end KILLS: it met no error, read something back, and lived through at least two kills.
fio_end() {
    local rc=0
    wait "$fio_pid" || rc=$?
    [ $rc = 0 ] || { cat "$dir/fio.out" >&2; fail "fio ended with $rc"; }
    jq -e '.jobs[0] | .error == 0 and .read.total_ios > 0 and .write.total_ios > 0' "$dir/fio.json" >/dev/null ||
        fail "fio read nothing back, or met errors"
    jq -r --arg kills "$1" '.jobs[0] | "\($kills) kills; \(.write.total_ios) writes, \(.read.total_ios) verified reads, \(.error) errors; longest write \(.write.clat_ns.max / 1e6 | floor) ms"' "$dir/fio.json"
    [ "$1" -ge 2 ] || fail "only $1 kills"
}

# The option of a socket -chardev that reconnects every second. QEMU 9.2 renamed it.
qemu_reconnect_option() {
    qemu-system-x86_64 --version |
        awk -F '[ .]' 'NR == 1 { print ($4 * 100 + $5 >= 902 ? "reconnect-ms=1000" : "reconnect=1") }'
}

# await_cache PID: until that server has a write-back cache. A killed server leaves its journal behind, so the test removes it.
await_cache() {
    until_true 60 find_journal "$1" || fail "the server has no write-back cache"
    at_end+=(remove_journal)
}
find_journal() { journal=$(grep -o -m 1 '/dev/shm/skerry-[0-9a-f-]*' "/proc/$1/maps"); }
remove_journal() { rm -f "$journal"; }

# unpack_drivers SOURCE_TREE: builds its driver packages, and unpacks them into $dir/root.
unpack_drivers() {
    local package
    "$1/deploy/build-drivers.sh" "$dir/packages" >/dev/null
    for package in "$dir"/packages/*.deb; do dpkg-deb -x "$package" "$dir/root"; done
}
