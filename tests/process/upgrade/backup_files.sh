#!/bin/bash
# A restore point that release 0.4 has made is browsed during an upgrade. A file and a bucket are restored from it only
# after the upgrade, since a worker of 0.4 would restore whole volumes instead.
#
#   tests/process/upgrade/backup_files.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq nfs-cp curl
release_select d7b88dc7
release_program

skerry=$old demo_start --size 256M
cli() { "$skerry" --admin "$(of 0 admin)" -o json "$@"; }
says() { "$skerry" --admin "$(of "$1" admin)" -o json status | jq -e "$2"; } # NODE FILTER
upgrade() {                                                                  # NODE
    node_stop "$1"
    node_restart "$1" "$skerry"
    until_true 90 says "$1" '.writable and .osds.up == 3' || fail "node $1 does not come back"
}
nfs() { echo "nfs://127.0.0.1/home/$1?version=3&nfsport=$(of 0 nfs.port)&mountport=$(of 0 nfs.port)"; }
s3() { # PATH OPTION...
    curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$(jq -r '.s3_key + ":" + .s3_secret' "$dir/demo/demo.json")" \
        -H "x-amz-content-sha256: UNSIGNED-PAYLOAD" "$(of 0 s3)/$1" "${@:2}"
}

head -c 200000 /dev/urandom >"$dir/data"
cli volume create home >/dev/null
cli export add home 127.0.0.1 --squash none --any-port >/dev/null
cli bucket create saved >/dev/null
nfs-cp "$dir/data" "$(nfs file)" >/dev/null
s3 saved/key -T "$dir/data"
cli backup target add off "$dir/repository" --new-key "$dir/key" >/dev/null
cli backup run off --all >/dev/null

upgrade 0
cli backup browse off volume:home | jq -e '[.entries[].name] == ["file"]' >/dev/null || fail "the point is not listed below level 5"
for words in "volume:home --path file" bucket:saved; do
    # shellcheck disable=SC2086
    { cli backup restore off $words --as again || true; } | jq -e '.error.reason == "upgrade_unfinished"' >/dev/null ||
        fail "the restore of $words is not refused below level 5"
done

upgrade 1
upgrade 2
until_true 60 says 0 '.level >= 5' || fail "the level does not rise"
cli backup restore off volume:home --path file --as again >/dev/null
cli backup restore off bucket:saved --as again >/dev/null
nfs-cat "$(nfs again)" | cmp - "$dir/data"
s3 again/key | cmp - "$dir/data"
demo_stop
