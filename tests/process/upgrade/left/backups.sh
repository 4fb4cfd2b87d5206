#!/bin/bash
# Release 0.4 leaves a repository. Every voter tries it, its points are browsed and restored in part, and it is pruned.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need nfs-cp curl
release_start d7b88dc7 --size 256M
repository=$dir/repository

nfs() { echo "nfs://127.0.0.1/home/$1?version=3&nfsport=$(of 0 nfs.port)&mountport=$(of 0 nfs.port)"; }
s3() { # PATH OPTION...
    curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 --user "$(jq -r '.s3_key + ":" + .s3_secret' "$DEMO")" \
        -H "x-amz-content-sha256: UNSIGNED-PAYLOAD" "$(of 0 s3)/$1" "${@:2}"
}
# Gives the image new data, which is also in $dir/data.POINT, and sets $point.
back_up() { # [NAME...]
    head -c 1M /dev/urandom >"$dir/data"
    [ -z "${point:-}" ] || cli image delete vm --now --yes >/dev/null
    cli image import "$dir/data" vm >/dev/null
    point=$(cli backup run off vm "$@" | jq .point)
    mv "$dir/data" "$dir/data.$point"
}
restores() { # POINT
    cli backup restore off vm --point "$1" --as again >/dev/null
    "$skerry" --admin "$(of 0 admin)" image export again - | cmp - "$dir/data.$1"
    cli image delete again --now --yes >/dev/null
}
data_pack() { find "$repository/packs" -name "$(printf %016x "$1")-*" -size +512k; } # POINT

until_true 60 has_voters 0 3 || fail "there are not three voters"
head -c 200000 /dev/urandom >"$dir/file"
cli volume create home >/dev/null
cli export add home 127.0.0.1 --squash none --any-port >/dev/null
cli bucket create saved >/dev/null
nfs-cp "$dir/file" "$(nfs file)" >/dev/null
s3 saved/key -T "$dir/file"
cli backup target add off "$repository" --new-key "$dir/key" >/dev/null
back_up
first=$point
back_up volume:home volume:s3

upgrade
says '[.entries[].name] == ["file"]' backup browse off volume:home || fail "the point is not listed"
cli backup restore off volume:home --path file --as again >/dev/null
cli backup restore off bucket:saved --as again >/dev/null
nfs-cat "$(nfs again)" | cmp - "$dir/file"
s3 again/key | cmp - "$dir/file"

until_true 60 says '[.trials[].state] == ["ok", "ok", "ok"]' backup target show off || fail "the target is not tried"
cli backup verify off >/dev/null
back_up
says '.backup_target[0].repository != "" and (.backup_trial | length) == 3' meta dump || fail "the state lacks the repository's ID"
restores "$first"
[ -n "$(data_pack "$first")" ] || fail "the first point has no pack"
cli backup forget off "$first" --yes >/dev/null
cli backup prune off >/dev/null
[ -z "$(data_pack "$first")" ] || fail "the forgotten point's data stays"
says 'length == 2' backup list off || fail "points are missing"
for point in $(cli backup list off | jq '.[].point'); do
    restores "$point"
done
