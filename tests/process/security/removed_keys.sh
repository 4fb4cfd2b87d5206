#!/bin/bash
# What a removed node keeps, and what a copy of its directory opens.
#
#   tests/process/security/removed_keys.sh BUILD_DIR erasure|disks
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/disks/encrypted_lib.sh
. "$(dirname "$0")/../disks/encrypted_lib.sh"

has_secrets() { [ -e "$1/identity" ] || [ -e "$1/host-key" ] || [ -e "$1/authority" ] || [ -e "$1/raft" ]; }
is_intact() { [ -e "$1/identity" ] && [ -e "$1/host-key" ] && [ -e "$1/raft/term" ]; }
is_down() { on 0 node list | is "any(.name == \"$1\" and (.up | not))"; }
ends() { until_true 30 has_no_files "$1" || fail "a removed node runs on"; }
opens() { "$skerry" --dir "$1" store check "${@:2}" >/dev/null; } # DIRECTORY DISK [OPTION...]
stays_locked() { { "$skerry" --dir "$1" -o json store check "$2" 2>&1 || true; } | is '.error.code == "disk_key_wrong"'; }

erasure() {
    local home
    demo_start --nodes 6 --size 96M

    echo "a drained node erases itself when it is removed"
    home=$(of 3 dir)
    on 0 node drain n4 >/dev/null
    on 0 node remove n4 >/dev/null
    ends "$(of 3 pid)"
    ! has_secrets "$home" || fail "a drained node keeps its secrets"
    [ -e "$home/disk" ] || fail "its disk is gone"
    refused 3 "skerry join" "$skerry" node --dir "$home" --admin "$dir/n4.sock"

    echo "so does one that was switched off, at its next start"
    on 0 node drain n5 >/dev/null
    until_true 10 test -e "$(of 4 dir)/drained" || fail "the node does not record its drain"
    node_stop 4
    until_true 30 is_down n5 || fail "n5 is not missed"
    on 0 node remove n5 >/dev/null
    node_restart 4
    ends "${pids[-1]}"
    ! has_secrets "$(of 4 dir)" || fail "a node that was off keeps its secrets"

    echo "one that was lost does not, even if it was drained earlier"
    home=$(of 5 dir)
    on 0 node drain n6 >/dev/null
    until_true 10 test -e "$home/drained" || fail "the node does not record its drain"
    on 0 node drain n6 --undo >/dev/null
    until_true 10 test ! -e "$home/drained" || fail "the node still counts as drained"
    await_whole 0 "after a drain was undone"
    node_kill 5
    until_true 30 is_down n6 || fail "n6 is not missed"
    until_true 30 on 0 node remove n6 --lost || fail "a lost node is not removed"
    node_restart 5
    ends "${pids[-1]}"
    is_intact "$home" || fail "a lost node has erased itself"

    echo "a running node without disks needs no drain"
    home=$dir/witness
    "$skerry" token create --dir "$(of 0 dir)" | "$skerry" join - --dir "$home" --name witness --listen "127.0.0.1:$(free_port)" >/dev/null
    "$skerry" node --dir "$home" --admin "$home/admin.sock" --nbd off --nfs off --s3 off --http off >"$dir/witness.log" 2>&1 &
    pids+=($!)
    until_true 30 "$skerry" --admin "$home/admin.sock" volume create seen || fail "the witness does not start"
    until_true 30 on 0 node remove witness || fail "the witness is not removed"
    ends "${pids[-1]}"
    ! has_secrets "$home" || fail "a node that was removed in order keeps its secrets"
}

disks() {
    local first absent
    demo_start --nodes 4 --size 96M --encrypt
    first=$(disk_of 0) absent=$(disk_of 2)
    on 0 recovery-key create "$dir/key" >/dev/null
    import_image 0
    on 0 node drain n4 >/dev/null
    node_stop 3
    mkdir "$dir/stolen"
    tar -C "$(of 3 dir)" --exclude=./disk --exclude='*.sock' -c . | tar -C "$dir/stolen" -x
    until_true 30 is_down n4 || fail "n4 is not missed"
    until_true 30 on 0 node remove n4 || fail "n4 is not removed"

    echo "a disk misses the rotation"
    await_whole 0 "after the removal"
    node_stop 2
    mv "$absent" "$dir/absent"
    node_restart 2
    until_true 30 on 2 osd list || fail "n3 does not start"
    on 0 ca rotate | is '.old_keys | (.disks | map(.up)) == [false] and .volumes == []' || fail "the rotation does not name the absent disk"
    has_check 0 DISK_KEY_OLD "on n3" || fail "health does not name the absent disk"
    opens "$dir/stolen" "$dir/absent" || fail "the copy is no working node directory"

    echo "it returns"
    mv "$dir/absent" "$absent"
    on 2 disk add "$absent" >/dev/null
    is_rewrapped() { ! has_check 0 DISK_KEY_OLD "" && on 0 jobs | is 'all(.kind != "rewrap")'; }
    await_whole 0 "after the disk has returned"
    until_true 30 is_rewrapped || fail "the disk is not rewrapped"

    echo "every node is killed: the disks open with the new key, and only with that"
    for node in 0 1 2; do node_kill $node; done
    for disk in "$first" "$absent"; do
        stays_locked "$dir/stolen" "$disk" || fail "the old directory opens $disk"
        opens "$(of 1 dir)" "$disk" || fail "a member's directory does not open $disk"
        opens "$dir/nowhere" "$disk" --key "$dir/key" || fail "the recovery key does not open $disk"
    done
    opens "$(of 1 dir)" "$(of 3 dir)/disk" || fail "the removed node's disk cannot be read any more"
    for node in 0 1 2; do node_restart $node; done
    await_whole 0 "after the restart"
    verify_image 0 "after the rotation"
}

case ${2:?"which case?"} in
erasure) erasure ;;
disks) disks ;;
*) fail "no case $2" ;;
esac
