#!/bin/bash
# Builds the packages skerry-pve, skerry-opennebula and skerry-cinder. Nothing is compiled.
#
#   deploy/build-drivers.sh [OUTPUT_DIR]     (default: build)
set -euo pipefail
umask 022
deploy=$(cd "$(dirname "$0")" && pwd)
output=${1:-$deploy/../build}
version=$(sed -n 's/^project(skerry VERSION \([0-9.]*\).*/\1/p' "$deploy/../CMakeLists.txt")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

install_proxmox() { # ROOT
    install -D -m 644 -t "$1/usr/share/perl5/PVE/Storage/Custom" "$deploy/proxmox/SkerryPlugin.pm"
}

install_opennebula() { # ROOT
    local home=$1/usr/share/skerry-opennebula remotes=$1/var/lib/one/remotes action
    install -D -m 644 -t "$home/lib" "$deploy"/opennebula/lib/*.rb
    install -m 644 -t "$home" "$deploy/opennebula/oned.conf"
    install -t "$home" "$deploy/opennebula/driver"
    install -D -t "$1/usr/lib/skerry-opennebula" "$deploy/opennebula/device"
    install -D -m 440 "$deploy/opennebula/sudoers" "$1/etc/sudoers.d/skerry-opennebula"
    mkdir -p "$remotes"/{datastore,tm}/skerry
    for action in datastore/skerry/{clone,cp,export,mkfs,monitor,rm,stat,snap_{delete,flatten,revert}} \
        tm/skerry/{clone,context,cpds,delete,ln,mkimage,mkswap,monitor,mv,mvds,resize,restore} \
        tm/skerry/{snap_{create,create_live,delete,revert},{pre,post,fail}migrate,{pre,post}backup{,_live}}; do
        ln -s /usr/share/skerry-opennebula/driver "$remotes/$action"
    done
}

install_openstack() { # ROOT
    install -D -m 644 -t "$1/usr/lib/python3/dist-packages/skerry_cinder" "$deploy"/openstack/skerry_cinder/{*.py,py.typed}
    install -D -m 644 -t "$1/usr/share/skerry-cinder" "$deploy/openstack/59-skerry-nvme.rules"
}

build() { # PLATFORM PACKAGE
    local root=$work/$1
    install -D -m 644 -t "$root/DEBIAN" "$deploy/$1"/DEBIAN/*
    sed -i "s/@VERSION@/$version/g" "$root/DEBIAN/control"
    install -D -m 644 "$deploy/../LICENSE" "$root/usr/share/doc/$2/copyright"
    install -m 644 "$deploy/../docs/how-to/use-$1.md" "$root/usr/share/doc/$2/README.md"
    "install_$1" "$root"
    dpkg-deb --root-owner-group --build "$root" "$output"
}

mkdir -p "$output"
build proxmox skerry-pve
build opennebula skerry-opennebula
build openstack skerry-cinder
