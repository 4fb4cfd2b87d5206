#!/bin/bash
# What docs/how-to/use-block-devices.md and use-vhost-user.md tell people to run, with their
# very lines: QEMU, libvirt, what Proxmox VE makes of it, and Linux itself. Through a restart of their node, or of what `skerry map` has begun, all write on, and
# what they discard is free again.
#
#   tests/process/attach/vm.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
PATH=$PATH:/usr/sbin:/sbin
need qemu-system-x86_64 virsh virt-xml-validate libvirtd cpio setpriv jq
here=$(cd "$(dirname "$0")" && pwd)
page=$here/../../../docs/how-to/use-block-devices.md
faster=$here/../../../docs/how-to/use-vhost-user.md
"$here/../guest.sh" --prepare || exit
kept=${SKERRY_GUEST_DIR:-/var/tmp/skerry-guest-$(id -u)}

demo_start --size 1G
cli() { "$skerry" --admin "$(of 1 admin)" "$@"; }
address=$(of 0 nbd)
for name in drive served proxmox libvirt device short fast shared; do cli image create "$name" 64M >/dev/null; done

# lines SED NAME [HOST]: what that makes of the page, for an image of this demo.
lines() {
    local found
    found=$(sed -n "$1" "$page" | sed -E "s/\b10809\b/${address##*:}/; s/(server.host=|-N vm1 )[0-9.]+/\1${3:-127.0.0.1}/
        s/(export=|-N )vm1/\1$2/; s,/run/skerry-map/vm1,$dir/vm/$2,")
    [ -n "$found" ] || fail "the page has no lines for $2"
    echo "$found"
}

# serve IMAGE: as the service does it, with a group of QEMU's.
declare -A server
serve() {
    : >"$dir/$1.out"
    setpriv --regid nogroup --clear-groups "$skerry" --dir "$(of 1 dir)" map "$1" --socket "$dir/vm/$1.sock" \
        --foreground >"$dir/$1.out" 2>>"$dir/$1.log" &
    server[$1]=$!
    pids+=($!)
    until_true 20 grep -q "served at" "$dir/$1.out" || fail "$1 is not served"
}

serve_fast() { # IMAGE
    : >"$dir/$1.out"
    setpriv --regid nogroup --clear-groups "$skerry" --dir "$(of 1 dir)" vhost "$1" "$dir/vm/$1.sock" >"$dir/$1.out" 2>>"$dir/$1.log" &
    server[$1]=$!
    pids+=($!)
    until_true 20 grep -q "served at" "$dir/$1.out" || fail "$1 is not served"
}

# ---- A small guest, in whose disk all is at stake ----

mkdir -p "$dir/vm/first" "$dir/vm/run"
cp "$here"/vm_guest/{init,write.sh} "$dir/vm/first"
{ cat "$kept/first.cpio" && (cd "$dir/vm/first" && find . | cpio -o -H newc -R 0:0 --quiet); } >"$dir/vm/initrd"
cp "$kept/kernel" "$dir/vm/kernel"
boot="console=ttyS0 quiet panic=-1 no_timer_check mitigations=off cryptomgr.notests"
machine=(-accel tcg -cpu max -m 256 -nodefaults -display none -no-reboot -kernel "$dir/vm/kernel" -initrd "$dir/vm/initrd"
    -append "$boot")

# ---- Linux itself, in a guest that has its programs ----

mkdir "$dir/files"
cp "$here/vm_guest/write.sh" "$dir/files"
lines '/^nbd-client /p' short 10.0.2.2 >"$dir/files/nbd-client"
lines '/^qemu-nbd --connect/,/^mount/p' device 10.0.2.2 >"$dir/files/qemu-nbd"
"$here/../guest.sh" --files "$dir/files" "$here/vm_guest/device.sh" >"$dir/vm/device.log" 2>&1 &
pids+=($!)

# ---- QEMU by hand with one disk, and as Proxmox VE starts it with another ----

serve served
serve libvirt
drive=$(lines 's/^qemu-system-x86_64 … \(.*=inet.*\)/\1/p' drive)
served=$(lines 's/^qemu-system-x86_64 … \(.*=unix.*\)/\1/p' served)
args=$(lines "s/^qm set 100 --args '\(.*\)'$/\1/p" proxmox)
# shellcheck disable=SC2086
qemu-system-x86_64 -M pc "${machine[@]}" -serial "file:$dir/vm/qemu.log" $drive $served $args >"$dir/qemu.out" 2>&1 &
pids+=($!)

# ---- QEMU with a disk that is no NBD client ----

serve_fast fast
serve_fast shared
fast=$(sed -n "s/^qemu-system-x86_64 … -m 4G //p" "$faster" |
    sed "s/size=4G/size=256M/; s/reconnect-ms=1000/$(qemu_reconnect_option)/; s,/run/skerry-map/vm1,$dir/vm/fast,")
[ -n "$fast" ] || fail "the page has no line for QEMU"
# shellcheck disable=SC2086
qemu-system-x86_64 -M pc "${machine[@]}" -serial "file:$dir/vm/fast.log" $fast >"$dir/fast_qemu.out" 2>&1 &
pids+=($!)

# ---- A libvirt of its own, of an ordinary user ----

chmod 711 "$dir" && chmod -R a+rX "$dir/vm"
run=(env "HOME=$dir/vm/run" "XDG_RUNTIME_DIR=$dir/vm/run" "XDG_CONFIG_HOME=$dir/vm/run" "XDG_CACHE_HOME=$dir/vm/run")
if [ "$(id -u)" = 0 ]; then
    chown nobody "$dir/vm" "$dir/vm/run"
    run=(setpriv --reuid nobody --regid nogroup --clear-groups "${run[@]}")
fi
"${run[@]}" libvirtd >"$dir/libvirtd.out" 2>&1 &
pids+=($!)
virsh_() { "${run[@]}" virsh -q -c qemu:///session "$@"; }

# domain NAME DEVICES MORE: a definition, as `virsh edit` shows it.
domain() {
    cat >"$dir/vm/$1.xml" <<DOMAIN
$(lines "s/^<domain type='kvm'/<domain type='qemu'/p" "$1")
  <name>$1</name>
  <memory unit='MiB'>256</memory>
  <os>
    <type arch='x86_64' machine='q35'>hvm</type>
    <kernel>$dir/vm/kernel</kernel>
    <initrd>$dir/vm/initrd</initrd>
    <cmdline>$boot</cmdline>
  </os>
  <devices>
    <serial type='file'><source path='$dir/vm/$1.log'/></serial>
    $2
  </devices>
  $3
</domain>
DOMAIN
}
domain libvirt "$(page=$faster lines '/<disk type/,/<\/disk>/p' shared)" \
    "$(page=$faster lines '/<memoryBacking>/,/<\/memoryBacking>/p' shared
        lines '/<qemu:commandline>/,/<\/qemu:commandline>/p' libvirt | sed s/bootindex=1/bootindex=2/)"
virt-xml-validate "$dir/vm/libvirt.xml" domain >"$dir/validate.out" 2>&1 || fail "libvirt's schema knows no such domain"
domain newer "$(lines '/<disk type/,/<\/disk>/p' newer)" ""
until_true 60 virsh_ version || fail "libvirt does not start"
virsh_ create "$dir/vm/libvirt.xml" || fail "libvirt does not take the page's lines"
virsh_ define "$dir/vm/newer.xml" || fail "libvirt does not take the page's disk"

# ---- Their node is away for a while ----

says() { grep -aq "^$2" "$dir/vm/$1.log"; }
for name in "qemu /dev/vda" "qemu /dev/vdb" "qemu /dev/vdc" "libvirt /dev/vda" "libvirt /dev/vdb" "device /mnt/file" "fast /dev/vda"; do
    until_true 200 says "${name% *}" "wrote 3 ${name#* }" || fail "$name: the guest does not write"
done
used() { cli -o json osd list | jq 'map(.used_bytes // 0) | add'; }
[ "$(used)" -gt 500000 ] || fail "nothing is in use"
node_kill 0
kill -KILL "${server[@]}"
sleep 7
node_restart 0
serve served
serve libvirt
serve_fast fast
serve_fast shared
for name in qemu libvirt device fast; do
    until_true 200 says "$name" over || { cat "$dir/vm/$name.log" >&2; fail "$name: the guest does not go on"; }
    ! says "$name" error || { cat "$dir/vm/$name.log" >&2; fail "$name: the guest has seen errors"; }
done
is_free() { [ "$(used)" -lt 500000 ]; }
until_true 30 is_free || fail "$(used) bytes of what the guests have discarded are still in use"
demo_stop
echo "8 images were written on when what served them was back"
