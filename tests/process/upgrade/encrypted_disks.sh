#!/bin/bash
# Disks can be encrypted once the last node is upgraded. No release before 0.4 takes such a disk, or its log device, for blank.
#
#   tests/process/upgrade/encrypted_disks.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
# shellcheck source=tests/process/disks/encrypted_lib.sh
. "$(dirname "$0")/../disks/encrypted_lib.sh"
release_select cd3ead54
release_program

upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    await_whole "$1" "after upgrading node $1"
}
is_upgraded() { on 0 status | is '.upgrade == null'; }

skerry=$old demo_start --size 96M --nodes 2
skerry=$old import_image 0
upgrade 0
cli=("$skerry" --dir "$(of 0 dir)")
refused 1 "not every node" "${cli[@]}" disk add "$dir/disk" --size 96M --encrypt
refused 1 "not every node" "${cli[@]}" config set disk.encrypt on
upgrade 1
until_true 60 is_upgraded || fail "the feature level does not rise"
touch "$dir/log"
on 0 osd replace osd.1 "$dir/disk" --size 96M --encrypt --log "$dir/log" >/dev/null
verify_image 0 "on the encrypted disk"
has_plaintext "$(disk_of 1)" || fail "the search finds nothing"
! has_plaintext "$dir/disk" "$dir/log" || fail "plaintext on an encrypted device"
node_kill 0
node_kill 1
demo_stop

for commit in "${releases[@]}"; do
    release_select "$commit"
    [ "$old_level" -lt 4 ] || continue
    release_program
    rm -r "$dir/demo"
    skerry=$old demo_start --size 96M --nodes 1
    refused 6 "newer version" "$old" --admin "$(of 0 admin)" disk add "$dir/disk"
    refused 6 "not empty" "$old" --admin "$(of 0 admin)" disk add "$dir/log"
    demo_stop
done
