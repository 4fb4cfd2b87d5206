#!/bin/bash
# A cluster of a release is upgraded. What it holds is the same through the new program, in every byte, name
# and attribute, and can be changed.
#
#   tests/process/upgrade/upgrade.sh BUILD_DIR offline|kept|held COMMIT
#   tests/process/upgrade/upgrade.sh BUILD_DIR rolling|back|snapshots      from the last release
#
#   kept       copies of nodes that the release has left in tests/fixtures start with the new program, and use all its features
#   offline    the release's own program stores what a fixture cannot hold: more data, the trash, an encrypted log device
#   held       the last release runs the fixture, and waits for a node that has left; the new program does not
#   rolling    one node after the other gets the new program, while clients write and check what they read
#   back       so do two of three, and then return to the old one
#   snapshots  also back, when the new nodes have taken snapshots of the cluster's state
#
# release.sh lists the releases, and says where their programs come from.
. "$(dirname "$0")/../lib.sh"
. "$(dirname "$0")/stored.sh"
. "$(dirname "$0")/release.sh"
. "$(dirname "$0")/rolling.sh"
form=${2:?"which form?"}
release_select "${3:-$last_release}"
new=$skerry

offline() {
    fill
    note
    demo_stop
    start_new
    finish_upgrade
    same 0 "after the upgrade"
    checked
    more
    stop_undamaged
}

kept() {
    unpack_fixture
    start_new
    same 0 "at the first start"
    [ "$old_level" = 1 ] || same_without_a_node
    [ "$old_level" != 1 ] || remove_departed_node
    finish_upgrade
    split_groups || fail "the placement groups of the release are not split"
    same 2 "after the disks have migrated, and the placement groups were split"
    cli disk add "$dir/own" --size 1G --log self >/dev/null
    checked
    more
    late || fail "what only new nodes know"
    note
    demo_stop
    demo_start
    same 1 "after it was changed"
    stop_undamaged
}

held() {
    local leading following i
    unpack_fixture
    release_select "$last_release"
    release_program
    skerry=$old
    demo_start
    nbdcopy "$(of 0 nbd)/plain" "$dir/plain"
    leading=$(cli -o json status | jq '.raft.leader - 2') # node 1 has left
    following=$(((leading + 1) % 3))
    node_stop "$following"
    node_restart "$following" "$new"
    until_true 30 is_told_to_upgrade --admin "$(of "$following" admin)" status || fail "a held node does not say so"
    grep -q 'is at feature level 1' "$dir/demo/n$((following + 1)).log" || fail "the log of a held node does not say so"
    is_told_to_upgrade --dir "$(of "$leading" dir)" image export plain "$dir/export" || fail "a tool does not say that it is held"

    for i in 0 1 2; do node_stop $i; done
    skerry=$new
    for i in "$following" "$leading"; do node_restart "$i" "$new"; done
    until_true 30 serves_at_level_5 "$leading" || fail "a quorum waits for the other nodes"
    nbdcopy "$(of "$leading" nbd)/plain" - | cmp - "$dir/plain" || fail "an image has changed"
    i=$(((leading + 2) % 3))
    node_restart $i "$new"
    until_true 60 is_whole $i || fail "a node that was away is not admitted"
    until_true 60 have_migrated || fail "the disks of the release do not migrate"
    "$new" --admin "$(of $i admin)" meta dump | jq -e '.host | length == 3' >/dev/null || fail "a node has not registered its key"
    are_sealed >/dev/null || fail "the secrets of S3 keys are not sealed"
    for i in 0 1 2; do node_stop $i; done
}
is_told_to_upgrade() { # ARGUMENT...
    ! "$new" -o json "$@" >"$dir/told" 2>&1 && grep -v '^ts=' "$dir/told" | jq -e '.error.reason == "upgrade_unfinished"' >/dev/null
}
serves_at_level_5() { "$new" --admin "$(of "$1" admin)" -o json status | jq -e '.level == 5 and .writable'; } # NODE

start_new() {
    skerry=$new
    [ "$old_level" -lt 4 ] || recovers_from_disks || fail "the cluster cannot be recovered from the release's disks"
    demo_start
}

# No node is restarted for this. With so little memory, most look-ups read index pages from then on.
finish_upgrade() {
    until_true 30 is_upgraded || fail "the cluster does not reach level $new_level"
    cli config set disk.memory 256K >/dev/null
    until_true 60 have_migrated || fail "the disks of the release do not migrate"
    [ "$old_level" -lt 5 ] || rotate_keys
}
have_migrated() { # all disks: plain or encrypted, and with any log device
    local disk i
    for disk in "$dir"/demo/n?/osd/*; do
        [ "$(od -An -tu4 -j8 -N4 "$disk")" -eq 6 ] || return 1
    done
    for i in 0 1 2; do
        "$new" --admin "$(of $i admin)" -o json osd list | jq -e 'map(.format | values) | unique == ["paged"]' || return 1
    done
}

# Release 0.1 could not remove a node. The one that has left holds up the last level, but not the migration.
remove_departed_node() {
    until_true 60 have_migrated || fail "the disks wait for a node that has left"
    cli node remove first --lost --yes >/dev/null
    sed -i '/"name":"first","location"/d' "$dir/shown"
}

stop_undamaged() {
    local volume
    checked
    for volume in home s3; do
        "$new" --dir "$(of 0 dir)" volume salvage $volume | has "is not damaged" || fail "a salvage takes $volume for damaged"
    done
    demo_stop
    "$new" store verify "$dir/demo/n1/disk" >"$dir/verify.out" || fail "a disk is damaged: $(cat "$dir/verify.out")"
}

# What the release has encrypted must stay readable. So must its restore points and its standby, which `more` uses.
rotate_keys() {
    local before after
    before=$(cli s3 master-key | sha256sum)
    cli -o json ca rotate --overlap 1h | jq -e '.old_keys == {disks: [], volumes: []}' >/dev/null ||
        fail "the release's disks and objects are not rewrapped"
    after=$(cli s3 master-key | sha256sum)
    [ "$after" != "$before" ] || fail "the master key is the release's"
    sed -i "s/^$before\$/$after/" "$dir/shown"
}

# Only a degraded read uses the parity that the release has written.
same_without_a_node() {
    local i
    node_kill 0
    grep '^ec/' "$dir/shown" >"$dir/ec"
    cut -d' ' -f1 "$dir/ec" | hashes 1 | diff "$dir/ec" - >&2 || fail "the EC pool is not the same without a node"
    node_restart 0
    for i in 0 1 2; do until_true 60 is_whole $i || fail "not whole by node $i, after node 0 was killed"; done
}

split_groups() {
    cli pool set default --pgs 128 >/dev/null && until_true 120 are_split &&
        sed -i 's/"pg_count":64,/"pg_count":128,/' "$dir/shown"
}
are_split() { cli -o json pool show default | jq -e '.pg_count == 128 and .pgs_whole == 128'; }

late() { buckets late 1 && buckets versions 1 && until_true 10 are_sealed && hide && keeps_nfs_versions; }
# An upgrade neither withdraws NFSv4.1 nor starts to offer it.
keeps_nfs_versions() { if [ "$old_level" -ge 3 ]; then has_nfs4; else nfs4_waits_for_its_setting; fi; }
nfs4_waits_for_its_setting() {
    ! has_nfs4 2>/dev/null && cli config set nfs.v4 on >/dev/null && until_true 10 has_nfs4 &&
        cli config set nfs.v4 off >/dev/null
}
has_nfs4() { python3 -B -c "import nfs4_client, nfs_load; nfs4_client.Session(nfs_load.Client([$(of 0 nfs.port)]))"; }
hide() { # what a snapshot has: zeros that take no room are in the disks' logs from then on
    io 0 plain "write -P 12 8M 1M"
    nbdcopy "$(of 0 nbd)/plain" "$dir/before"
    cli snapshot create plain@before >/dev/null
    io 1 plain "discard 8M 1M" "read -P 0 8M 1M"
    nbdcopy "$(of 2 nbd)/plain@before" - | cmp - "$dir/before" || fail "a snapshot has changed"
}
are_sealed() { # the secrets of keys that the first release has made
    "$new" --admin "$(of 1 admin)" meta dump | jq -e '.s3_key | length > 0 and all(.is_sealed)'
}

# The leader first, so that an old one leads a new node, and a new one old nodes.
rolling() {
    local first second third
    fill little
    note
    load_on
    first=$(leader) second=$(((first + 1) % 3)) third=$(((first + 2) % 3))
    replace "$first" "$new"
    waits_for "$first" "n$((second + 1))" "n$((third + 1))"
    replace "$second" "$new"
    waits_for "$second" "n$((third + 1))"
    replace "$third" "$new"
    skerry=$new
    until_true 30 is_upgraded || fail "all nodes are new, but the level does not rise"
    load_off
    same 2 "after the upgrade"
    checked
    more
    late || fail "what only new nodes know"
    checked
    demo_stop
}
# waits_for NODE OLD...: a new node names old ones that the upgrade waits for, and does all that they know.
# While an old node leads, it knows of that one only, and says so of the others.
waits_for() {
    until_true 10 names_old "$@" || fail "status of node $1 names others than ${*:2}, or none"
    uses_level2 "$@"
    uses_level3 "$@"
    uses_level4 "$@"
}
uses_level4() { # NODE OLD...
    local ask=("$new" --dir "$(of "$1" dir)") image=load-sealed$1
    "${ask[@]}" image create "$image" 4M --pool sealed
    io "$1" "$image" "write -P 33 0 64k"
    "${ask[@]}" backup target add "mixed$1" "$dir/mixed$1" --new-key "$dir/mixed$1.key"
    "${ask[@]}" jobs resume backup
    "${ask[@]}" backup run "mixed$1" "$image"
    "${ask[@]}" backup restore "mixed$1" "$image" --as "$image-restored"
    "${ask[@]}" backup target remove "mixed$1"
    io $((${2#n} - 1)) "$image-restored" "read -P 33 0 64k"
} >/dev/null
uses_level3() { # NODE OLD...
    local ask=("$new" --admin "$(of "$1" admin)") image=load-attached$1
    "${ask[@]}" image create "$image" 4M --closed --labels made=mixed
    "${ask[@]}" image attach "$image" "$2"
    io $((${2#n} - 1)) "$image" "write -P 32 0 64k"
    "${ask[@]}" image clone "$image" "$image-clone" --live
    "${ask[@]}" image delete "$image" --yes --now --any-order
    "${ask[@]}" image attach "$image-clone" "$2"
    io $((${2#n} - 1)) "$image-clone" "read -P 32 0 64k"
    tenant show "$1" >"$dir/by-new"
    tenant show $((${2#n} - 1)) | diff "$dir/by-new" - >&2 || fail "old and new nodes show different things"
} >/dev/null
uses_level2() { # NODE OLD...
    local ask=("$new" --admin "$(of "$1" admin)") image=load-ec$1
    "${ask[@]}" image create "$image" 4M --pool ec
    io "$1" "$image" "write -P 30 0 1M"
    "${ask[@]}" snapshot create "$image@mixed"
    "${ask[@]}" image clone "$image@mixed" "$image-clone"
    io $((${2#n} - 1)) "$image" "write -P 31 4k 4k"
    io $((${2#n} - 1)) "$image-clone" "read -P 30 0 1M"
    io "$1" "$image" "read -P 30 0 4k" "read -P 31 4k 4k"
} >/dev/null
names_old() {
    "$new" --admin "$(of "$1" admin)" -o json status |
        jq -e '(.upgrade.waits_for | length > 0 and . - $ARGS.positional == []) and
               $ARGS.positional - .upgrade.waits_for - .upgrade.unknown == []' --args "${@:2}"
}

back() {
    local first second third
    fill little
    note
    load_on
    first=$(leader) second=$(((first + 1) % 3)) third=$(((first + 2) % 3))
    replace "$first" "$new"
    replace "$second" "$new"
    # A new owner adds to the tables of the buckets. An old one must go on with them.
    [ "$(owner)" != "n$((third + 1))" ] || replace "$third" "$old"
    [ "$(owner)" != "n$((third + 1))" ] || fail "no new node owns the buckets"
    replace "$first" "$old"
    replace "$second" "$old"
    load_off
    same 2 "after all went back"
    checked
    demo_stop
    demo_start # what new nodes have written, read anew by old ones
    same 0 "after all went back, and started again"
    checked
    demo_stop
}
owner() { cli -o json volume show s3 | jq -r .owner; }

# A member takes one after some 20,000 entries.
snapshots() {
    local i
    for i in 0 1; do replace $i "$new"; done
    until has_snapshot 0 && has_snapshot 1; do python3 "$here/entries.py" "$(of 0 admin)" 1000; done
    cli volume create home >/dev/null # behind them
    alone_with_a_snapshot
    for i in 0 1; do replace $i "$old"; done
    cli volume show home >/dev/null || fail "the old program lacks what the new one has done"
    demo_stop
    demo_start
    cli volume show home >/dev/null || fail "the old program lacks what the new one has done"
    demo_stop
}

# A node that is back alone has the map of its snapshot, which lacks this key and these images. Who is refused does not
# try again, so it lets them wait.
alone_with_a_snapshot() {
    local i key waiting=()
    for i in late later; do cli image create $i 1M >/dev/null; done
    key=$(cli -o json s3 key create late | jq -r '.id + ":" + .secret')
    for i in 0 1 2; do node_kill $i; done
    node_restart 0 "$new"
    until_true 30 cli image list || fail "the node has no map"
    s3_says "$key" 503 || fail "a node without a quorum answers by an old map"
    qemu-io -r -f raw -c length "$(of 0 nbd)/late" >"$dir/nbd.out" 2>&1 &
    waiting+=($!)
    "$new" --dir "$(of 0 dir)" image export late "$dir/late" >"$dir/export.out" 2>&1 &
    waiting+=($!)
    cli export add home 127.0.0.9 >"$dir/add.out" 2>&1 &
    waiting+=($!)
    cli image fence later >"$dir/fence.out" 2>&1 &
    waiting+=($!)
    pids+=("${waiting[@]}")
    sleep 3
    node_restart 1 "$new"
    node_restart 2 "$old"
    wait "${waiting[0]}" || fail "NBD goes by an old map: $(cat "$dir/nbd.out")"
    wait "${waiting[1]}" || fail "a program gets an old map: $(cat "$dir/export.out")"
    wait "${waiting[2]}" || fail "a change goes by an old map: $(cat "$dir/fence.out")"
    for i in 0 1 2; do until_true 60 is_whole $i || fail "not whole by node $i, after all were killed"; done
    until_true 30 s3_says "$key" 200 || fail "a node with a quorum does not take the key"
}
s3_says() { # KEY STATUS
    [ "$(curl -s -o /dev/null -w '%{http_code}' --user "$1" --aws-sigv4 aws:amz:any:s3 \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$(of 0 s3)/")" = "$2" ]
}
has_snapshot() { find "$(of "$1" dir)/raft/snap" -type f | grep -q .; } # NODE

unpack_fixture() {
    local link
    mkdir "$dir/demo"
    cat "$here/../../fixtures/$release"/nodes.tar.xz* | tar -C "$dir/demo" -xJ
    xz -dc "$here/../../fixtures/$release/shown.xz" >"$dir/shown"
    for link in "$dir"/demo/*/osd/*; do ln -sfn "${link%/osd/*}/$(basename "$(readlink "$link")")" "$link"; done
    other_ports "$dir"/demo/*/{ports,peers}
}
# Those that were free when the nodes were made may be taken now.
other_ports() { # FILE...
    python3 - "$@" <<'PY'
import re
import socket
import sys

taken = {}


def other(match):
    if match[0] not in taken:
        taken[match[0]] = socket.create_server(("127.0.0.1", 0))
    return b"127.0.0.1:%d" % taken[match[0]].getsockname()[1]


for path in sys.argv[1:]:
    with open(path, "r+b") as file:
        text = re.sub(rb"127\.0\.0\.1:\d+", other, file.read())
        file.seek(0)
        file.write(text)
        file.truncate()
PY
}

# from_release FORM: a cluster of the old program.
from_release() {
    release_program
    skerry=$old
    cd "$dir"
    demo_start --size 2G
    "$1"
}
case $form in
offline | snapshots) from_release "$form" ;;
rolling | back)
    need qemu-storage-daemon
    from_release "$form"
    ;;
kept | held)
    need xz
    cd "$dir"
    "$form"
    ;;
*) fail "no form $form" ;;
esac
[ ! -e "$dir/figures" ] || cat "$dir/figures"
