#!/bin/bash
# Merges across the upgrade from release 0.4.
#
#   tests/process/upgrade/merges.sh BUILD_DIR rolling|pending
#
#   rolling  merges end in a mixed cluster, and one that began there ends after the upgrade. Only then is an empty snapshot
#            deleted without copying
#   pending  the release leaves snapshots with data, and merges that it has begun; with replicas and with erasure coding
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq curl nbdcopy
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
await_upgrade() { until_true 60 shows status '.upgrade == null' || fail "the upgrade does not end"; }
await_merges() { until_true 60 shows jobs 'all(.kind != "merge")' || fail "merges do not end"; }

export_image() { "$skerry" --dir "$(of 0 dir)" image export "$1" "$dir/$1.$2" >/dev/null; }
is_merged() { # IMAGE
    await_merges
    export_image "$1" after
    cmp "$dir/$1.before" "$dir/$1.after" || fail "the merge has changed $1"
}

rolling() {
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
    await_upgrade
    cli jobs resume merge
    is_merged spanning
    shows meta '.layer | length == 1' || fail "a merge of level 4 has left its layer"

    cli snapshot delete upgraded@empty
    is_merged upgraded
    shows meta '.layer | map(.lower) == [2]' || fail "an empty snapshot was merged into"
}

# Writes random runs of blocks to the image and to its model, which is a file of the same name.
change() { # IMAGE
    local i block count
    rm -f "$dir/runs"
    truncate -s 16M "$dir/runs" "$dir/$1"
    for ((i = 0; i < 12; i++)); do
        block=$((RANDOM % 3584)) count=$((1 + RANDOM % (i % 2 ? 8 : 512)))
        dd if=/dev/urandom of="$dir/runs" bs=4K seek=$block count=$count conv=notrunc status=none
        dd if="$dir/runs" of="$dir/$1" bs=4K skip=$block seek=$block count=$count conv=notrunc status=none
    done
    nbdcopy --destination-is-zero "$dir/runs" "$(of 0 nbd)/$1"
}
match_models() { # SUFFIX...
    local image suffix
    for image in default coded; do
        for suffix in "$@"; do
            nbdcopy "$(of 1 nbd)/$image$suffix" - | cmp - "$dir/$image$suffix" || fail "$image$suffix has changed"
        done
    done
}
delete() { for image in default coded; do cli snapshot delete "$image@$1"; done; } # SNAPSHOT

pending() {
    local new=$skerry skerry=$old
    RANDOM=1
    cli pool create coded --ec 2+1 --pgs 8
    for image in default coded; do
        cli image create $image 16M --pool $image
        for snapshot in a b c d; do
            change $image
            cli snapshot create $image@$snapshot
            cp "$dir/$image" "$dir/$image@$snapshot"
        done
        change $image
    done
    delete a # the pause usually stops these merges halfway
    cli jobs pause merge
    delete c
    skerry=$new
    for node in 0 1 2; do upgrade $node; done
    await_upgrade
    shows jobs 'map(select(.kind == "merge")) | length >= 2' || fail "no merges are pending"
    cli jobs resume merge
    await_merges
    match_models @b @d ""
    delete d
    delete b
    await_merges
    match_models ""
    shows meta '.layer == []' || fail "layers are left"
}

case ${2:-} in
rolling) rolling ;;
pending) pending ;;
*) fail "the second argument is rolling or pending" ;;
esac
demo_stop
