# In a guest: Linux itself uses images, by the lines of the page that ../vm.sh has left in /x.
# shellcheck shell=bash
set -eu
modprobe nbd
sh -eux /x/nbd-client
sh -eux /x/qemu-nbd
busybox sh /x/write.sh /mnt/file
umount /mnt
blkdiscard /dev/nbd0
qemu-nbd --disconnect /dev/nbd0
echo over
