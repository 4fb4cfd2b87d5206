#!/bin/bash
# Unpacks the source of libraft 0.15.0 as DIR, after verifying its checksum. CMake runs this once per build directory.
#
#   deploy/fetch-libraft.sh DIR
#
#   SKERRY_LIBRAFT         a local copy of the archive, for builds without a network
#   SKERRY_DEBIAN_MIRROR   where to download it. Default: the Debian mirrors that apt is configured with, then Debian's own.
set -euo pipefail

[ $# = 1 ] || { echo "usage: deploy/fetch-libraft.sh DIR" >&2; exit 2; }
target=$1
path=pool/main/r/raft/raft_0.15.0.orig.tar.gz
sha256=33fd7ecdeb2d822beda5ac8964562f31a05aa817483bb63835ad7bab171f2d02

die() {
    echo "error: $*" >&2
    exit 1
}

mirrors() {
    {
        # shellcheck disable=SC2016 # apt expands it
        apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' 2>/dev/null || true
        echo http://deb.debian.org/debian/
        echo http://archive.debian.org/debian/ # where a release moves at the end of its life
    } | awk '!seen[$0]++'
}

download() { # URL
    rm -f "$archive"
    if [ -x /usr/lib/apt/apt-helper ]; then # it honours apt's proxy and mirror lists, and a minimal Debian has no curl
        /usr/lib/apt/apt-helper -o Acquire::Retries=3 download-file "$1" "$archive" "SHA256:$sha256"
    else
        curl --fail --silent --show-error --location --retry 3 --connect-timeout 30 --speed-time 60 --output "$archive" "$1"
    fi
}

is_intact() { sha256sum --check --quiet <<<"$sha256  $archive"; }

work=$(mktemp -d "$target.XXXXXX")
trap 'rm -rf "$work"' EXIT
archive=$work/raft.tar.gz
if [ -n "${SKERRY_LIBRAFT:-}" ]; then
    cp "$SKERRY_LIBRAFT" "$archive" || die "cannot read SKERRY_LIBRAFT; set it to a copy of ${path##*/}"
    is_intact >/dev/null 2>&1 || die "$SKERRY_LIBRAFT is not ${path##*/}: its SHA-256 is not $sha256"
else
    for mirror in ${SKERRY_DEBIAN_MIRROR:-$(mirrors)}; do
        if { download "${mirror%/}/$path" && is_intact; } >>"$work/log" 2>&1; then break; fi
    done
    if ! is_intact >/dev/null 2>&1; then
        cat "$work/log" >&2
        die "could not download and verify $path from a Debian mirror; set SKERRY_LIBRAFT to a copy of it, or SKERRY_DEBIAN_MIRROR"
    fi
fi
tar -xzf "$archive" --no-same-owner -C "$work"
mv -T "$work/raft-0.15.0" "$target"
