#!/bin/sh
# Real NFS clients (libnfs) against the gateway alone, over a volume in memory that answers in a shuffled order.
#
#   tests/process/nfs/nfs_memory.sh BUILD_DIR
#
# Exit 0: all is well; 77: a client is not installed.
set -eu

build=${1:?"usage: $0 BUILD_DIR"}
server=$build/bench/bench_gw_nfs_memory
for tool in nfs-ls nfs-cp nfs-cat cmp timeout; do
    command -v "$tool" >/dev/null || { echo "skipped: no $tool"; exit 77; }
done

dir=$(mktemp -d)
pid=
finish() {
    [ -z "$pid" ] || kill "$pid" 2>/dev/null || true
    rm -rf "$dir"
}
trap finish EXIT

run() { timeout 60 "$@"; }
fail() { echo "FAILED: $*" >&2; exit 1; }

start() { # OPTION...: a server; $ports is what a URL needs
    : >"$dir/log" # or what the last one said may be read before this one begins
    "$server" "$@" >"$dir/log" 2>"$dir/err" &
    pid=$!
    for _ in $(seq 100); do
        grep -q '^port ' "$dir/log" && break
        sleep 0.2
    done
    port=$(sed -n 's/^port //p' "$dir/log")
    [ -n "$port" ] || { cat "$dir/err" >&2; fail "the server does not listen"; }
    ports="nfsport=$port&mountport=$port"
}
stop() {
    kill "$pid"
    wait "$pid" || { cat "$dir/err" >&2; fail "the server did not end well"; }
    pid=
    grep -q '"memory_bytes_now": 0' "$dir/log" || { cat "$dir/log" >&2; fail "memory is still held"; }
}
url() { echo "nfs://127.0.0.1/files/$1?$ports"; }

# Files of odd sizes there and back, and several at once.
start --memory 8M
for size in 0 1 4095 4096 8193 1048577 20000003; do
    head -c $size /dev/urandom >"$dir/$size"
    run nfs-cp "$dir/$size" "$(url "file-$size")" >/dev/null
done
jobs=
for size in 0 1 4095 4096 8193 1048577 20000003; do
    run nfs-cp "$(url "file-$size")" "$dir/copy-$size" >/dev/null &
    jobs="$jobs $!"
done
for job in $jobs; do wait "$job" || fail "nfs-cp from the server"; done
for size in 0 1 4095 4096 8193 1048577 20000003; do
    cmp "$dir/$size" "$dir/copy-$size" || fail "other data came back: $size"
done
run nfs-cat "$(url file-8193)" | cmp - "$dir/8193" || fail "nfs-cat"
run nfs-ls "$(url "")" >"$dir/out"
[ "$(wc -l <"$dir/out")" = 7 ] || { cat "$dir/out" >&2; fail "nfs-ls shows other files"; }
grep -q ' 20000003 file-20000003$' "$dir/out" || { cat "$dir/out" >&2; fail "nfs-ls shows another size"; }
run nfs-ls "nfs://127.0.0.1/other?$ports" >"$dir/out" 2>&1 && fail "a volume that is not there was mounted"
grep -q NOENT "$dir/out" || { cat "$dir/out" >&2; fail "no NOENT for an unknown volume"; }

# Clients that die in the middle of a write.
jobs=
for i in 1 2 3 4 5 6 7 8 9 10; do
    timeout 0.1 nfs-cp "$dir/20000003" "$(url "lost-$i")" >/dev/null 2>&1 &
    jobs="$jobs $!"
done
for job in $jobs; do wait "$job" || true; done
run nfs-cat "$(url file-8193)" | cmp - "$dir/8193" || fail "nfs-cat after lost clients"
sleep 0.5 # the server hears of the last one's end
stop
figures=$(tail -n 1 "$dir/log")

# What an export does not allow.
start --read-only 1
run nfs-cp "$dir/4096" "$(url new)" >"$dir/out" 2>&1 && fail "a read-only export was written"
grep -q ROFS "$dir/out" || { cat "$dir/out" >&2; fail "no ROFS from a read-only export"; }
stop
if [ "$(id -u)" != 0 ]; then # root's clients come from privileged ports
    start --any-port 0
    run nfs-ls "$(url "")" >"$dir/out" 2>&1 && fail "a high port was let in"
    stop
fi
echo "$figures"
