# shellcheck shell=bash disable=SC2034
# The packages that building, showing and testing Skerry need, by their names in Debian; sourced by deploy/quickstart.sh
# and tests/run.sh.

# gcc uses make to run link-time optimisation in parallel.
PACKAGES_BUILD="gcc libc6-dev python3-minimal cmake ninja-build make pkg-config liburing-dev libisal-dev libgnutls28-dev
libgcrypt20-dev libuv1-dev libsqlite3-dev libmsgpack-dev libjansson-dev libmicrohttpd-dev
libcurl4-gnutls-dev libexpat1-dev libblkid-dev libnl-genl-3-dev nettle-dev libgmp-dev libibverbs-dev
libzstd-dev libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler protobuf-compiler tar gzip"
PACKAGES_DEB="dpkg-dev file"
PACKAGES_RPM="rpm file"
PACKAGES_SHOW="qemu-utils e2fsprogs jq procps libnfs-dev s3cmd diffutils"

# Without apt: each package's name in dnf, and how to tell on any system that it is there. This covers the quickstart and the
# core tests. "-" marks what they can do without.
PACKAGES_ELSEWHERE="
binutils             binutils             program  readelf
cmake                cmake                program  cmake
curl                 /usr/bin/curl        program  curl
diffutils            diffutils            program  cmp
e2fsprogs            e2fsprogs            program  mke2fs
file                 file                 program  file
fio                  fio-engine-nbd       program  fio
gcc                  gcc                  program  gcc
gojq                 -
gzip                 gzip                 program  gzip
iproute2             iproute              program  ip
jq                   jq                   program  jq
libblkid-dev         libblkid-devel       library  blkid
libc6-dev            -
libcmocka-dev        libcmocka-devel      library  cmocka
libcurl4-gnutls-dev  libcurl-devel        library  libcurl
libexpat1-dev        expat-devel          library  expat
libgcrypt20-dev      libgcrypt-devel      library  libgcrypt
libgmp-dev           gmp-devel            library  gmp
libgnutls28-dev      gnutls-devel         library  gnutls
libibverbs-dev       rdma-core-devel      library  libibverbs
libisal-dev          isa-l-devel          library  libisal
libjansson-dev       jansson-devel        library  jansson
libmicrohttpd-dev    libmicrohttpd-devel  library  libmicrohttpd
libmsgpack-dev       msgpack-devel        library  msgpack-c msgpack
libnbd-bin           libnbd               program  nbdinfo
libnfs-dev           libnfs-devel         library  libnfs
libnfs-utils         libnfs-utils         program  nfs-ls
libnghttp2-dev       libnghttp2-devel     library  libnghttp2
libnl-genl-3-dev     libnl3-devel         library  libnl-genl-3.0
libprotobuf-c-dev    protobuf-c-devel     library  libprotobuf-c
libsqlite3-dev       sqlite-devel         library  sqlite3
liburing-dev         liburing-devel       library  liburing
libuv1-dev           libuv-devel          library  libuv
libzstd-dev          libzstd-devel        library  libzstd
make                 make                 program  make
nettle-dev           nettle-devel         library  hogweed
ninja-build          ninja-build          program  ninja
pkg-config           pkgconf-pkg-config   program  pkg-config
procps               procps-ng            program  ps
protobuf-c-compiler  protobuf-c-compiler  program  protoc-gen-c
protobuf-compiler    protobuf-compiler    program  protoc
python3              python3              program  python3
python3-boto3        python3-boto3        module   boto3
python3-jsonschema   python3-jsonschema   module   jsonschema
python3-libnbd       python3-libnbd       module   nbd
python3-minimal      python3              program  python3
qemu-utils           qemu-img             program  qemu-img
restic               restic               program  restic
rpm                  rpm-build            program  rpmbuild
s3cmd                s3cmd                program  s3cmd
tar                  tar                  program  tar
util-linux           util-linux           program  unshare
xz-utils             xz                   program  xz"

packages_as_root() { # COMMAND...
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}

packages_announce() { # WHAT PACKAGE...
    echo "Installing $1: ${*:2}"
    if [ "$(id -u)" != 0 ] && ! command -v sudo >/dev/null; then
        echo "error: these packages are missing, and only root can install them" >&2
        return 5
    fi
}

# No package may start a service meanwhile, and Ubuntu's needrestart may restart none.
packages_install_apt() { # WHAT PACKAGE...
    local missing=() package policy=/usr/sbin/policy-rc.d ours="" rc=0
    for package in "${@:2}"; do
        dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing+=("$package")
    done
    [ ${#missing[@]} != 0 ] || return 0
    packages_announce "$1" "${missing[@]}" || return
    if [ ! -e $policy ]; then
        printf '#!/bin/sh\nexit 101\n' | packages_as_root tee $policy >/dev/null && packages_as_root chmod 755 $policy
        ours=1
    fi
    { packages_as_root env DEBIAN_FRONTEND=noninteractive apt-get -qq update &&
        packages_as_root env DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get -qq -y -o Dpkg::Use-Pty=0 \
            install --no-install-recommends "${missing[@]}" >/dev/null; } || rc=1
    [ -z "$ours" ] || packages_as_root rm -f $policy
    [ $rc = 0 ] || echo "error: apt-get could not install them" >&2
    return $rc
}

# Prints the rows of PACKAGES_ELSEWHERE whose packages are asked for and missing.
packages_missing() { # PACKAGE...
    local package in_dnf kind names name
    while read -r package in_dnf kind names; do
        [[ " $* " = *" $package "* && -n $kind ]] || continue
        for name in $names; do
            case $kind in
            program) PATH=$PATH:/usr/sbin:/sbin command -v "$name" ;;
            library) pkg-config --exists "$name" ;;
            module) /usr/bin/python3 -c "import $name" ;;
            esac >/dev/null 2>&1 && continue 2
        done
        echo "$package $in_dnf $kind ${names%% *}"
    done <<<"$PACKAGES_ELSEWHERE"
}

packages_install_elsewhere() { # WHAT PACKAGE...
    local missing package unknown=() for_dnf
    for package in "${@:2}"; do
        [[ $PACKAGES_ELSEWHERE = *$'\n'"$package "* ]] || unknown+=("$package")
    done
    [ ${#unknown[@]} = 0 ] || echo "Not checked, since only their names in Debian are known: ${unknown[*]}"
    missing=$(packages_missing "${@:2}")
    if [ -n "$missing" ] && command -v dnf >/dev/null; then
        mapfile -t for_dnf < <(cut -d ' ' -f 2 <<<"$missing" | sort -u)
        packages_announce "$1" "${for_dnf[@]}" || return
        # It installs those that it finds, and the rest is listed below.
        packages_as_root dnf -q -y --setopt=strict=0 --setopt=install_weak_deps=0 install "${for_dnf[@]}" >/dev/null || true
        missing=$(packages_missing "${@:2}")
    fi
    [ -n "$missing" ] || return 0
    {
        echo "error: these are missing; install them, and run this again:"
        awk '{ printf "  %-8s %-15s (dnf: %s, apt: %s)\n", $3, $4, $2, $1 }' <<<"$missing"
        ! command -v dnf >/dev/null || echo "On RHEL and its relatives, some are in the repositories CRB and EPEL. Enable those first."
    } >&2
    return 1
}

# packages_install WHAT PACKAGE...: installs those that are missing with apt or dnf, and says so first. Elsewhere it lists them.
packages_install() {
    if command -v apt-get >/dev/null && command -v dpkg-query >/dev/null; then
        packages_install_apt "$@"
    else
        packages_install_elsewhere "$@"
    fi
}
