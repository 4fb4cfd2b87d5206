#!/bin/bash
# arm64 without such a machine. All of src/ is cross-compiled, with warnings as errors. In qemu-user, that build then passes
# the unit tests of erasure coding and checksums, runs the quickstart, and exchanges disks with the native build.
# Compiler, libraries and emulator are Debian 12's, unpacked into BUILD_DIR/arm64. The emulator has no io_uring.
#
#   tests/arm64.sh BUILD_DIR [UNIT_TEST...]      default: test_osd_code test_osd_shards test_base_crc test_base_crc32c
#
# Exit 77: the packages cannot be had, or Linux is older than 6.7, which gave user namespaces their own binfmt_misc.
set -euo pipefail
top=$(cd "$(dirname "$0")/.." && pwd)
build=$(realpath -e "${1:?"usage: $0 BUILD_DIR [UNIT_TEST...]"}")
dir=$build/arm64 tools=$build/arm64/tools root=$build/arm64/root
shift
[ $# -gt 0 ] || set -- test_osd_code test_osd_shards test_base_crc test_base_crc32c
# shellcheck source=deploy/packages.sh
. "$top/deploy/packages.sh"

# unpack ARCHITECTURE INTO STATUS_FILE PACKAGE...: with what they need beyond that status, by an apt of its own.
unpack() {
    local apt=$dir/apt-$1 deb
    mkdir -p "$apt"/{lists,archives}/partial "$2"
    cat >"$apt/conf" <<CONF
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
#clear APT::Architectures;
APT { Architecture "$1"; Architectures { "$1"; }; Sandbox::User "$(id -un)"; Install-Recommends "false"; };
Dir { State "$apt"; State::status "$3"; Cache "$apt"; Log "$apt"; };
Acquire::Languages "none";
Debug::NoLocking "true";
CONF
    apt-get -c "$apt/conf" update >"$apt/log" 2>&1 || true # not every source has every architecture
    apt-get -c "$apt/conf" -y --download-only install "${@:4}" >>"$apt/log" 2>&1 || {
        echo "skipped: no packages for $1: $(tail -n 1 "$apt/log")"
        exit 77
    }
    for deb in "$apt"/archives/*.deb; do [ ! -e "$deb" ] || dpkg-deb -x "$deb" "$2"; done
}

fetch_tools() {
    local libraries link
    rm -rf "$dir"
    mkdir "$dir"
    mapfile -t libraries < <(grep -o '[a-z0-9-]*-dev' <<<"$PACKAGES_BUILD libcmocka-dev")
    : >"$dir/nothing"
    cp /var/lib/dpkg/status "$dir/installed"
    unpack "$(dpkg --print-architecture)" "$tools" "$dir/installed" gcc-aarch64-linux-gnu qemu-user-static
    unpack arm64 "$root" "$dir/nothing" "${libraries[@]}"
    find "$root" -type l -lname '/*' -print0 | while IFS= read -r -d '' link; do ln -sfn "$root$(readlink "$link")" "$link"; done
    # The compiler's own C library names its parts by absolute paths, which are looked for in the root.
    ln -s "$tools/usr/aarch64-linux-gnu" "$root/usr/aarch64-linux-gnu"
    rm -rf "$tools"/usr/aarch64-linux-gnu/lib/lib[cm].so "$dir"/apt-*
}

# The emulator has no pwritev2() either, which log devices need for RWF_DSYNC. So the cross build links this one.
compile_pwritev2() { # OBJECT
    aarch64-linux-gnu-gcc --sysroot="$root" -D_GNU_SOURCE -c -o "$1" -xc - <<'C'
#include <sys/uio.h>
#include <unistd.h>

ssize_t pwritev2(int fd, const struct iovec *iov, int count, off_t offset, int flags)
{
    const ssize_t written = pwritev(fd, iov, count, offset);

    return written > 0 && (flags & RWF_DSYNC) && fdatasync(fd) < 0 ? -1 : written;
}
C
}

cross_build() { # TARGET...
    local -x LD_LIBRARY_PATH PKG_CONFIG_SYSROOT_DIR=$root
    local -x PKG_CONFIG_LIBDIR=$root/usr/lib/aarch64-linux-gnu/pkgconfig:$root/usr/share/pkgconfig
    LD_LIBRARY_PATH=$tools/usr/lib/$(gcc -dumpmachine)
    compile_pwritev2 "$dir/pwritev2.o"
    cmake -G Ninja -S "$top" -B "$dir/build" --log-level=WARNING -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_SYSTEM_PROCESSOR=aarch64 \
        -DCMAKE_C_COMPILER=aarch64-linux-gnu-gcc -DCMAKE_SYSROOT="$root" -DCMAKE_C_FLAGS_RELWITHDEBINFO="-O2 -DNDEBUG" \
        -DCMAKE_FIND_ROOT_PATH_MODE_PROGRAM=NEVER -DSKERRY_WERROR=ON \
        -DCMAKE_EXE_LINKER_FLAGS="$dir/pwritev2.o -Wl,-rpath-link,$root/usr/lib/aarch64-linux-gnu:$root/lib/aarch64-linux-gnu"
    ninja -C "$dir/build" --quiet -k 0 "$@"
}

# emulated COMMAND...: where arm64 programs start like native ones, since skerry starts itself. The host's binfmt_misc is
# not touched. The command runs as an ordinary user.
emulated() {
    local elf_arm64='\x7fELF\x02\x01\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x03\x00\xb7\x00'
    local mask='\xff\xff\xff\xff\xff\xff\xff\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff'
    # shellcheck disable=SC2016 # the inner shell expands them
    unshare --map-root-user --mount bash -ec '
        mount -t binfmt_misc none /proc/sys/fs/binfmt_misc || { echo "skipped: no binfmt_misc in a user namespace"; exit 77; }
        echo "$0" >/proc/sys/fs/binfmt_misc/register
        exec unshare --map-user=1000 --map-group=1000 "$@"' ":arm64:M::$elf_arm64:$mask:$(command -v qemu-aarch64-static):F" "$@"
}

[ -L "$root/usr/aarch64-linux-gnu" ] || fetch_tools
export PATH=$tools/usr/bin:$PATH QEMU_LD_PREFIX=$root
cross_build skerry skerry_lib "$@"
for name in "$@"; do
    for cpu in cortex-a53 max; do # the least and the most that ISA-L can choose from
        echo "$name on $cpu"
        qemu-aarch64-static -cpu $cpu "$dir/build/tests/unit/$name"
    done
done

export QEMU_CPU=neoverse-n1 # a common server CPU, and much faster to emulate than `max`
emulated env PATH="$dir/build:$PATH" "$top/deploy/quickstart.sh" --installed
emulated "$top/tests/process/upgrade/other_cpu.sh" "$build" "$dir/build/skerry"
