#!/bin/bash
# Runs in the guest of run.sh: the steps in $STEPS, then poweroff. The machine is a cluster of one node.
#
#   image    mounted at /srv/IMAGE by
#   old-db   an fstab line without nofail; app.service writes to it
#   new      the fstab line of the current how-to
#   plain    an fstab line with _netdev that names no service
#   before   `skerry mount` of the last release
#   after    `skerry mount`

db_unit='skerry-map@old\x2ddb.service'

# within SECONDS COMMAND...
within() {
    local end=$((SECONDS + $1))
    until "${@:2}" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        sleep 1
    done
}

fails() { ! "$@"; }
property() { systemctl show --value -p "$2" "$1"; }
device_of() { grep -lx "skerry $1" /sys/block/nbd*/backend | sed 's|/sys/block|/dev|; s|/backend||'; }
has_its_file() { [ "$(cat "/srv/$1/file")" = "$1" ]; }
was_refused_twice() { [ "$(journalctl -u skerry-map@refused | grep -c 'may not open')" -ge 2 ]; }

# add_to_fstab IMAGE OPTIONS
add_to_fstab() {
    skerry map "$1" --persist
    mkfs.ext4 -q "$(device_of "$1")"
    echo "UUID=$(blkid -p -s UUID -o value "$(device_of "$1")") /srv/$1 ext4 $2 0 0" >>/etc/fstab
}

app_writes() {
    local before
    before=$(cat /run/app.times)
    sleep 0.2
    [ "$(cat /run/app.times)" != "$before" ]
}

# ---- First boot ----

step_install() {
    echo DefaultDeviceTimeoutSec=50 >>/etc/systemd/system.conf
    mkdir /etc/systemd/system/skerry.service.d
    printf '%s\n' '[Unit]' 'ConditionKernelCommandLine=|!cluster_down' 'ConditionPathExists=|/run/cluster_up' \
        >/etc/systemd/system/skerry.service.d/outage.conf
    cat >/root/app <<'APP'
touch /srv/old-db/log
chattr +S /srv/old-db/log # synchronous writes
while echo line >>/srv/old-db/log; do
    echo "$EPOCHREALTIME" >>/run/app.times
    sleep 0.1
done
APP
    printf '%s\n' '[Unit]' RequiresMountsFor=/srv/old-db '[Service]' 'ExecStart=/bin/bash -e /root/app' \
        >/etc/systemd/system/app.service

    dpkg -i /root/old.deb
    skerry init --replicas 1 --service --disk /dev/vda
    for image in old-db new plain before after vm; do
        skerry image create $image 16M
        mkdir /srv/$image
    done
    add_to_fstab old-db "_netdev,x-systemd.requires=$db_unit"
    add_to_fstab new _netdev,nofail,x-systemd.requires=skerry-map@new.service,x-systemd.device-timeout=0
    add_to_fstab plain _netdev,nofail
    systemctl daemon-reload
    systemctl start /srv/{old-db,new,plain} app
    skerry mount before /srv/before --mkfs ext4
    for image in old-db new plain before; do echo $image >/srv/$image/file; done
    skerry vhost vm /run/skerry-map/vm.sock --persist
    sync
}

step_upgrade() {
    before=$(systemctl show -p MainPID skerry "$db_unit" app)
    dpkg -i /root/new.deb
    [ "$(systemctl show -p MainPID skerry "$db_unit" app)" = "$before" ]
    systemctl restart skerry
    within 30 app_writes
    sync
}

# First the process of the old release, then a new one, then one with a write in flight.
step_kill_mapping() {
    app=$(property app MainPID)
    for round in old new in_flight; do
        pid=$(property "$db_unit" MainPID)
        [ "$pid" != 0 ]
        echo "$EPOCHREALTIME" >/run/app.times
        [ $round != in_flight ] || { kill -STOP "$pid" && sleep 0.15; }
        kill -KILL "$pid"
        sleep 3
        within 10 app_writes
        [ "$(property app MainPID)" = "$app" ]
        pause=$(awk 'NR > 1 && $1 - last > max { max = $1 - last } { last = $1 } END { printf "%d", max * 1000 }' /run/app.times)
        echo "$round: writes paused for $pause ms" >&3
        [ "$pause" -lt 2000 ]
    done
}

step_stop_mapping() {
    # A process that is killed while it is being stopped stays stopped.
    mkdir /run/systemd/system/skerry-map@vm.service.d
    printf '%s\n' '[Service]' KillSignal=SIGKILL >/run/systemd/system/skerry-map@vm.service.d/kill.conf
    systemctl daemon-reload
    systemctl stop skerry-map@vm
    sleep 2
    [ "$(property skerry-map@vm MainPID)" = 0 ]

    # A missing image is not retried. A refused one is, until it is unmapped.
    fails skerry map missing
    [ "$(property skerry-map@missing ActiveState)" = failed ]
    skerry image create refused 16M
    skerry image allow refused 192.0.2.1
    fails timeout 2 skerry map refused --persist
    within 10 was_refused_twice
    skerry unmap refused
    sleep 1
    [[ $(property skerry-map@refused ActiveState) =~ ^(failed|inactive)$ ]]
}

step_pid_namespace() {
    skerry image create spare 16M
    skerry map spare --foreground &
    within 20 sh -c 'skerry maps | grep "^spare .*yes *$"'
    unshare --pid --fork skerry maps | grep '^spare .*yes *$'
    unshare --pid --fork skerry unmap spare
    [ -z "$(device_of spare)" ]
    wait $!
}

step_node_unit() {
    property skerry Before | grep -w remote-fs-pre.target | grep -w libvirt-guests.service
    grep infiniband_verbs /proc/devices
}

# logind cleans up after a user who has no session and no longer lingers, as it does at the last logout.
step_logout() {
    useradd alice
    file=/dev/shm/skerry-$(id -u alice)-cluster-image
    loginctl enable-linger alice
    install -o alice -m 600 /dev/null "$file"
    loginctl disable-linger alice
    within 30 fails loginctl show-user alice
    [ -e "$file" ]
}

# The files are still in the page cache at poweroff, and a slow service holds one file system.
step_mount_images() {
    skerry mount after /srv/after --mkfs ext4
    systemd-run -p WorkingDirectory=/srv/after -p 'ExecStop=/bin/sh -c "sleep 3; echo after >file"' sleep infinity
    echo late >/srv/before/late
    property srv-after.mount After | grep -w remote-fs-pre.target
}

# ---- Second boot: the node does not start ----

# The fstab line without nofail holds the boot for systemd's device timeout, which is 50 s here.
step_login_without_cluster() {
    sleep 30
    within 15 systemctl is-active remote-fs-pre.target
    within 40 test ! -e /run/nologin
    within 20 systemctl is-active multi-user.target
    systemctl is-active serial-getty@ttyS0
    [ "$(property skerry-map@new ActiveState)" = activating ]
}

step_cluster_returns() {
    touch /run/cluster_up
    systemctl start skerry
    within 60 has_its_file new
    systemctl start /srv/{old-db,plain}
    has_its_file old-db
    has_its_file plain
    systemctl is-active skerry-map@plain.target
}

step_clean_unmount() {
    for image in before after; do skerry mount $image /srv/$image; done
    dmesg | fails grep 'nbd.*recovery'
    has_its_file after
    [ "$(cat /srv/before/late)" = late ]
}

# ---- Third boot ----

step_normal_boot() {
    within 25 systemctl is-active multi-user.target
    systemctl is-active skerry
    [ -S /run/skerry-map/vm.sock ]
    for image in old-db new plain; do
        within 10 has_its_file $image
        echo more >/srv/$image/more
        sync -f /srv/$image/more
    done
    dmesg | fails grep 'nbd.*recovery'
    [ -z "$(systemctl --failed --no-legend 'skerry*')" ]
}

step_removal() {
    within 60 has_its_file plain
    fails dpkg -r skerry </srv/plain/file # which keeps that file system busy
    systemctl is-active skerry
    echo more >>/srv/plain/more
    sync -f /srv/plain/more

    dpkg -r skerry
    [ -z "$(find /etc/systemd/system -type l -name 'skerry*')" ]
    fails grep -sx skerry /proc/[0-9]*/comm
    fails grep /dev/nbd /proc/mounts
    within 5 fails compgen -G '/sys/block/nbd*/pid'
}

step_reinstall() {
    dpkg --purge skerry
    dpkg -i /root/new.deb
    systemctl enable --now skerry
    skerry mount plain /srv/plain
    has_its_file plain
    dmesg | fails grep 'nbd.*recovery'
}

if [ $# = 1 ]; then
    set -eE
    trap 'echo "line $LINENO: $BASH_COMMAND" >&2' ERR
    "step_$1"
    exit
fi

for step in ${STEPS//,/ }; do
    begin=$SECONDS
    if timeout 180 bash "$0" "$step" 3>&1 >/run/step.log 2>&1; then
        echo "ok $step ($((SECONDS - begin)) s)"
    else
        echo "FAILED $step"
        tail -n 15 /run/step.log
        journalctl -b -n 40 --no-pager -o short-monotonic
    fi
done
sync -f /
echo "powering off"
systemctl poweroff
