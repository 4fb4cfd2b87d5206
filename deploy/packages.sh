# shellcheck shell=bash disable=SC2034
# The Debian packages that building, showing and testing Skerry need; sourced by deploy/quickstart.sh
# and tests/run.sh.

PACKAGES_BUILD="gcc libc6-dev python3-minimal cmake ninja-build pkg-config liburing-dev libisal-dev libgnutls28-dev
libraft-dev libuv1-dev libsqlite3-dev libmsgpack-dev libjansson-dev libmicrohttpd-dev
libcurl4-gnutls-dev libexpat1-dev libblkid-dev libnl-genl-3-dev nettle-dev libgmp-dev libibverbs-dev"
PACKAGES_SHOW="qemu-utils e2fsprogs jq procps libnfs-dev s3cmd"
PACKAGES_TEST="libinih-dev iptables libcmocka-dev clang-14 llvm-14 libclang-rt-14-dev clang-format-14 clang-tidy-14 shellcheck flake8 mypy
binutils python3 man-db fio libnbd-bin python3-libnbd
nbdkit qemu-system-common util-linux iproute2 valgrind curl prometheus libnfs-utils nfs-common
xz-utils qemu-system-x86 cpio kmod btrfs-progs xfsprogs awscli python3-boto3 rclone restic chromium
libvirt-clients libvirt-daemon libvirt-daemon-driver-qemu keepalived gojq"
# A Node.js from elsewhere has its own, and Debian's conflicts with it.
command -v npm >/dev/null || PACKAGES_TEST="$PACKAGES_TEST npm"
PACKAGES_BENCH="fio gnuplot-nox strace"

# packages_install WHAT PACKAGE...: installs those that are missing, says so first, and lets none of
# them start a service meanwhile.
packages_install() {
    local what=$1 missing="" package sudo="" policy=/usr/sbin/policy-rc.d ours="" rc=0
    shift
    for package in "$@"; do
        dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' ||
            missing="$missing $package"
    done
    [ -n "$missing" ] || return 0
    echo "Installing $what:$missing"
    if [ "$(id -u)" != 0 ]; then
        command -v sudo >/dev/null || {
            echo "error: these packages are missing, and only root can install them" >&2
            return 5
        }
        sudo="sudo"
    fi
    if [ ! -e $policy ]; then
        printf '#!/bin/sh\nexit 101\n' | $sudo tee $policy >/dev/null && $sudo chmod 755 $policy
        ours=1
    fi
    # shellcheck disable=SC2086
    { $sudo env DEBIAN_FRONTEND=noninteractive apt-get -qq update &&
        $sudo env DEBIAN_FRONTEND=noninteractive apt-get -qq -y -o Dpkg::Use-Pty=0 \
            install --no-install-recommends $missing >/dev/null; } || rc=1
    [ -z "$ours" ] || $sudo rm -f $policy
    [ $rc = 0 ] || echo "error: apt-get could not install them" >&2
    return $rc
}
