#!/bin/bash
# QEMU's guest runs fio with verification on two queues of a disk of `skerry vhost`. The server and nodes are killed while
# its requests are in flight. Then the disk grows.
#
#   tests/process/attach/vm_fio.sh BUILD_DIR [KILLS]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need qemu-system-x86_64 fio jq
here=$(dirname "$0") kills=${2:-2}
"$here/../guest.sh" --prepare || exit

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
# With one copy, some requests wait for a dead node while later ones are answered. Only the inflight buffer then tells the
# next server which: of answers in order, the ring itself tells.
cli pool create single --replicas 1 --pgs 16 >/dev/null
cli image create vm 32M --pool single >/dev/null
serve() {
    : >"$dir/server.out"
    "$skerry" --dir "$(of 0 dir)" vhost vm "$dir/vm.sock" >"$dir/server.out" 2>>"$dir/server.log" &
    server=$!
    pids+=("$server")
    until_true 60 grep -q "served at" "$dir/server.out" || fail "the image is not served"
}
serve

mkdir -p "$dir/x/lib"
cp "$(command -v fio)" "$dir/x"
ldd "$dir/x/fio" | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | xargs cp -L -t "$dir/x/lib"
machine=(-smp 2 -object "memory-backend-memfd,id=memory,size=1G,share=on" -machine memory-backend=memory
    -chardev "socket,id=vm,path=$dir/vm.sock,$(qemu_reconnect_option)" -device "vhost-user-blk-pci,chardev=vm,addr=0x10")
: >"$dir/guest.log"
"$here/../guest.sh" --seconds $((300 + 100 * kills)) --files "$dir/x" --qemu "${machine[*]}" "$here/vm_guest/fio.sh" >"$dir/guest.log" 2>&1 &
guest=$!
pids+=("$guest")

# says PATTERN: from now on.
says() {
    local lines
    lines=$(wc -l <"$dir/guest.log")
    until tail -n "+$((lines + 1))" "$dir/guest.log" | has "$1"; do
        kill -0 "$guest" 2>/dev/null || fail "the guest has ended before it said: $1"
        sleep 0.2
    done
}

for ((kill = 0; kill < kills; kill++)); do
    says "^verified"
    node_kill $((1 + kill % 2))
    says "^requests wait"
    kill -KILL "$server"
    wait "$server" 2>/dev/null || true
    serve
    node_restart $((1 + kill % 2))
done
cli image resize vm 64M >/dev/null
wait "$guest" || fail "the guest has seen an error, or hangs"
echo "$kills kills; $(grep -c ^verified "$dir/guest.log") rounds were verified"
