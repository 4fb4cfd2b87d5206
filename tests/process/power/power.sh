#!/bin/bash
# Cuts the power of real nodes under load, and compares what is left with what was acknowledged: see cuts.py.
#
#   tests/process/power/power.sh BUILD_DIR single|cluster|encrypted|upgrade|self_test [--seconds N] [--seed N]
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/../upgrade/release.sh"
[ -w /dev/fuse ] || skip "there is no /dev/fuse"
[ "$(id -u)" = 0 ] || skip "only root can attach loop devices"
need nbdkit nbdfuse losetup
nbdkit python --version >/dev/null 2>&1 || skip "no nbdkit-plugin-python"
/usr/bin/python3 -c "import nbd" || skip "no python3-libnbd"

here=$(cd "$(dirname "$0")" && pwd)
old=$skerry devices=() ports=()
case ${2:-} in
single | self_test) names=(n1) ;;
cluster) names=(n1 n2 n3) ;;
encrypted) names=(n1 n1-log) ;;
upgrade)
    names=(n1)
    release_select d7b88dc7
    release_program
    ;;
*) fail "no such layout: ${2:-}" ;;
esac

PATH=/usr/bin:$PATH nbdkit -f -U "$dir/device.sock" python "$here/device.py" switch="$dir/switch.sock" 2>"$dir/device.log" &
pids+=($!)
until_true 20 test -S "$dir/switch.sock" || fail "no nbdkit"

detach() { [ ${#devices[@]} = 0 ] || losetup -d "${devices[@]}"; }
at_end=(detach)
for name in "${names[@]}"; do
    mkdir "$dir/$name.fuse"
    nbdfuse -C 1 "$dir/$name.fuse/disk" "nbd+unix:///$name?socket=$dir/device.sock" 2>>"$dir/device.log" &
    pids+=($!)
    until_true 20 test -f "$dir/$name.fuse/disk" || skip "nbdfuse cannot mount"
    mounts+=("$dir/$name.fuse")
    # The page cache would outlive a cut.
    device=$(losetup --find --show --direct-io=on "$dir/$name.fuse/disk") || skip "there is no loop device"
    devices+=("$device") node_dirs+=("$dir/$name") ports+=("$(free_port)")
    [ "$(losetup --noheadings --raw --output DIO "$device")" = 1 ] || skip "the loop device has no direct I/O"
done

/usr/bin/python3 -B "$here/cuts.py" "${@:2}" --skerry "$skerry" --first-skerry "$old" --dir "$dir" \
    --devices "${devices[@]}" --ports "${ports[@]}" || fail "power cuts"
