#!/bin/bash
# The nodes of release 0.3 get host keys. That release's join tokens work until `host enforce`, and not afterwards.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
release_start cd3ead54 --size 256M
home=$(of 0 dir)
run=("$new" --dir "$home")
health_has() { cli status | has "$1"; }
cli image create released 1M >/dev/null
early=$("$old" --dir "$home" token create) late=$("$old" --dir "$home" token create)

upgrade
until_true 60 says 'all(.fingerprint != null)' host list || fail "the nodes register no keys"
"${run[@]}" token create --client --prefix scoped | "$new" join - --dir "$dir/client" --name client >/dev/null
refused 3 "there is no image" "$new" --dir "$dir/client" image export released "$dir/foreign.raw"

node_kill 2
"$new" join "$early" --dir "$dir/n4" --name n4 --listen "127.0.0.1:$(free_port)" >/dev/null || fail "an old token is refused"
# If n3 has led, its successor asks n2 only after that has sent a heartbeat.
until_true 20 says '.[1].up and (.[2].up | not)' node list || fail "n2 is not seen, or n3 still is"
refused 6 "n3 does not answer" "${run[@]}" host enforce --yes
node_restart 2 "$new"
until_true 60 is_whole 2 || fail "n3 does not come back"
until_true 20 says '.[2].up' node list || fail "n3 is not seen"
health_has "is used by n4" || fail "health does not name the node without a key"
refused 6 "n4 has not registered" "${run[@]}" host enforce --yes
"$new" node --dir "$dir/n4" --admin "$dir/n4.sock" --nbd off --nfs off --s3 off --http off >"$dir/n4.log" 2>&1 &
pids+=($!)
until_true 60 says 'all(.fingerprint != null)' host list || fail "n4 registers no key"

only_asks() { { cli host enforce 2>&1 || true; } | has needs_yes; }
until_true 30 only_asks || fail "somebody still uses the secret"
health_has SHARED_SECRET_ACCEPTED || fail "health does not remind"
until_true 30 cli host enforce --yes || fail "keys are not enforced" # n4 may have opened a last connection by the secret
! health_has SHARED_SECRET_ACCEPTED || fail "health still reminds"
restart 1
refused 5 "refuses this token" "$new" join "$late" --dir "$dir/n5" --name n5 --listen 127.0.0.1:0
cli image export released "$dir/new.raw" >/dev/null || fail "export"
