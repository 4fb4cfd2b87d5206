#!/bin/bash
# arm64 without such a machine: all of src/ is cross-compiled, with warnings as errors, and the unit tests of erasure coding
# and checksums run in qemu-user. Compiler, libraries and emulator are Debian 12's, unpacked into a temporary directory:
# nothing is installed, and no root is needed.
#
#   tests/arm64.sh [UNIT_TEST...]      default: test_osd_code test_osd_shards test_base_crc test_base_crc32c
#
# Exit 0: all is well; 77: the packages cannot be had.
set -euo pipefail
top=$(cd "$(dirname "$0")/.." && pwd)
dir=$(mktemp -d "${TMPDIR:-/tmp}/skerry-arm64-XXXXXX")
trap 'rm -rf "$dir"' EXIT
trap 'exit 130' INT TERM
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

tools=$dir/tools root=$dir/root
mapfile -t libraries < <(grep -o '[a-z0-9-]*-dev' <<<"$PACKAGES_BUILD libcmocka-dev")
: >"$dir/nothing"
cp /var/lib/dpkg/status "$dir/installed"
unpack "$(dpkg --print-architecture)" "$tools" "$dir/installed" gcc-aarch64-linux-gnu qemu-user-static
unpack arm64 "$root" "$dir/nothing" "${libraries[@]}"
find "$root" -type l -lname '/*' -print0 | while IFS= read -r -d '' link; do ln -sfn "$root$(readlink "$link")" "$link"; done
# The compiler's own C library names its parts by absolute paths, which are looked for in the root.
ln -s "$tools/usr/aarch64-linux-gnu" "$root/usr/aarch64-linux-gnu"
rm -f "$tools"/usr/aarch64-linux-gnu/lib/lib[cm].so

export PATH=$tools/usr/bin:$PATH
LD_LIBRARY_PATH=$tools/usr/lib/$(gcc -dumpmachine)
export LD_LIBRARY_PATH PKG_CONFIG_SYSROOT_DIR=$root
export PKG_CONFIG_LIBDIR=$root/usr/lib/aarch64-linux-gnu/pkgconfig:$root/usr/share/pkgconfig
cmake -G Ninja -S "$top" -B "$dir/build" --log-level=WARNING -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_SYSTEM_PROCESSOR=aarch64 \
    -DCMAKE_C_COMPILER=aarch64-linux-gnu-gcc -DCMAKE_SYSROOT="$root" -DCMAKE_C_FLAGS_RELWITHDEBINFO="-O2 -DNDEBUG" \
    -DSKERRY_WERROR=ON -DCMAKE_EXE_LINKER_FLAGS="-Wl,-rpath-link,$root/usr/lib/aarch64-linux-gnu:$root/lib/aarch64-linux-gnu"
ninja -C "$dir/build" --quiet -k 0 skerry skerry_lib "$@"

run() { qemu-aarch64-static -L "$root" "$@"; }
run "$dir/build/skerry" --version
for name in "$@"; do
    for cpu in cortex-a53 max; do # the least and the most that ISA-L can choose from
        echo "$name on $cpu"
        run -cpu $cpu "$dir/build/tests/unit/$name"
    done
done
echo "arm64: src/ compiles without warnings, and these pass: $*"
