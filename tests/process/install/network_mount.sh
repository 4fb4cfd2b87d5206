#!/bin/bash
# `init` and `join` warn of a node directory on a _netdev mount, and go on.
#
#   tests/process/install/network_mount.sh BUILD_DIR
if [ -z "${SKERRY_OWN_MOUNTS:-}" ]; then
    unshare --map-root-user --mount true 2>/dev/null || { echo "skipped: no mounts of its own"; exit 77; }
    SKERRY_OWN_MOUNTS=1 exec unshare --map-root-user --mount "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq
[ -e /etc/fstab ] || skip "no /etc/fstab to cover"

mkdir "$dir"/{listed,listed-not,mounted}
printf '%s\n' "/dev/a / ext4 _netdev 0 0" "/dev/b $dir/listed/ ext4 nofail,_netdev 0 0" "/dev/c $dir/listed-not ext4 defaults 0 0" \
    "server:/a $dir/nfs nfs4 defaults 0 0" >"$dir/fstab"
mount --no-mtab --bind "$dir/fstab" /etc/fstab
mount --no-mtab -t tmpfs tmpfs /run # for mount's record of _netdev
mounts+=("$dir/mounted")
mount -t tmpfs -o _netdev tmpfs "$dir/mounted"
ln -s listed "$dir/link"

warns() { # COUNT DIR COMMAND...
    "$skerry" -o json "${@:3}" --dir "$dir/$2" --name "${2//\//-}" --listen "127.0.0.1:$(free_port)" >"$dir/reply" 2>"$dir/warnings.out" ||
        fail "$3 in $2 is refused"
    jq -e .cluster "$dir/reply" >/dev/null || fail "the warning is in the JSON"
    [ "$(grep -c '^warning: .*_netdev' "$dir/warnings.out")" = "$1" ] || fail "not $1 warnings from $3 in $2"
}
for node in listed/a link/b mounted/c nfs; do warns 1 $node init; done
warns 0 listed-not/d init

"$skerry" node --dir "$dir/listed-not/d" --admin "$dir/d.sock" --nbd off --nfs off --s3 off --http off >"$dir/d.log" 2>&1 &
pids+=($!)
until_true 30 "$skerry" --admin "$dir/d.sock" osd list || fail "the node does not start"
warns 1 listed/e join "$(jq -r .token "$dir/reply")"
