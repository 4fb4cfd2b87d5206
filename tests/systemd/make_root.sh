#!/bin/bash
# Builds DIR/kernel and DIR/root.img: a minimal Debian 12 with systemd and the dependencies of the given packages.
# Does nothing if DIR is up to date.
#
#   tests/systemd/make_root.sh DIR DEB...
set -euo pipefail
cache=$1
shift

libraries=$(for deb in "$@"; do dpkg-deb -f "$deb" Depends; done | tr , '\n' | awk '{ print $1 }' | sort -u | paste -sd,)
packages=systemd-sysv,udev,dbus,kmod,e2fsprogs,$libraries
key="$(sha256sum <"$0") $packages"
mkdir -p "$cache"
exec 9>"$cache/lock"
flock 9
[ "$(cat "$cache/key" 2>/dev/null)" != "$key" ] || exit 0

rm -f "$cache"/{key,root.img}
work=$(mktemp -d "$cache/work.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
chmod 755 "$work"
cd "$work"
mmdebstrap --quiet --variant=essential --include="$packages" --dpkgopt=force-unsafe-io bookworm root

# This kernel has NVMe and ext4 built in, so it needs no initramfs and is only unpacked.
apt-get -qq -o APT::Sandbox::User=root download \
    "$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends:/ && !seen++ { print $2 }')"
dpkg-deb --fsys-tarfile linux-image-*.deb | tar -C root --keep-directory-symlink -xf -
mv root/boot/vmlinuz-* "$cache/kernel"
depmod -b root "$(ls root/usr/lib/modules)"

echo guest >root/etc/hostname
: >root/etc/resolv.conf
systemd-machine-id-setup --root=root
# These only cost emulated time.
systemctl --quiet --root=root mask timers.target e2scrub_reap.service getty-static.service ldconfig.service
mke2fs -q -t ext4 -E lazy_itable_init=0 -d root "$cache/root.img" 1G
echo "$key" >"$cache/key"
