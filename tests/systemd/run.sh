#!/bin/bash
# The Debian package under real systemd, in an emulated machine that boots three times. steps.sh runs inside it.
#
#   tests/systemd/run.sh BUILD_DIR [STEP...]      needs root, and a Debian mirror the first time
#
# With STEPs, only these run, after install and upgrade. A failed step does not end the run.
#
#   SKERRY_DEB, SKERRY_OLD_DEB   the package to test and that of the last release; both are built unless given
#   SKERRY_GUEST_DIR             the root file system is cached in $SKERRY_GUEST_DIR-systemd
#   SKERRY_GUEST_LOGS            a directory in which to keep each boot's console and output
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../process/lib.sh"
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/process/upgrade/release.sh
. "$here/../process/upgrade/release.sh"
PATH=$PATH:/usr/sbin:/sbin
[ "$(id -u)" = 0 ] || skip "needs root"
need mmdebstrap cpack mke2fs debugfs depmod systemctl qemu-system-x86_64
shift

boots=(
    "install upgrade kill_mapping stop_mapping pid_namespace node_unit logout mount_images"
    "login_without_cluster cluster_returns clean_unmount"
    "normal_boot removal reinstall"
)
for step in "$@"; do [[ " ${boots[*]} " = *" $step "* ]] || fail "no step $step; choose from: ${boots[*]}"; done
selected="install upgrade ${*:-${boots[*]}}"
[[ $selected != *clean_unmount* ]] || selected+=" mount_images cluster_returns"
cache=${SKERRY_GUEST_DIR:-/var/tmp/skerry-guest-0}-systemd
logs=${SKERRY_GUEST_LOGS:-$dir}

# package BUILD_DIR INTO
package() { (cd "$1" && cpack -G DEB -B "$2") >"$dir/cpack.out" 2>&1 || fail "cpack in $1"; }

package_release() {
    ! compgen -G "$cache/$last_release/*.deb" >/dev/null || return 0
    mkdir "$dir/release"
    git -C "$here/../.." archive "$last_release" | tar -x -C "$dir/release" || skip "git does not have the last release"
    (cd "$dir/release" && cmake --preset release) >"$dir/cmake.out" 2>&1 || skip "the last release cannot be built"
    package "$dir/release/build" "$cache/$last_release"
}

make_disks() {
    "$here/make_root.sh" "$cache" "$dir"/{old,new}.deb >"$dir/root.out" 2>&1 || fail "no root file system"
    cp --sparse=always "$cache/root.img" "$dir/root.img"
    truncate -s 1G "$dir/disk.img"
    cat >"$dir/steps.service" <<'UNIT'
[Service]
ExecStart=/bin/bash /root/steps.sh
StandardOutput=file:/dev/ttyS1
PassEnvironment=STEPS
UNIT
    debugfs -w -f - "$dir/root.img" >"$dir/debugfs" 2>&1 <<COMMANDS
write "$dir/old.deb" /root/old.deb
write "$dir/new.deb" /root/new.deb
write "$here/steps.sh" /root/steps.sh
write "$dir/steps.service" /etc/systemd/system/steps.service
COMMANDS
}

# is_ending NUMBER QEMU_PID
is_ending() { has_no_files "$2" || grep -aq 'powering off\|Kernel panic' "$logs"/{output,console}."$1"; }

# boot NUMBER STEP,STEP...: with -icount, an instruction takes 1 ns of the guest's time, however slow the emulator is.
boot() {
    local options="root=/dev/nvme0n1 rootwait rw console=ttyS0 loglevel=5 panic=-1 no_timer_check mitigations=off audit=0"
    local qemu
    options+=" nokaslr norandmaps cryptomgr.notests nbd.nbds_max=6"
    [ "$1" != 1 ] || options+=" cluster_down"
    : >"$logs/output.$1"
    timeout 1200 qemu-system-x86_64 -M q35,usb=off,sata=off,smbus=off -accel tcg,tb-size=512 -icount shift=0 -m 1536 \
        -cpu max,la57=off,smap=off,smep=off,pcid=off -nodefaults -no-user-config -display none -no-reboot \
        -kernel "$cache/kernel" -append "$options systemd.wants=steps.service STEPS=$2" \
        -serial "file:$logs/console.$1" -serial "file:$logs/output.$1" \
        -drive "file=$dir/root.img,format=raw,if=none,id=root,cache=unsafe" -device nvme,drive=root,serial=root \
        -drive "file=$dir/disk.img,format=raw,if=virtio,cache=unsafe" </dev/null &
    qemu=$!
    pids=("$qemu")
    tail -n +1 -f --pid=$qemu "$logs/output.$1" &
    until_true 1200 is_ending "$1" $qemu || true
    until_true 240 has_no_files $qemu || kill $qemu
    wait
    pids=()
}

[ -n "${SKERRY_DEB:-}" ] || package "$build" "$dir/made"
[ -n "${SKERRY_OLD_DEB:-}" ] || package_release
cp "${SKERRY_DEB:-$(echo "$dir"/made/*.deb)}" "$dir/new.deb"
cp "${SKERRY_OLD_DEB:-$(echo "$cache/$last_release"/*.deb)}" "$dir/old.deb"
mkdir -p "$logs"
make_disks

failed=()
for n in "${!boots[@]}"; do
    steps=()
    for step in ${boots[n]}; do [[ " $selected " != *" $step "* ]] || steps+=("$step"); done
    [ ${#steps[@]} != 0 ] || continue
    boot "$n" "$(IFS=, && echo "${steps[*]}")"
    for step in "${steps[@]}"; do grep -aq "^ok $step " "$logs/output.$n" || failed+=("$step"); done
    if grep -a -m 5 'I/O error.*WRITE\|ordering cycle\|Failed unmounting.*srv' "$logs/console.$n" || ! grep -aq 'Power down' "$logs/console.$n"; then
        tail -c 1500 "$logs/console.$n"
        failed+=("poweroff.$n")
    fi
    [[ " ${failed[*]} " != *" install "* ]] || break
done
[ ${#failed[@]} = 0 ] || fail "${failed[*]}"
echo "all steps passed, and each poweroff was clean"
