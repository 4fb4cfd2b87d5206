#!/bin/bash
# Unpacks Debian 12's libraft-dev into DIR after verifying its checksum; nothing is installed. CMake runs this on systems
# that lack libraft 0.15 (docs/dependencies.md).
#
#   deploy/fetch-libraft.sh amd64|arm64 DIR
#
# It tries the Debian mirrors that apt is configured with, then Debian's own. SKERRY_DEBIAN_MIRROR=URL replaces them all.
set -euo pipefail

[ $# = 2 ] || { echo "usage: deploy/fetch-libraft.sh amd64|arm64 DIR" >&2; exit 2; }
architecture=$1 target=$2
package=pool/main/r/raft/libraft-dev_0.15.0-1_$architecture.deb
case $architecture in
amd64) sha256=d0883ccee61281e1f406dcef1a6a296d6bd80f81abd725d24c704d7950ed4fcc ;;
arm64) sha256=f9e6468465f90365b1039ea780ac4cd4705db83d708b58006afba1c9d4b4d305 ;;
*) echo "error: no libraft package is pinned for $architecture; install libraft 0.15 with its static library" >&2; exit 1 ;;
esac

mirrors() {
    {
        # shellcheck disable=SC2016 # apt expands it
        apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' || true
        echo http://deb.debian.org/debian/
        echo http://archive.debian.org/debian/ # where a release moves at the end of its life
    } | awk '!seen[$0]++'
}

work=$(mktemp -d "$target.XXXXXX")
trap 'rm -rf "$work"' EXIT
for mirror in ${SKERRY_DEBIAN_MIRROR:-$(mirrors)}; do
    # apt's downloader honours the machine's proxy and mirror lists, and rejects a file with another checksum.
    if /usr/lib/apt/apt-helper download-file "${mirror%/}/$package" "$work/libraft.deb" "SHA256:$sha256" >>"$work/log" 2>&1; then
        dpkg-deb -x "$work/libraft.deb" "$work/unpacked"
        mv -T "$work/unpacked" "$target"
        exit 0
    fi
    rm -f "$work/libraft.deb"
done
cat "$work/log" >&2
echo "error: could not download and verify $package; set SKERRY_DEBIAN_MIRROR to a mirror that carries Debian 12" >&2
exit 1
