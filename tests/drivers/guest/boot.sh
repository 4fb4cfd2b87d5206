# shellcheck shell=bash
# In a guest: sets up a hypervisor, then runs the commands that bin/ssh sends.
set -e
trap 'echo failed' EXIT

chmod a+rX /x /x/pattern*
mv -n /x/lib/* /usr/lib/x86_64-linux-gnu
mv /x/skerry /usr/bin/skerry
mv /x/vm.sh /usr/bin/vm
mv /x/virsh.sh /usr/bin/virsh
printf '%s\n' skerry:x:200:200::/:/bin/false oneadmin:x:201:6::/tmp:/bin/sh >>/etc/passwd
printf '%s required pam_permit.so\n' auth account session | tee /etc/pam.d/sudo >/etc/pam.d/other
install -m 440 /x/skerry-opennebula /etc/sudoers
install -D -t /usr/lib/skerry-opennebula /x/device
mv "/x/$HOSTNAME" /var/lib/skerry
ln -s busybox /usr/bin/gzip
mv /x/lvmlocal.conf /etc/lvm
mv /x/59-skerry.rules /usr/lib/udev/rules.d
udevadm control --reload
modprobe nbd nbds_max=2 # further devices appear while they are being mapped

if [ -d /run/systemd/system ]; then
    install -D -t /usr/lib/skerry /x/map-helper
    sed -i 's,@SKERRY_BINDIR@,/usr/bin,; s,@CMAKE_INSTALL_PREFIX@,/usr,' /x/skerry-map@.service
    # An emulator takes seconds to set up the sandbox, which tests/systemd covers. Nice= outruns the polling `skerry map`.
    sed -i '/^DevicePolicy=/,/^SystemCallErrorNumber=/c Nice=-15' /x/skerry-map@.service
    mv /x/skerry-map@.* /etc/systemd/system
fi

busybox nc -ll -p 22 -e /bin/dash /x/serve.sh &
until grep -q ':0016 ' /proc/net/tcp /proc/net/tcp6; do sleep 0.2; done
echo ready
wait
