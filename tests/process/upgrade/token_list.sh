#!/bin/bash
# Beside a node of release 0.4, join tokens work and are revoked by ID. They are listed once it is upgraded.
#
#   tests/process/upgrade/token_list.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq
release_select d7b88dc7
release_program

node_dirs=("$dir/n1" "$dir/n2")
run_node() { # PROGRAM NAME
    "$1" node --dir "$dir/$2" --admin "$dir/$2.sock" --nbd off --nfs off --s3 off --http off >>"$dir/$2.log" 2>&1 &
    pids+=($!)
    until_true 30 "$1" --dir "$dir/$2" node list || fail "$2 does not start"
}
cli() { "$skerry" --dir "$dir/n1" -o json "$@"; }
is_refused_for_the_level() { [ "$(cli token list | jq -r .error.reason)" = upgrade_unfinished ]; }
lists_only() { [ "$("$skerry" --dir "$dir/n2" -o json token list | jq -r '.[].id')" = "$1" ]; }

"$old" init --dir "$dir/n2" --name n2 --listen "127.0.0.1:$(free_port)" >/dev/null
run_node "$old" n2
old_pid=${pids[-1]}
until_true 20 grep -q "feature level 4: the cluster's rises" "$dir/n2.log" || fail "the cluster stays below level 4"
"$old" token create --dir "$dir/n2" | "$skerry" join - --dir "$dir/n1" --name n1 --listen "127.0.0.1:$(free_port)" >/dev/null
run_node "$skerry" n1

open=$(cli token create --client --prefix vms/ | jq -r .id)
revoked=$(cli token create)
cli token revoke "$(jq -r .id <<<"$revoked")" >/dev/null 2>&1 || fail "a token is not revoked by its ID below level 5"
if "$old" join - --dir "$dir/n3" --name n3 --listen "127.0.0.1:$(free_port)" <<<"$revoked" >/dev/null 2>&1; then
    fail "a revoked token is taken"
fi
until_true 10 is_refused_for_the_level || fail "the list is not refused below level 5"
cli meta dump | jq -e '.setting | all(.name | startswith("issued/") | not)' >/dev/null || fail "a record is stored below level 5"

kill "$old_pid"
wait "$old_pid" || true
run_node "$skerry" n2
until_true 60 lists_only "$open" || fail "after the upgrade, the list is not the one open token"
