#!/bin/bash
# Errors and hints follow from the state: they name the host, address or command that helps.
#
#   tests/process/admin/hints.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq curl

guesses() { # WORD WORD COMMAND
    refused 2 "skerry $3" "$skerry" "$1" "$2"
}
guesses disk replace "osd replace"
guesses disk remove "osd remove"
guesses osd add "disk add"
guesses node add "token create"
guesses host add "token create --client"
for topic in encrypt NVMe upgrade; do
    "$skerry" --help | has $topic || fail "the overview lacks $topic"
done

demo_start --size 256M
until_true 60 has_voters 0 3 || fail "the cluster has fewer than three voters"
admin=("$skerry" --dir "$(of 0 dir)")
host=("$skerry" --dir "$dir/pve")
token() { "${admin[@]}" token create "$@"; }
address=$("${admin[@]}" node list -o json | jq -r '.[1].address')

echo "the address of a running node is refused"
refused 4 'address_taken' "$skerry" join "$(token)" --dir "$dir/twin" --name twin --listen "$address" -o json
grep -q "n2 already has the address $address" "$dir/refused.out" || fail "the clash is not named"

echo "an event names the backup target, not its job"
"${admin[@]}" backup target add nas "$dir/backups" --new-key "$dir/backup.key" >/dev/null
has_event() { "${admin[@]}" events -o json | jq -e 'any(.text == "added backup target nas")'; }
until_true 10 has_event || fail "$("${admin[@]}" events)"

echo "a new client host learns that the API is off"
"${admin[@]}" console off >/dev/null
"${host[@]}" join "$(token --client)" --name pve 2>&1 | has "skerry console on" || fail "join does not say so"
"${admin[@]}" console on >/dev/null

echo "access rules follow a client host's new address"
"${admin[@]}" image create vm 4M >/dev/null
"${admin[@]}" image allow vm 127.0.0.9 >/dev/null
can_write() { "$build/tests/process/library" try "$dir/pve" vm; }
can_write 2>/dev/null && fail "the rule admits the old address"
for bad in "" pve 0.0.0.0 127.0.0.0/8 127.0.0.9:7400; do
    refused 2 invalid_address "${admin[@]}" host set pve --address "$bad" -o json
done
refused 2 invalid_body "${admin[@]}" host set pve --address 127.0.0.9 --access read -o json
"${admin[@]}" host set pve --address 127.0.0.9 >/dev/null
until_true 10 can_write || fail "the rule does not admit the new address"
until_true 10 grep -qE 'sub=audit.*address(=|%3D)127\.0\.0\.9' "$dir"/demo/*.log || fail "the audit log lacks the address"

echo "a client host that knows only old addresses names them, and the cure"
cp -a "$dir/pve" "$dir/stale"
gone=127.0.0.1:$(free_port)
sed -i -E "s/127\.0\.0\.1:[0-9]+/$gone/g" "$dir/stale/identity" "$dir/stale/peers"
refused 7 "$gone" "$skerry" --dir "$dir/stale" image list
grep -q -- "--read-only --for .*join --refresh" "$dir/refused.out" || fail "the cure is not named"
"$skerry" --dir "$dir/stale" join --refresh "$(token --client)" >/dev/null
"$skerry" --dir "$dir/stale" image list >/dev/null || fail "the refresh does not help"

echo "a removed client host is told so"
refused 4 "already holds the client host pve" "${host[@]}" join "$(token --client)" --name pve
"${admin[@]}" host remove pve >/dev/null
refused 4 "pve was removed" "${host[@]}" join "$(token --client)" --name pve
grep -q "delete $dir/pve" "$dir/refused.out" || fail "the directory is not named"
refused 5 "pve was removed" "${host[@]}" join --refresh "$(token --client)"
can_write 2>"$dir/library.out" && fail "a removed host writes"
grep -q "pve was removed" "$dir/library.out" || fail "libskerry: $(cat "$dir/library.out")"
rm -r "$dir/pve"
"${host[@]}" join "$(token --client)" --name pve >/dev/null

echo "a drained node's disks get no data"
curl -sf --unix-socket "$(of 0 admin)" -X PATCH -d '{"leaving": true}' http://skerry/api/v1/nodes/n1 >/dev/null
"${admin[@]}" disk add "$dir/extra" --size 256M 2>&1 | has "node drain n1 --undo" || fail "disk add does not say so"
"${admin[@]}" osd in osd.1 2>&1 | has "node drain n1 --undo" || fail "osd in does not say so"
"${admin[@]}" osd list | has "n1 is drained" || fail "osd list does not say so"
