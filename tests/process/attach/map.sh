#!/bin/bash
# `skerry map`: an image as a device of a real kernel, in an emulated machine beside three nodes. File systems, trims,
# direct writes while each node in turn is killed, the process behind the device killed, and an image that grows.
#
#   tests/process/attach/map.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
PATH=$PATH:/usr/sbin:/sbin
# shellcheck source=tests/chaos/cluster.sh
. "$here/../../chaos/cluster.sh"
need mkfs.xfs qemu-system-x86_64
"$here/../guest.sh" --prepare || exit

cluster_net 3
cluster_start --replicas 3
allow_nbd
for k in 1 2 3; do disk $k; done
until_true 60 is_whole 1 || fail "not whole"
cli 1 image create vol 320M >/dev/null # mkfs.xfs wants 300 MB
cli 1 image create other 32M >/dev/null
cli 1 image create busy 32M >/dev/null
cli 1 image create pve/disk 32M >/dev/null
cli 1 image attach pve/disk n1 >/dev/null
cli 1 image create "long-$(printf '%0123d' 0)" 32M >/dev/null

mkdir -p "$dir"/files/{lib,bin,node}
strip -o "$dir/files/bin/skerry" "$skerry"
cp "$(command -v mkfs.xfs)" "$dir/files/bin"
ldd "$dir"/files/bin/* | sed -n 's/.*=> \(\/[^ ]*\).*/\1/p' | sort -u | xargs cp -L -t "$dir/files/lib"
cp -L /lib64/ld-linux-x86-64.so.2 "$dir/files/ld.so"
cp "$dir"/n1/{identity,ports,host-key,node-keys} "$dir/files/node"

mkdir "$dir/fifo"
mkfifo "$dir"/fifo/host.{in,out}
spawn c "$here/../guest.sh" --seconds 500 --tsc --files "$dir/files" --host "$dir/fifo/host" "$here/map_guest.sh"
guest=$pid
exec 3<>"$dir/fifo/host.out" 4<>"$dir/fifo/host.in"

has_writer() { cli 1 -o json client list "$1" | jq -e 'any(.writer)'; }
keep_writing() { # IMAGE
    spawn c qemu-io -f raw -c "write 0 4k" -c "sleep 500000" "nbd://$(addr 2):10809/$1" >/dev/null
    until_true 20 has_writer "$1"
}

# What the guest asks for.
{ tail --pid="$guest" -f /dev/null && echo end >&3; } &
while read -r what argument <&3 && [ "$what" != end ]; do
    answer="done"
    case $what in
    kill) kill_node "$argument" ;;
    back) back "$argument" && until_true 60 is_whole 1 || answer="not whole" ;;
    write) keep_writing "$argument" || answer="not written" ;;
    fence) cli 1 image fence "$argument" >/dev/null || answer="not fenced" ;;
    rename) cli 1 image rename pve/disk "$argument" >/dev/null || answer="not renamed" ;;
    enlarge) cli 1 image resize "$argument" 48M >/dev/null || answer="not resized" ;;
    take) cli 1 image attach "$argument" n2 --exclusive >/dev/null || answer="not taken over" ;;
    snapshot) cli 1 snapshot create "$argument" >/dev/null || answer="no snapshot" ;;
    grow) cli 1 image resize vol "$argument" >/dev/null || answer="not resized" ;;
    *) answer="what?" ;;
    esac
    echo "$answer" >&4
done
wait "$guest" || fail "the guest ended with $?"
