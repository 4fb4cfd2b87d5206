#!/bin/bash
# A small Linux guest, emulated in software, for what only a kernel of its own can test: it boots, runs a script as root
# and prints what that prints; then all of it is gone.
#
#   tests/process/guest.sh [--seconds N] [--files DIR] [--host BASE] [--qemu WORDS] [--tap BRIDGE ADDRESS] [--systemd]
#                          [--udev] [--tsc] SCRIPT
#   tests/process/guest.sh --prepare
#
#   --seconds N   it is ended after that (default 300)
#   --files DIR   what is in DIR is in /x there
#   --host BASE   lines that the guest writes to /dev/host come out of the FIFO BASE.out; what is written into BASE.in
#                 it can read there
#   --qemu WORDS  more options for QEMU; its memory is 1 GiB
#   --tap BRIDGE ADDRESS
#                 join that bridge of the caller's network namespace as ADDRESS/24, instead of going through QEMU's NAT.
#                 Others can then connect to the guest. The guest with address A.B.C.D has the host name guestD
#   --systemd     PID 1 is systemd, with no units but those that the script puts in /etc/systemd/system
#   --udev        udevd runs with Debian's rules, so LVM and mdadm activate what they find on a new device
#   --tsc         its clock is the TSC instead of the emulated HPET, which slows down programs that often ask for the time
#   --prepare     only make what is kept between runs: kernel and root file system, from Debian's packages, in
#                 $SKERRY_GUEST_DIR (default /var/tmp/skerry-guest-UID)
#
# SKERRY_GUEST_RDMA=1: another guest, whose kernel has soft-RoCE (rdma_rxe), with the programs for it.
# SKERRY_GUEST_DEBIAN=13: another guest, made of Debian 13 (Linux 6.12, nvme-cli 2.13, ktls-utils).
#
# Without --tap, the host's loopback is 10.0.2.2 there.
# Exits as the script did; 77: a guest cannot be had here; 124: its time was
# over; 125: it never came to the script, or died.
set -uo pipefail
PATH=$PATH:/usr/sbin:/sbin

kept=${SKERRY_GUEST_DIR:-/var/tmp/skerry-guest-$(id -u)}
packages="busybox-static bash coreutils grep sed mawk findutils util-linux mount nfs-common kmod iproute2 diffutils dash netbase
tar git rpcbind e2fsprogs qemu-utils nbd-client sqlite3 sudo systemd nvme-cli xfsprogs fio udev lvm2 mdadm fdisk"
kernel_package=linux-image-cloud-amd64 no_drivers=infiniband
if [ -n "${SKERRY_GUEST_RDMA:-}" ]; then
    kept=$kept-rdma
    packages="$packages rdma-core ibverbs-providers libibverbs1"
    kernel_package=linux-image-amd64 no_drivers=wireless
fi
debian=${SKERRY_GUEST_DEBIAN:-}
case $debian in
"") ;;
13) kept=$kept-debian13 packages="$packages ktls-utils" ;;
*) echo "error: SKERRY_GUEST_DEBIAN must be 13 or unset" >&2 && exit 2 ;;
esac
# Of what these depend on, what nobody needs who is never installed.
unneeded='adduser|cdebconf|debconf|dpkg|usrmerge|usr-is-merged|ucf|init-system-helpers|lsb-base|sysvinit-utils|perl.*|libperl.*|python3.*|git-man'
first_modules="virtio_pci virtio_blk virtio_console ext4 crc32c_generic overlay"

skip() {
    echo "skipped: $*"
    exit 77
}

seconds=300 files="" host="" script="" more=() bridge="" address="" systemd="" udev="" tsc=unstable
while [ $# -gt 0 ]; do
    case $1 in
    --seconds) seconds=$2 && shift ;;
    --files) files=$2 && shift ;;
    --host) host=$2 && shift ;;
    --qemu) read -r -a more <<<"$2" && shift ;;
    --tap) bridge=$2 address=$3 && shift 2 ;;
    --systemd) systemd=1 ;;
    --udev) udev=1 ;;
    --tsc) tsc=reliable ;;
    --prepare) script=- ;;
    *) script=$1 ;;
    esac
    shift
done
[ -n "$script" ] || { sed -n '2,/^set/s/^# \{0,1\}//p' "$0" >&2; exit 2; }

# ---- What is kept ----

fetch() { # INTO
    local kernel names
    if [ -n "$debian" ]; then
        "$(dirname "$0")/debian13_apt.sh" "$1/apt" || skip "Debian 13's package lists cannot be fetched"
        local -x APT_CONFIG=$1/apt/apt.conf
    fi
    kernel=$(apt-cache depends $kernel_package 2>/dev/null | awk '/Depends:/ { print $2; exit }')
    [ -n "$kernel" ] || skip "apt knows no kernel for a guest (apt-get update?)"
    # shellcheck disable=SC2086
    names=$(apt-cache depends --recurse --no-recommends --no-suggests --no-conflicts --no-breaks --no-replaces \
        --no-enhances $packages | grep '^[a-z0-9]' | sort -u | grep -vxE "$unneeded")
    # shellcheck disable=SC2086
    (cd "$1" && apt-get -o APT::Sandbox::User=root download $kernel $names) >"$kept/fetch.log" 2>&1 ||
        skip "the packages of a guest cannot be fetched: $(tail -n 1 "$kept/fetch.log")"
}

unpack() { # FROM INTO
    local deb folder from=$1
    shift
    mkdir -p "$1"/usr/{bin,sbin,lib,lib64} "$1"/{proc,sys,dev,run,tmp,mnt,root,x,etc}
    for folder in bin sbin lib lib64; do ln -sfn usr/$folder "$1/$folder"; done
    for deb in "$from"/*.deb; do
        dpkg-deb --fsys-tarfile "$deb" | tar -C "$1" --keep-directory-symlink --no-same-owner \
            --exclude='./usr/share/[dlm]*/*' --exclude='./boot/System.map*' -xf - || return 1
    done
    ln -sf mawk "$1/usr/bin/awk"
    printf '%s\n' root:x:0:0:root:/root:/bin/bash nobody:x:65534:65534::/:/bin/sh >"$1/etc/passwd"
    printf '%s\n' _rpc:x:100:65534::/run/rpcbind:/bin/false statd:x:101:65534::/var/lib/nfs:/bin/false >>"$1/etc/passwd"
    mkdir -p "$1"/var/lib/nfs/{sm,sm.bak} && ln -sfn /run "$1/var/run"
    echo 127.0.0.1 localhost >"$1/etc/hosts"
    rm -rf "$1"/usr/lib/systemd/{system/*.wants,system-generators}
    printf '%s\n' root:x:0: disk:x:6: nogroup:x:65534: >"$1/etc/group"
    ln -sf /proc/self/mounts "$1/etc/mtab"
    ldconfig -r "$1" 2>/dev/null || true
}

# Unpacking a module, and checking its signature and its types, takes an emulated kernel longer than loading it.
plain_modules() { # ROOT
    find "$1/usr/lib/modules" -name '*.ko.xz' -exec xz -d {} + &&
        find "$1/usr/lib/modules" -name '*.ko' -exec strip --strip-debug --remove-section=.BTF {} +
}

# The first programs: busybox, the modules without which there is no disk, and how to go on from it.
first_stage() { # ROOT INTO
    local version module
    version=$(ls "$1/usr/lib/modules")
    depmod -b "$1" "$version" || return 1
    mkdir -p "$2"/{bin,proc,sys,dev,lower,upper,root,lib}
    cp "$1/usr/bin/busybox" "$2/bin/" || return 1
    for module in $first_modules; do
        modprobe -d "$1" -S "$version" --show-depends "$module"
    done | awk '$1 == "insmod" && !seen[$2]++ { print $2 }' | while read -r module; do
        cp "$module" "$2/lib" && basename "$module"
    done >"$2/modules"
    cat >"$2/init" <<'INIT'
#!/bin/busybox sh
b=/bin/busybox
$b mount -t proc none /proc; $b mount -t sysfs none /sys; $b mount -t devtmpfs none /dev
for module in $($b cat /modules); do $b insmod /lib/$module; done
while [ ! -b /dev/vda ]; do $b sleep 0.05; done
$b mount -t ext4 -o ro,noload /dev/vda /lower
$b mount -t tmpfs -o size=90% none /upper
$b mkdir /upper/new /upper/work
$b mount -t overlay -o lowerdir=/lower,upperdir=/upper/new,workdir=/upper/work none /root
for folder in proc sys dev; do $b mount --move /$folder /root/$folder; done
$b cp -a /script /second /x /root/
exec $b switch_root /root /bin/bash /second
INIT
    cat >"$2/second" <<'SECOND'
export PATH=/usr/sbin:/usr/bin HOME=/root LANG=C
mount -t tmpfs none /tmp
mount -t tmpfs none /run
ln -s /proc/self/fd /dev/fd
modprobe -a virtio_net virtio_rng
ip link set lo up
ip addr add "${guest_address:-10.0.2.15}/24" dev eth0
ip link set eth0 up
if [ -n "$guest_address" ]; then
    echo "guest${guest_address##*.}" >/proc/sys/kernel/hostname
    echo "$guest_address guest${guest_address##*.}" >>/etc/hosts
else
    ip route add default via 10.0.2.2
fi
for port in /sys/class/virtio-ports/*; do ln -s "${port##*/}" "/dev/$(cat "$port/name")"; done
cd /root
run() {
    if [ -n "$guest_udev" ]; then
        modprobe dm_mod
        /usr/lib/systemd/systemd-udevd --daemon 2>/run/udevd.log
        udevadm trigger --action=add --subsystem-match=block --settle
    fi
    bash /script </dev/null 2>&1 | cat >/dev/output # a port is one process' at a time
    echo "${PIPESTATUS[0]}" >/dev/status
    echo o >/proc/sysrq-trigger
    while :; do :; done # until it does
}
[ -n "$guest_systemd" ] || run
{
    until [ -S /run/systemd/private ]; do sleep 0.2; done
    run
} &
exec /usr/lib/systemd/systemd --unit=basic.target
SECOND
    chmod +x "$2/init"
}

prepare() {
    local key work size
    key=$(declare -f fetch unpack plain_modules first_stage; echo "$packages $unneeded $first_modules $kernel_package")
    [ "$(cat "$kept/key" 2>/dev/null)" != "$key" ] || return 0
    echo "Making a guest in $kept" >&2
    rm -rf "$kept/key" "$kept"/work.*
    work=$(mktemp -d "$kept/work.XXXXXX")
    mkdir "$work/packages"
    fetch "$work/packages"
    unpack "$work/packages" "$work/root" && mv "$work"/root/boot/vmlinuz-* "$kept/kernel" && rm -r "$work/root/boot" &&
        (cd "$work"/root/usr/lib/modules/*/kernel && rm -rf sound drivers/{gpu,"$no_drivers",scsi,net/ethernet,media,usb,hid}) &&
        plain_modules "$work/root" && first_stage "$work/root" "$work/first" &&
        (cd "$work/first" && find . | cpio -o -H newc --quiet) >"$kept/first.cpio" &&
        size=$(du -sk "$work/root" | cut -f1) && rm -f "$kept/root.img" &&
        mke2fs -q -t ext4 -O ^has_journal -E root_owner=0:0 -d "$work/root" "$kept/root.img" $((size * 5 / 4 + 65536))k &&
        echo "$key" >"$kept/key"
    local rc=$?
    rm -rf "$work"
    [ $rc = 0 ] || { echo "error: no guest could be made of Debian's packages" >&2; exit 1; }
}

for tool in qemu-system-x86_64 cpio mke2fs depmod apt-get xz strip; do
    command -v $tool >/dev/null || skip "no $tool"
done
mkdir -p "$kept"
exec 9>"$kept/lock"
flock 9
prepare
exec 9>&-
[ "$script" != - ] || exit 0

# ---- One run ----

dir=$(mktemp -d "${TMPDIR:-/tmp}/skerry-guest-XXXXXX")
qemu="" reader=""
finish() {
    [ -z "$qemu" ] || kill -KILL "$qemu" 2>/dev/null
    [ -z "$reader" ] || kill "$reader" 2>/dev/null
    rm -rf "$dir"
}
trap finish EXIT
trap 'exit 130' INT TERM

mkdir -p "$dir/more/x"
cp "$script" "$dir/more/script"
[ -z "$files" ] || cp -a "$files/." "$dir/more/x/"
if [ -n "$systemd" ]; then
    mkdir "$dir/more/x/units"
    echo '[Unit]' | tee "$dir"/more/x/units/{sysinit,basic,multi-user}.target >/dev/null
fi
{ cat "$kept/first.cpio" && (cd "$dir/more" && find . | cpio -o -H newc -R 0:0 --quiet); } >"$dir/initrd"

port() { # NAME CHARDEV: /dev/NAME there
    ports+=(-chardev "$2,id=$1" -device "virtserialport,chardev=$1,name=$1")
}
network=user,ipv6=off mac=52:54:00:12:34:56
if [ -n "$bridge" ]; then
    [ -w /dev/net/tun ] || skip "no access to /dev/net/tun"
    # QEMU creates the tap device, so it disappears however QEMU ends.
    printf '#!/bin/bash\nexec ip link set "$1" master %q up\n' "$bridge" >"$dir/ifup"
    chmod +x "$dir/ifup"
    network=tap,script=$dir/ifup,downscript=no
    printf -v mac 52:54:00:00:00:%02x "${address##*.}"
fi
ports=()
mkfifo "$dir/output"
port output "file,path=$dir/output"
port status "file,path=$dir/status"
[ -z "$host" ] || port host "pipe,path=$host"
cat "$dir/output" &
reader=$!
# cx16=off: an interrupt just after an emulated cmpxchg16b can find garbage in the flags, and the kernel panics.
cpu=max,la57=off,smap=off,smep=off,pcid=off,cx16=off
# QEMU emulates `rep movsb` byte by byte, and wide registers with their saved state slowly.
cpu=$cpu,erms=off,fsrm=off,avx=off,avx2=off,fma=off,f16c=off,vaes=off,xsave=off,mpx=off,pku=off
no_hardening="mitigations=off nokaslr init_on_alloc=0 hardened_usercopy=off randomize_kstack_offset=off"
# norandmaps: QEMU reuses translated code only at the same address, so it would translate libc again for every process.
qemu-system-x86_64 -M q35,usb=off,sata=off,smbus=off -accel tcg,thread=multi,tb-size=512 -smp 1 -m 1024 \
    -cpu "$cpu" -nodefaults -no-user-config -display none -no-reboot \
    -kernel "$kept/kernel" -initrd "$dir/initrd" \
    -append "console=ttyS0 quiet loglevel=5 panic=-1 no_timer_check $no_hardening audit=0 tsc=$tsc net.ifnames=0 \
        norandmaps cryptomgr.notests guest_address=$address guest_udev=$udev guest_systemd=$systemd \
        ${systemd:+SYSTEMD_UNIT_PATH=/etc/systemd/system:/x/units}" \
    -serial "file:$dir/console" -drive "file=$kept/root.img,format=raw,if=virtio,readonly=on,file.locking=off" \
    -netdev "$network,id=net" -device "virtio-net-pci,netdev=net,mac=$mac,romfile=" -device virtio-rng-pci \
    -device virtio-serial-pci "${ports[@]}" "${more[@]}" </dev/null 2>"$dir/errors" &
qemu=$!
for _ in $(seq $((seconds * 5))); do
    kill -0 $qemu 2>/dev/null || break
    sleep 0.2
done
rc=$(cat "$dir/status" 2>/dev/null)
if kill -0 $qemu 2>/dev/null; then
    rc=${rc:-124}
    kill -KILL $qemu
fi
wait $qemu 2>/dev/null
qemu=""
: <>"$dir/output" # a reader that still waits for a writer sees the end
wait $reader
reader=""
[ "${rc:-125}" = 0 ] || { cat "$dir/errors" && tail -n 20 "$dir/console"; } >&2
exit "${rc:-125}"
