#!/bin/bash
# What feature level 6 adds waits for the last node of release 0.5. It then works on what that release has stored.
#
#   tests/process/upgrade/level6.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq qemu-io
release_select 481e98b6
release_program
new=$skerry skerry=$old

cli() { "$skerry" --dir "$(of 0 dir)" -o json "$@"; }
says() { cli "${@:2}" | jq -e "$1" >/dev/null; }                                 # FILTER COMMAND...
fails_with() { { cli "${@:2}" 2>&1 || true; } | jq -e ".error | $1" >/dev/null; } # FILTER COMMAND...
io() { timeout 60 qemu-io -f raw -c "$2" "$(of 0 nbd)/$1" >"$dir/io.out" 2>&1; }
upgrade() {
    node_stop "$1"
    node_restart "$1" "$new"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}
# The guest of `running` writes through the node that is upgraded first, and keeps its connection from then on.
start_guest() {
    qemu-io -f raw -c "write -P 3 0 4k" -c "sleep 600000" "$(of 0 nbd)/running" >/dev/null &
    guest=$!
    pids+=("$guest")
    until_true 20 says 'any(.writes > 0)' client list running || fail "the guest does not write"
}
points() { cli backup list off | jq length; }
schedule() { cli backup schedule off stored --every 7d --keep last=9 >/dev/null; }

the_release_stores() {
    demo_start --size 256M
    cli pool create pairs --replicas 2 --min-size 1 --pgs 4
    cli image create running 1M
    cli image create stored 1M
    io stored "write -P 1 0 1M"
    cli snapshot create stored@old
    io stored "write -P 2 0 4k"
    cli image export stored@old "$dir/old.diff" --diff
    cli image import --diff "$dir/old.diff" replica
    cli volume create files
    cli export add files 10.0.0.0/8 --read-only
    cli s3 key create keyless >"$dir/keyless"
    cli bucket create left-behind --user keyless
    cli s3 key delete "$(jq -r .id "$dir/keyless")"
    cli pool create gone --pgs 1
    cli user create tenant --role operator --pool gone
    cli pool delete gone
    cli image create trashed 1M
    cli image delete trashed --yes
    cli backup target add off "$dir/repository" --new-key "$dir/key"
    schedule
    until_true 60 says 'length == 1' backup list off || fail "the schedule makes no point"
} >/dev/null

a_mixed_cluster_waits() {
    refused 1 'not every node of the cluster can do this yet' "$new" --dir "$(of 0 dir)" image admit running --all
    fails_with '.reason == "upgrade_unfinished"' image move stored --pool pairs || fail "an image moves in a mixed cluster"
    fails_with '.reason == "upgrade_unfinished"' s3 user delete demo || fail "an S3 user is deleted in a mixed cluster"
    fails_with '.code == "changed"' image export running "$dir/torn" || fail "a mixed cluster exports beside a writer"
    cli image export stored "$dir/idle" >/dev/null || fail "a mixed cluster does not export an idle image"
}

a_running_guest_is_exported_and_locked_out() {
    cli image export running "$dir/whole" >/dev/null || fail "no export beside a writer"
    until_true 20 says '.writer | length == 1' meta dump || fail "a writer from before the upgrade is not recorded"
    cli image fence running >/dev/null
    kill -KILL "$guest"
    says '.locked_out | map(.cause) == ["fence"]' image show running || fail "the fenced host is not locked out"
    ! io running "write 0 4k" || fail "the fenced host writes again"
    cli image admit running --all >/dev/null
    io running "read -P 3 0 4k" || fail "the host is not let in"
}

a_chain_of_diffs_goes_on() {
    cli snapshot create stored@new >/dev/null
    cli image export stored@new "$dir/new.diff" --since old >/dev/null
    cli image import --diff "$dir/new.diff" replica >/dev/null || fail "the release's base is refused"
    io replica "read -P 2 0 4k" || fail "the diff is not applied"
}

s3_users_get_records_and_orphaned_scopes_end() {
    until_true 20 says 'map(.name) == ["demo", "keyless"]' s3 user list || fail "the S3 users have no records"
    fails_with '.code == "s3_user_exists"' s3 key create keyless || fail "a bucket changes hands"
    says 'map(select(.name == "tenant").pool) == ["(deleted)"]' user list || fail "a scope outlives its pool"
}

the_releases_schedule_is_not_repeated() {
    schedule
    says '.schedule.state == "waiting"' backup target show off || fail "the repeated schedule is due"
    [ "$(points)" = 1 ] || fail "the repeated schedule has made a point"
}

settings_destroy_nothing_that_the_release_has_stored() {
    local until
    fails_with '.code == "needs_yes"' pool set default --replicas 2 || fail "a replica is deleted unasked"
    cli export add files 10.0.0.0/8 --any-port >/dev/null
    says 'map(.read_only) == [true]' export list files || fail "the export has become writable"
    until=$(cli trash list | jq -c 'map(.until)')
    cli config set trash.keep off >/dev/null
    says "length == 1 and map(.until) == $until" trash list || fail "the image in the trash has lost its time"
}

the_releases_image_moves_and_its_merge_waits() {
    cli image move stored --pool pairs >/dev/null
    says '.pool == "pairs"' image show stored || fail "the image has not moved"
    node_stop 2
    until_true 60 says 'any(.state == "degraded")' pg list --pool pairs || fail "the pool does not miss the node"
    cli snapshot delete stored@old >/dev/null
    until_true 20 says 'any(.kind == "merge" and .state == "held_up")' jobs || fail "the merge does not wait"
    node_restart 2 "$new"
    until_true 60 says 'all(.kind != "merge")' jobs || fail "the merge does not end"
    io stored "read -P 1 4k 1020k" || fail "the image has changed"
}

the_release_stores
skerry=$new
upgrade 0
start_guest
upgrade 1
a_mixed_cluster_waits
upgrade 2
until_true 60 says '.level == 6' status || fail "the level does not rise"
a_running_guest_is_exported_and_locked_out
a_chain_of_diffs_goes_on
s3_users_get_records_and_orphaned_scopes_end
the_releases_schedule_is_not_repeated
settings_destroy_nothing_that_the_release_has_stored
the_releases_image_moves_and_its_merge_waits
