#!/bin/bash
# The life of a virtual machine, with the lines of docs/how-to/use-block-devices.md. It boots from a clone, which has its
# boot loader, kernel and root file system. It writes and verifies all the time: while each node in turn is killed, and
# while it is migrated from host to host. By hand, as root; it takes some minutes.
#
#   tests/process/attach/vm_life.sh BUILD_DIR
#
# Each host is a network namespace with a node. Needs Debian's syslinux and syslinux-common besides what other tests need.
. "$(dirname "$0")/../lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
PATH=$PATH:/usr/sbin:/sbin
# shellcheck source=tests/chaos/cluster.sh
. "$here/../../chaos/cluster.sh"
need qemu-system-x86_64 syslinux mformat mcopy cpio debugfs tune2fs e2fsck
mbr=/usr/lib/syslinux/mbr/mbr.bin
[ -e $mbr ] || skip "no $mbr"
page=$here/../../../docs/how-to/use-block-devices.md
"$here/../guest.sh" --prepare || exit
kept=${SKERRY_GUEST_DIR:-/var/tmp/skerry-guest-$(id -u)}

# ---- A template, and its clone ----

# The first partition begins at 1 MiB and has what boots; the second one begins at 32 MiB and is the root file system.
make_disk() {
    mkdir "$dir/first"
    cp "$here/vm_guest/boot" "$dir/first/init"
    { cat "$kept/first.cpio" && (cd "$dir/first" && find . | cpio -o -H newc -R 0:0 --quiet); } >"$dir/initrd"
    echo "DEFAULT /kernel initrd=/initrd console=ttyS0 quiet panic=-1 no_timer_check mitigations=off tsc=unstable" >"$dir/syslinux.cfg"
    truncate -s 32M "$dir/disk.img"
    mformat -i "$dir/disk.img@@1M" -T $((31 * 2048)) -h 64 -s 32 -H 2048 ::
    mcopy -i "$dir/disk.img@@1M" "$kept/kernel" "$dir/initrd" "$dir/syslinux.cfg" ::
    syslinux --offset $((1 << 20)) --install "$dir/disk.img"

    cp "$kept/root.img" "$dir/root.img"
    tune2fs -O has_journal "$dir/root.img"
    debugfs -w -R "write $here/vm_guest/live.sh live.sh" "$dir/root.img"
    dd if="$dir/root.img" of="$dir/disk.img" bs=1M seek=32 conv=notrunc status=none
    python3 - $mbr "$(stat -c %s "$dir/root.img")" <<'TABLE' | dd of="$dir/disk.img" conv=notrunc status=none
import struct, sys
table = struct.pack("<B3xB3xII", 0x80, 0x0e, 2048, 31 * 2048) + struct.pack("<B3xB3xII", 0, 0x83, 32 * 2048, int(sys.argv[2]) // 512)
sys.stdout.buffer.write(open(sys.argv[1], "rb").read().ljust(446, b"\0") + table.ljust(64, b"\0") + b"\x55\xaa")
TABLE
    rm "$dir/root.img"
}
make_disk >"$dir/disk.out" 2>&1

cluster_net 3
cluster_start --replicas 3
allow_nbd
for k in 1 2 3; do disk $k 1G; done
until_true 60 is_whole 1 || fail "not whole"
on_host() { in_space "$1" "$skerry" --dir "$dir/n$1" --admin "$dir/n$1.sock" "${@:2}"; }
on_host 1 image import "$dir/disk.img" template >/dev/null || fail "no template"
cli 1 snapshot create template@ready >/dev/null || fail "no snapshot"
cli 1 image clone template@ready vm1 >/dev/null || fail "no clone"

# ---- QEMU ----

# line SED K: what that finds on the page, for host K.
line() {
    sed -n "$1" "$page" | sed -E "s/127\.0\.0\.1|10\.0\.0\.2/$(addr "$2")/; s,/run/skerry-map/vm1,$dir/host$2," | grep . ||
        fail "the page has no line for $1"
}

# serve K: the socket of host K.
serve() {
    spawn "$1" "$skerry" --dir "$dir/n$1" map vm1 --socket "$dir/host$1.sock" --foreground >"$dir/map$1.out" 2>>"$dir/map$1.log"
    until_true 60 grep -q "served at" "$dir/map$1.out" || fail "host $1 does not serve the image"
}

# The QEMUs have numbers; the guest is in number $now. Each has a console and a monitor, with a FIFO in and a file out.
qemu=() now=0
# qemu_start NUMBER K unix|inet [incoming]: on host K, with its socket or with the address of its node.
qemu_start() {
    local drive incoming="" base=$dir/qemu$1
    drive=$(line "s/^qemu-system-x86_64 … \(-drive .*=$3,.*\)/\1/p" "$2")
    [ $# = 3 ] || incoming=$(line 's/^qemu-system-x86_64 … \(-incoming .*\)/\1/p' "$2")
    mkfifo "$base"-{console,monitor}.in
    touch "$base"-{console,monitor}.out
    # shellcheck disable=SC2086
    spawn "$2" qemu-system-x86_64 -M pc -accel tcg -cpu max,la57=off -m 256 -nodefaults -display none -no-reboot \
        -serial "pipe:$base-console" -monitor "pipe:$base-monitor" $drive $incoming >"$base.out" 2>&1
    qemu[$1]=$pid
}
qemu_is_gone() { ! kill -0 "${qemu[$1]}"; }
tell() { echo "$3" 1<>"$dir/qemu$1-$2.in"; } # NUMBER console|monitor LINE
monitor_says() { tell "$1" monitor "$2" && grep -aq "$3" "$dir/qemu$1-monitor.out"; }

# A line that a migration has cut in two is whole here.
console() {
    local number
    for number in $(seq 0 "$now"); do cat "$dir/qemu$number-console.out"; done
}
written() { console | grep -ac "^$1 wrote" || true; }
has_written() { [ "$(written a)" -ge "$1" ] && [ "$(written b)" -ge "$2" ]; }
no_errors() { ! console | grep -ai 'error\|panic' >&2 || fail "$1: the guest has seen errors"; }
lives_on() { # WHAT
    until_true 300 has_written $(($(written a) + 5)) $(($(written b) + 5)) || fail "$1: the guest does not write"
    no_errors "$1"
    echo "$1: $(($(written a) + $(written b))) files are written and verified after $SECONDS s"
}

# restart_node K WHAT: the guest goes on without the node, unless that is the one address of its disk.
restart_node() {
    kill_node "$1"
    [ "$way $host" = "inet $1" ] || lives_on "$2, node $1 is dead"
    back "$1"
    until_true 120 is_whole "$1" || fail "not whole after node $1 is back"
    lives_on "$2, node $1 is back"
}

# expect_guest K unix|inet: another QEMU waits for it there.
expect_guest() {
    next_host=$1 next_way=$2
    qemu_start $((now + 1)) "$1" "$2" incoming
    until_true 60 monitor_says $((now + 1)) "info status" inmigrate || fail "QEMU does not wait on host $1"
}
migrate() {
    local old=$now command what="from host $host ($way) to host $next_host ($next_way)"
    command=$(line 's/^(qemu) \(migrate .*\)/\1/p' "$next_host")
    tell $old monitor "$command"
    until_true 300 monitor_says $old "info migrate" "Migration status: \(completed\|failed\)" || fail "$what: it does not end"
    grep -aq "Migration status: completed" "$dir/qemu$old-monitor.out" || fail "$what: the migration has failed"
    now=$((now + 1)) host=$next_host way=$next_way
    lives_on "migrated $what"
    tell $old monitor quit
    wait "${qemu[old]}" || fail "$what: the old QEMU ended with $?"
    lives_on "the old QEMU has ended"
}

# ---- It boots, and the nodes die in turn ----

host=1 way=unix
serve 1
qemu_start 0 $host $way
lives_on "booted"
for k in 1 2 3; do restart_node $k "on the socket of host 1"; done

# ---- It moves: from socket to socket, to a node, from node to node ----

serve 2
expect_guest 2 unix
migrate
expect_guest 3 inet
migrate
for k in 1 2 3; do restart_node $k "on node 3"; done
expect_guest 1 inet
migrate

# The old QEMU connects again while the new one waits, whose connection is then the older one.
expect_guest 2 inet
restart_node 1 "while host 2 waits"
migrate

# ---- With one writer, it stays where it is ----

cli 1 image set vm1 --writers one >/dev/null || fail "not one writer"
lives_on "with one writer"
qemu_start 99 3 inet incoming
until_true 60 qemu_is_gone 99 || fail "with one writer, a second host is let in"
grep "$(addr 2) has vm1 since" "$dir/qemu99.out" || fail "the second host is not told who has the image"
lives_on "host 3 is refused"
cli 1 image set vm1 --writers turns >/dev/null || fail "not by turns"
expect_guest 3 inet
migrate
cli 1 image set vm1 --writers one >/dev/null || fail "not one writer again"
lives_on "with one writer again"

# ---- What is left ----

tell $now console stop
until_true 300 qemu_is_gone $now || fail "the guest does not end"
console | grep -aq ^over || fail "the guest has died"
no_errors "in the end"
on_host 3 image export vm1 "$dir/clone.img" >/dev/null || fail "the clone cannot be read"
e2fsck -fn "$dir/clone.img?offset=$((32 << 20))" >"$dir/fsck.out" 2>&1 || fail "the guest's file system is damaged"
on_host 3 image export template@ready - | cmp -n "$(stat -c %s "$dir/disk.img")" - "$dir/disk.img" || fail "the template has changed"
no_rule_broken
echo "a guest has booted from a clone, and lived through 7 kills and $now migrations"
