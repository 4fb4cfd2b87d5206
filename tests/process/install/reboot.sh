#!/bin/bash
# A machine that is started again, with Debian 12's own systemd and kernel, and the package as apt installs it: the node
# is back, the file system on an image of the cluster is mounted, and what is served to virtual machines is served.
#
#   tests/process/install/reboot.sh BUILD_DIR      needs root, mmdebstrap, the packages' mirror, and 3 GB in TMPDIR
#
# The machine is emulated, so this takes some minutes. By hand: tests/run.sh does not run it.
. "$(dirname "$0")/../lib.sh"
PATH=$PATH:/usr/sbin:/sbin
need mmdebstrap cpack mke2fs qemu-system-x86_64

(cd "$build" && rm -rf install && cpack -G DEB -B "$dir/made") >"$dir/cpack.out" 2>&1 || fail "cpack"

# ---- What the machine does, at its first start and at its second one ----

mkdir -p "$dir/put"
cat >"$dir/put/first" <<'GUEST'
set -ex
skerry init --replicas 1 --service --disk /dev/vdb
skerry image create files 128M
skerry image create disk 64M
skerry map files --persist
mkfs.ext4 -q /dev/nbd0
echo "UUID=$(blkid -s UUID -o value /dev/nbd0) /srv ext4 _netdev,nofail 0 0" >>/etc/fstab
mount /dev/nbd0 /srv
echo "what was there" >/srv/file
skerry vhost disk /run/skerry-map/disk.sock --persist
skerry maps
GUEST
cat >"$dir/put/second" <<'GUEST'
set -ex
systemctl is-active skerry.service
skerry maps
findmnt /srv
test "$(cat /srv/file)" = "what was there"
test -S /run/skerry-map/disk.sock
echo more >>/srv/file && sync -f /srv/file
systemctl --failed --no-legend
test -z "$(systemctl --failed --no-legend --plain 'skerry*')"
GUEST
cat >"$dir/put/stage" <<'GUEST'
#!/bin/bash
# Of tests/process/install/reboot.sh.
stage=second
[ -e /root/first.done ] || stage=first
bash /root/$stage && touch /root/$stage.done && echo "stage $stage is done"
systemctl poweroff
GUEST
cat >"$dir/put/stage.service" <<'GUEST'
[Unit]
After=multi-user.target remote-fs.target
[Service]
Type=idle
ExecStart=/bin/bash /root/stage
StandardOutput=tty
StandardError=tty
TTYPath=/dev/ttyS0
[Install]
WantedBy=default.target
GUEST

# ---- Its disks ----

cat >"$dir/customize" <<'HOST'
#!/bin/bash
set -e
cp "$PUT"/{first,second,stage} "$1/root/"
cp "$PUT/stage.service" "$1/etc/systemd/system/"
cp "$PUT"/../made/skerry_*.deb "$1/root/skerry.deb"
chroot "$1" apt-get install -y /root/skerry.deb
systemctl --root="$1" enable stage.service
echo one >"$1/etc/hostname"
printf '[Match]\nName=e*\n[Network]\nDHCP=yes\n' >"$1/etc/systemd/network/all.network"
systemctl --root="$1" enable systemd-networkd.service
HOST
chmod +x "$dir/customize"
PUT=$dir/put mmdebstrap --variant=minbase --customize-hook="$dir/customize" \
    --include=systemd-sysv,udev,dbus,linux-image-cloud-amd64,initramfs-tools,iproute2,e2fsprogs,kmod \
    bookworm "$dir/root" >"$dir/debian.out" 2>&1 || { tail -n 20 "$dir/debian.out"; fail "no Debian with the package"; }
cp "$dir"/root/boot/vmlinuz-* "$dir/kernel"
cp "$dir"/root/boot/initrd.img-* "$dir/initrd"
mke2fs -q -t ext4 -d "$dir/root" "$dir/system" 2500M || fail "no disk"
rm -rf "$dir/root"
truncate -s 1G "$dir/disk"

# ---- Two starts ----

for stage in first second; do
    timeout 900 qemu-system-x86_64 -M q35 -accel tcg,thread=multi -smp 2 -m 1536 -cpu max,la57=off -nodefaults \
        -display none -no-reboot -kernel "$dir/kernel" -initrd "$dir/initrd" \
        -append "root=/dev/vda rw console=ttyS0 quiet panic=-1 mitigations=off net.ifnames=0" \
        -serial "file:$dir/$stage.console" -drive "file=$dir/system,format=raw,if=virtio" \
        -drive "file=$dir/disk,format=raw,if=virtio" -netdev user,id=net -device virtio-net-pci,netdev=net,romfile= \
        -device virtio-rng-pci </dev/null || fail "the machine did not end: $(tail -n 30 "$dir/$stage.console")"
    grep -a "^stage $stage is done" "$dir/$stage.console" || { tail -n 60 "$dir/$stage.console"; fail "the $stage start"; }
done
echo "after a start of the machine, its node, mapped images and their file systems are there"
