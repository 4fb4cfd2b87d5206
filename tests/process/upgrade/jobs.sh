#!/bin/bash
# Pauses that release 0.3 would ignore, and cancelling a CA rotation, wait for the end of an upgrade. Its own pauses and
# jobs carry over.
#
#   tests/process/upgrade/jobs.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq curl
release_select cd3ead54
release_program

skerry=$old demo_start --size 256M
until_true 60 has_voters 0 3 || fail "the cluster has fewer than three voters"
run=("$skerry" --admin "$(of 0 admin)" -o json)
cli() { "${run[@]}" "$@" >/dev/null; }
shows() { "${run[@]}" "$1" | jq -e "$2" >/dev/null; }
upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}

cli image create base 1M
cli snapshot create base@s
cli jobs pause flatten
for clone in kept a/b; do
    cli image clone base@s $clone
    cli image flatten $clone
done
cli jobs cancel a/b

upgrade 0
for kind in convert merge copy schedule lifecycle; do refused 1 "finish the upgrade" "${run[@]}" jobs pause $kind; done
refused 1 "finish the upgrade" "${run[@]}" backup target add off "$dir/backups" --new-key "$dir/key"
refused 1 "finish the upgrade" "${run[@]}" standby follow off
curl -sS -X DELETE --unix-socket "$(of 0 admin)" http://localhost/api/v1/authority | has "finish the upgrade" ||
    fail "a rotation could be cancelled in a mixed cluster"
shows jobs 'map(select(.kind == "flatten") | [.name, .state]) == [["kept", "paused"]]' || fail "the flatten is not carried over"
cli jobs resume flatten
until_true 60 shows jobs 'all(.kind != "flatten")' || fail "a mixed cluster does not finish the flatten"

upgrade 1
upgrade 2
until_true 60 cli jobs pause copy || fail "copies cannot be paused after the upgrade"
cli backup target add off "$dir/backups" --new-key "$dir/key"
cli backup run off base
cli backup restore off base --as restored
