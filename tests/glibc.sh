#!/bin/bash
# Builds Skerry with nothing of this system's compiler or libraries, and runs the core tests on that build. From conda-forge,
# it gets glibc 2.34 and the headers of Linux 5.14 (both as in RHEL 9), gcc 14, and recent releases of all libraries.
# The programs run on that glibc, too. Everything goes into build-glibc/.
#
#   tests/glibc.sh [NAME...]      the stages or tests to run, as for tests/run.sh (default: core)
set -euo pipefail
cd "$(dirname "$0")/.."
[ "$(uname -m)" = x86_64 ] || { echo "skipped: needs x86-64"; exit 77; }
command -v micromamba >/dev/null || { echo "skipped: no micromamba"; exit 77; }

packages=(sysroot_linux-64=2.34 gcc_linux-64=14 cmocka=2.0 expat=2.8 gmp=6.3 gnutls=3.8 isa-l=2.32 jansson=2.15 libcurl=8
    libgcrypt-devel=1.12 libmicrohttpd=1.0 libnfs=6.0 libnghttp2=1.68 libnl=3.11 libsqlite=3.54 liburing=2.14 libuv=1.52
    msgpack-c=6.1 nettle=3.10 protobuf-c=1.5 util-linux=2.42 zstd=1.5 zlib)
build="build-glibc"
prefix=$PWD/$build/conda
target=x86_64-conda-linux-gnu
glibc=$prefix/$target/sysroot/lib64

if [ "$(cat "$build/packages" 2>/dev/null)" != "${packages[*]}" ]; then
    rm -rf "$build"
    micromamba create -q -y -p "$prefix" --override-channels -c conda-forge "${packages[@]}"
    mkdir "$build/bin"
    ln -s "$prefix"/bin/{protoc,protoc-gen-c} "$build/bin" # its other programs must not replace those that the tests use
    echo "${packages[*]}" >"$build/packages"
fi

export PATH=$PWD/$build/bin:$PATH PKG_CONFIG_LIBDIR=$prefix/lib/pkgconfig CC=$prefix/bin/$target-gcc
# An RPATH, unlike a RUNPATH, also serves the libraries' own libraries.
export LDFLAGS="-Wl,--disable-new-dtags,-rpath,$glibc:$prefix/lib,--dynamic-linker=$glibc/ld-linux-x86-64.so.2"
unset CI # which makes warnings errors, and cmocka 2 deprecates assertions that Debian 12's has no successors for
tests/run.sh --build-dir "$build" hardened "${@:-core}" # the first one builds the program

foreign=$("$glibc/ld-linux-x86-64.so.2" --list "$build/skerry" | grep -vF -e "$prefix/" -e linux-vdso || true)
[ -z "$foreign" ] || { echo "FAILED: it loads libraries of this system: $foreign"; exit 1; }
