# In a guest, as on a fresh Debian: the volume and a folder of it are mounted with no option at all, and another machine
# does the same. /x/names are this one's name and the other's. See ../nfs_ports.sh.
# shellcheck shell=bash
set -eux
read -r me other </x/names
echo "$me" >/proc/sys/kernel/hostname # both come from one address

# Debian's own start does this; without `nolock`, mount needs it.
echo "_rpc:x:100:65534::/run/rpcbind:/usr/sbin/nologin" >>/etc/passwd
mkdir /run/rpcbind
rpcbind -w

showmount -e 10.0.2.2 | grep '^/home '
mount 10.0.2.2:/home /mnt
grep ' /mnt .*vers=4\.2' /proc/mounts
mkdir -p "/mnt/projects/$me"
echo "hello from $me" >"/mnt/$me"
for _ in $(seq 600); do
    ls /mnt >/tmp/names
    ! grep -qx "$other" /tmp/names || break
    sleep 0.2
done
[ "$(cat "/mnt/$other")" = "hello from $other" ]
cp "/mnt/$me" "/mnt/projects/$me/file"
timeout 30 flock --nonblock "/mnt/projects/$me/file" true
umount /mnt

for options in defaults vers=3; do
    mount -o $options "10.0.2.2:/home/projects/$me" /mnt
    [ "$(cat /mnt/file)" = "hello from $me" ]
    umount /mnt
done
