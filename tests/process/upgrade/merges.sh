#!/bin/bash
# Merges end in a cluster with nodes of release 0.4, and one that began there ends after the upgrade. Only then is an empty
# snapshot deleted without copying.
#
#   tests/process/upgrade/merges.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq curl
release_select d7b88dc7
release_program

skerry=$old demo_start --size 256M
until_true 60 has_voters 0 3 || fail "the cluster has fewer than three voters"
cli() { "$skerry" --admin "$(of 0 admin)" -o json "$@" >/dev/null; }
shows() { curl -sS --unix-socket "$(of 0 admin)" "http://localhost/api/v1/$1" | jq -e "$2" >/dev/null; }
upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}
export_image() { "$skerry" --dir "$(of 0 dir)" image export "$1" "$dir/$1.$2" >/dev/null; }
is_merged() { # IMAGE
    until_true 60 shows jobs 'all(.kind != "merge")' || fail "the merge of $1 does not end"
    export_image "$1" after
    cmp "$dir/$1.before" "$dir/$1.after" || fail "the merge has changed $1"
}

upgrade 0
for image in mixed spanning upgraded; do
    cli image create $image 4M
    cli snapshot create $image@empty
    "$skerry" --dir "$(of 0 dir)" bench $image --yes --fill >/dev/null
    export_image $image before
done
cli snapshot delete mixed@empty
is_merged mixed

cli jobs pause merge
cli snapshot delete spanning@empty
upgrade 1
upgrade 2
until_true 60 shows status '.upgrade == null' || fail "the upgrade does not end"
cli jobs resume merge
is_merged spanning
shows meta '.layer | length == 1' || fail "a merge of level 4 has left its layer"

cli snapshot delete upgraded@empty
is_merged upgraded
shows meta '.layer | map(.lower) == [2]' || fail "an empty snapshot was merged into"
demo_stop
