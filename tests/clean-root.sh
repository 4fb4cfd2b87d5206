#!/bin/bash
# Installs and runs the committed tree in minimal Debian roots, as a new user would. RELEASE is 12 or 13.
#
#   tests/clean-root.sh RELEASE git [DEB]       clone it, run both commands of the README, and save its package as DEB
#   tests/clean-root.sh RELEASE package DEB     install DEB with apt, and run the quickstart with the installed program
#   tests/clean-root.sh                         both on both releases, with the one package that Debian 12 builds
#
#   SKERRY_STAGES          arguments for tests/run.sh, or "none" to skip it
#   SKERRY_DEBIAN_MIRROR   default: this machine's mirror, else Debian's
#   SKERRY_ROOTS           a directory that caches the base systems, and keeps the last root of each kind for debugging
#
# Needs root, mmdebstrap, and about 10 GB in TMPDIR.
set -euo pipefail
top=$(cd "$(dirname "$0")/.." && pwd)
case $#:${1:-}:${2:-} in
0:: | [23]:1[23]:git | 3:1[23]:package) ;;
*) sed -n '2,/^set /{/^#/s/^# \{0,1\}//p}' "$0" >&2; exit 2 ;;
esac
[ "$(id -u)" = 0 ] || { echo "skipped: needs root"; exit 77; }
command -v mmdebstrap >/dev/null || { echo "skipped: no mmdebstrap"; exit 77; }

work=$(mktemp -d "${TMPDIR:-/tmp}/skerry-root-XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
trap 'exit 130' INT TERM
roots=${SKERRY_ROOTS:-$work}
suites=([12]=bookworm [13]=trixie)
# shellcheck disable=SC2016 # apt expands it
mirror=${SKERRY_DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | awk '/^http/ && !n++')}
eval "$(apt-config shell http_proxy Acquire::http::Proxy https_proxy Acquire::https::Proxy)"
export http_proxy https_proxy

new_root() { # RELEASE KIND
    local base=$roots/${suites[$1]}.tar
    root=$roots/debian$1-$2
    rm -rf --one-file-system "$root"
    mkdir -p "$root"
    if [ ! -e "$base" ]; then
        mmdebstrap --variant=minbase --format=tar "${suites[$1]}" "$base.new" "${mirror:-http://deb.debian.org/debian}"
        mv "$base.new" "$base"
    fi
    tar -xf "$base" -C "$root"
    cp -L --remove-destination /etc/resolv.conf /etc/hosts "$root/etc/"
    echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/disposable"
}

# inside SCRIPT: runs it in the root. Its mounts and processes end with it.
inside() {
    local begin=$SECONDS
    # shellcheck disable=SC2016 # the inner shell expands them
    env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin TERM=dumb LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
        ${http_proxy:+"http_proxy=$http_proxy"} ${https_proxy:+"https_proxy=$https_proxy"} \
        unshare --mount --pid --fork --kill-child bash -ec '
            mount --bind "$0" "$0"
            mount -t proc none "$0/proc"
            mount --rbind /sys "$0/sys"
            mount --rbind /dev "$0/dev"
            chroot "$0" bash -ec "$1"
            exit # this shell stays process 1, to reap orphans' "$root" "$1"
    echo "${root##*/}: passed in $((SECONDS - begin)) s: $1"
}

apt_install() { inside "apt-get -qq update; apt-get -qq -y --no-install-recommends install $1 >/dev/null"; }

from_git() { # RELEASE [DEB]
    new_root "$1" git
    git clone --quiet --bare --single-branch "file://$top" "$root/srv/skerry.git"
    apt_install git
    inside "git clone --quiet file:///srv/skerry.git /skerry"
    inside /skerry/deploy/quickstart.sh
    if [ $# = 2 ]; then
        inside /skerry/deploy/build-deb.sh
        cp "$root"/skerry/build/skerry_*.deb "$2"
    fi
    [ "${SKERRY_STAGES:-}" = none ] || inside "/skerry/tests/run.sh ${SKERRY_STAGES:-}"
}

from_package() { # RELEASE DEB
    new_root "$1" package
    cp "$2" "$root/tmp/skerry.deb"
    apt_install /tmp/skerry.deb
    # Before the clients are installed: their libraries could hide a missing dependency.
    inside "skerry --version; ! ldd -r /usr/lib/libskerry.so.1 2>&1 | grep 'not found\|undefined\|No such'"
    inside "cd /usr/share/doc/skerry; grep -q LGPL copyright.libraft; grep -q Boost copyright.msgpack-c"
    git -C "$top" archive --prefix=skerry/ HEAD | tar -x -C "$root"
    inside "/skerry/deploy/quickstart.sh --installed"
}

if [ $# = 0 ]; then
    from_git 12 "$work/skerry.deb"
    from_package 12 "$work/skerry.deb"
    from_package 13 "$work/skerry.deb"
    from_git 13
else
    "from_$2" "$1" "${@:3}"
fi
