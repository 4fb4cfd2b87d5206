#!/bin/bash
# QEMU migrates a guest to another host and back, with default settings and no command in between. All the while the
# guest writes to three images and verifies them: through its host's mapping, over NBD to its host's node, and over NBD
# to a node that both hosts use.
#
#   tests/process/attach/vm_migration.sh BUILD_DIR
#
# Each host is a network namespace with a node. Needs root.
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
PATH=$PATH:/usr/sbin:/sbin
# shellcheck source=tests/chaos/cluster.sh
. "$here/../../chaos/cluster.sh"
need qemu-system-x86_64 cpio
"$here/../guest.sh" --prepare || exit
kept=${SKERRY_GUEST_DIR:-/var/tmp/skerry-guest-$(id -u)}
images=(mapped own common) disks=(vda vdb vdc)
rounds=6 # more than the guest has places, so it reads all that it wrote on the previous host

mkdir "$dir/first"
cp "$here/vm_guest/verify" "$dir/first/init"
{ cat "$kept/first.cpio" && (cd "$dir/first" && find . | cpio -o -H newc -R 0:0 --quiet); } >"$dir/initrd"

cluster_net 3
cluster_start --replicas 3
allow_nbd
for k in 1 2 3; do disk $k; done
until_true 60 is_whole 1 || fail "not whole"
for image in "${images[@]}"; do cli 1 image create "$image" 4M >/dev/null; done
mappings=()
for k in 1 2; do
    spawn $k "$skerry" --dir "$dir/n$k" map mapped --socket "$dir/host$k.sock" --foreground >"$dir/map$k.out" 2>"$dir/map$k.log"
    mappings+=("$pid")
    until_true 60 grep -q "served at" "$dir/map$k.out" || fail "host $k does not serve the image"
done

# The QEMUs have numbers, and the guest is in number $now. Each has a console, and a monitor with a FIFO in and a file out.
qemu=() now=0
qemu_start() { # NUMBER HOST [OPTION...]
    local base=$dir/qemu$1 drive=driver=nbd,reconnect-delay=60,if=virtio,cache=none,werror=report
    mkfifo "$base-monitor.in"
    touch "$base-monitor.out" "$base-console.out"
    spawn "$2" qemu-system-x86_64 -M pc -accel tcg -cpu max,la57=off,cx16=off -m 128 -nodefaults -display none -no-reboot \
        -kernel "$kept/kernel" -initrd "$dir/initrd" \
        -append "console=ttyS0 quiet panic=-1 no_timer_check mitigations=off tsc=unstable norandmaps cryptomgr.notests" \
        -serial "file:$base-console.out" -monitor "pipe:$base-monitor" \
        -drive "$drive,export=mapped,server.type=unix,server.path=$dir/host$2.sock" \
        -drive "$drive,export=own,server.type=inet,server.host=$(addr "$2"),server.port=10809" \
        -drive "$drive,export=common,server.type=inet,server.host=$(addr 3),server.port=10809" \
        "${@:3}" >"$base.out" 2>&1
    qemu[$1]=$pid
}
tell() { echo "$2" 1<>"$dir/qemu$1-monitor.in"; } # NUMBER LINE
monitor_says() { tell "$1" "$2" && grep -aq "$3" "$dir/qemu$1-monitor.out"; }

console() { cat "$dir"/qemu?-console.out; } # a line that a migration has cut in two is whole here
has_errors() { console | grep -ai 'error\|panic' >&2; }
written() { console | grep -ac "^$1 wrote" || true; }
has_written() { [ "$(written "$1")" -ge "$2" ] || has_errors; }
writes_on() { # WHAT
    local disk
    local -A before
    for disk in "${disks[@]}"; do before[$disk]=$(written "$disk"); done
    for disk in "${disks[@]}"; do
        until_true 120 has_written "$disk" $((before[$disk] + rounds)) || fail "$1: the guest does not write to $disk"
    done
    ! has_errors || fail "$1: the guest has seen errors"
    echo "$1: $(console | grep -ac wrote) pieces are written and verified after $SECONDS s"
}

locks_out_one_host() { cli 3 -o json image show "$1" | jq -e '.locked_out | length == 1'; }

migrate_to() { # HOST
    local old=$now address image
    address=tcp:$(addr "$1"):4444
    now=$((now + 1))
    qemu_start $now "$1" -incoming "$address"
    until_true 60 monitor_says $now "info status" inmigrate || fail "QEMU does not wait on host $1"
    tell $old "migrate -d $address"
    until_true 120 monitor_says $old "info migrate" "Migration status: \(completed\|failed\)" || fail "the migration does not end"
    monitor_says $old "info migrate" "Migration status: completed" || fail "the migration to host $1 has failed"
    writes_on "on host $1"
    for image in "${images[@]}"; do
        until_true 10 locks_out_one_host "$image" || fail "$image: the cluster takes source and target for one host"
    done
    tell $old quit
    wait "${qemu[old]}" || fail "the old QEMU has ended with $?"
}

qemu_start 0 1
writes_on "booted on host 1"
migrate_to 2
migrate_to 1
writes_on "the old QEMU has ended"
tell $now quit
wait "${qemu[now]}" || fail "QEMU has ended with $?"
kill -TERM "${mappings[@]}"
wait "${mappings[@]}" || fail "a mapping has ended with $?"
no_rule_broken
