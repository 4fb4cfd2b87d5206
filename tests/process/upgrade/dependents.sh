#!/bin/bash
# Beside nodes of release 0.4, dependents are listed as far as they are known, and marked as incomplete.
# A client host's address can be changed once all nodes are upgraded.
#
#   tests/process/upgrade/dependents.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
release_select d7b88dc7
release_program

skerry=$old demo_start --size 256M
until_true 60 has_voters 0 3 || fail "the cluster has fewer than three voters"
cli() { "$skerry" --admin "$(of 0 admin)" -o json "$@"; }
upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}
says() { cli osd ok-to-stop n3 | jq -e "$1"; }
is_upgraded() { cli status | jq -e '.upgrade == null'; }

cli image create first 4M >/dev/null
cli image delete first --yes | jq -e 'has("dependents") | not' >/dev/null || fail "an old node's silence passes for an answer"
cli image create disk 4M >/dev/null
upgrade 0
/usr/bin/python3 -m nbd -u "$(of 2 nbd)/disk" -c 'import time; time.sleep(300)' &
pids+=($!)
until_true 30 says '.ok and .unanswered == ["n3"] and (.dependents | map(.uses)) == ["disk"]' || fail "the old node's client"
"$old" token create --client --dir "$(of 1 dir)" | "$skerry" join - --name pve --dir "$dir/pve" >/dev/null
cli host set pve --address 127.0.0.9 >"$dir/move.out" && fail "old nodes were sent a command that they do not know"
jq -e '.error.reason == "upgrade_unfinished"' "$dir/move.out" >/dev/null || fail "$(cat "$dir/move.out")"
upgrade 1
upgrade 2
until_true 60 is_upgraded || fail "the feature level does not rise"
until_true 30 says '.ok and .unanswered == []' || fail "the answer stays incomplete"
cli host set pve --address 127.0.0.9 >/dev/null || fail "the address cannot be changed after the upgrade"
