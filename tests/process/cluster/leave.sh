#!/bin/bash
# Disks and nodes leave a cluster under verified load: drained, and dead for good. Another host joins
# under the name of one that left. Then more copies are lost than the cluster keeps: what it says to
# that, and that the newest copy that is left goes on. A node gets another name.
#
#   tests/process/cluster/leave.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq fio qemu-img qemu-io

demo_start --nodes 5 --size 1G
ask=("$skerry" --admin "$(of 0 admin)")
cli() { "${ask[@]}" "$@"; }
cli image create busy 128M >/dev/null
fio_start "$(of 0 nbd)/busy" 45

busy() { "${ask[@]}" top | grep -q "^busy .*n1"; }
until_true 10 busy || fail "top does not show who is busy"
seen() { "${ask[@]}" debug ops | has "write of 4.00 KiB to busy, at osd"; }
until_true 10 seen || { cli debug ops; fail "no operation waits for anything"; }
cli image set busy --iops 400 >/dev/null

# ---- Drained ----

refused 6 "is up and has data of .*: drain it" "${ask[@]}" osd remove osd.2
cli osd ok-to-stop n2 >/dev/null || fail "one of five nodes cannot stop"
cli osd ok-to-stop n2 n2 n2 >/dev/null || fail "a node counts as often as it is named"
refused 1 "voters" "${ask[@]}" osd ok-to-stop n2 n3 n4
cli osd reweight osd.3 50% | grep -q "50 %" || fail "reweight"
cli osd out osd.4 >/dev/null
until_true 10 sh -c "'$skerry' --admin '$(of 0 admin)' jobs | grep -q '^osd.4 .*to go'" || fail "no job empties a disk that is out"
cli jobs cancel osd.4 >/dev/null || fail "a disk is emptied all the same"
refused 2 "cannot be cancelled" "${ask[@]}" jobs cancel scrub
timeout 60 "${ask[@]}" osd drain osd.2 >/dev/null || fail "a disk is not drained"
cli osd remove osd.2 >/dev/null || fail "an empty disk is not removed"
for _ in 1 2 3 4 5; do
    "$skerry" --admin "$(of 1 admin)" status | has DISK_REFUSED && fail "a disk that was removed counts as refused"
    sleep 0.1
done
timeout 60 "${ask[@]}" node drain n2 >/dev/null || fail "a node is not drained"
"${ask[@]}" node list | grep -q '^n2 .* up  *yes *$' || fail "node list does not show who is drained"
cli -o json node drain n2 | jq -e '.name == "n2" and .leaving' >/dev/null || fail "node drain prints no JSON"
refuses_itself() { { "$skerry" --admin "$(of 1 admin)" node remove n2 2>&1 || true; } | has "on another node"; }
until_true 10 refuses_itself || fail "a node does not say that it cannot remove itself"
cli -o json node remove n2 | jq -e '.name == "n2" and .removed' >/dev/null || fail "an empty node is not removed"
until_true 10 has_no_files "$(of 1 pid)" || fail "a node that was removed runs on"
grep -q "was removed from the cluster" "$dir/demo/n2.log" || fail "it does not say why it ends"
until_true 30 is_whole 0 || fail "not whole after a node left"

# ---- Dead for good ----

node_kill 2
until_true 10 sh -c "'$skerry' --admin '$(of 0 admin)' status | grep -q OSD_DOWN" || fail "nobody notices a dead node"
is_writable() { cli -o json status | jq -e .writable; }
until_true 10 is_writable || fail "what a dead node led gets no other primary"
refused 1 "^WARNING .*OSD_DOWN" "${ask[@]}" status --check
[ "$(wc -l <"$dir/refused.out")" = 1 ] || fail "status --check prints more than a line"
cli health mute OSD_DOWN --for 1h >/dev/null || fail "a check is not muted"
cli health mute pg_degraded >/dev/null || fail "a check is not muted by its name in small letters"
muted() { "$skerry" --admin "$(of "$1" admin)" -o json status | jq -e '[.checks[] | select(.muted_until == null) | .code] - ["NODE_DOWN"] == []'; }
until_true 5 muted 3 || fail "another node does not know that a check is muted"
for code in OSD_DOWN PG_DEGRADED; do cli health unmute $code >/dev/null || fail "unmute $code"; done
refused 1 "^WARNING .*OSD_DOWN" "${ask[@]}" status --check
cli status | head -n 1 | grep -q "^!" || fail "problems do not come first"
cli status | awk 'length > 80 { exit 1 }' || fail "status is wider than 80 columns"
{ timeout 5 "${ask[@]}" status --watch || true; } | grep -c ^health | grep -q '[23]' || fail "status --watch does not go on"
refused 6 "may still need" "${ask[@]}" osd remove osd.3
cli node remove n3 --lost >/dev/null || fail "a dead node is not removed"
node_restart 2
until_true 20 has_no_files "${pids[-1]}" || fail "a node that was removed comes back"
grep -q "handshake refused by the peer: its node was removed" "$dir/demo/n3.log" || fail "a node that was removed is let in"
until_true 10 grep -q "handshake refused: its node was removed.* claims=[a-z]*.3 " "$dir"/demo/n[145].log ||
    fail "nobody says that a node that was removed has tried to come back"

# ---- Nowhere to go: three hosts are left, for three copies ----

refused 6 "only 2 hosts would be left" "${ask[@]}" node drain n4
refused 6 "only 2 hosts would be left" "${ask[@]}" osd drain osd.4
cli osd out osd.4 | grep -q "stays there for now: pool default" || fail "osd out does not say that nothing will move"
waits() {
    cli -o json jobs | jq -e 'any(.[]; .name == "osd.4" and (.text | contains("waiting: pool default")))' &&
        cli -o json status | jq -e 'any(.checks[]; .code == "DRAIN_STUCK")'
}
until_true 10 waits || { cli jobs; cli status; fail "nothing says why a disk is not emptied"; }
cli osd in osd.4 >/dev/null

# ---- Another host under its name ----

start() {
    "$skerry" node --dir "$dir/$1" --admin "$dir/$1/admin.sock" --nbd off --nfs off --s3 off --http off >>"$dir/$1.log" 2>&1 &
    pids+=($!)
    until_true 20 "$skerry" --admin "$dir/$1/admin.sock" status || fail "$1 does not start"
}
join() {
    "$skerry" token show --dir "$(of 0 dir)" |
        "$skerry" join - --dir "$dir/$1" --name "$1" --listen "127.0.0.1:$(free_port)" >/dev/null || fail "join"
    start "$1"
    "$skerry" --admin "$dir/$1/admin.sock" disk add "$dir/$1/disk" --size 1G >/dev/null || fail "disk add"
}
join n2
join n3
until_true 60 is_whole 0 || { cli status; fail "not whole with new nodes under old names"; }
is_well() { cli -o json status | jq -e '.health == "ok"'; }
until_true 30 is_well || { cli status; fail "health remembers who is gone"; }
# The node that is asked may lead now or not.
happened() { [ "$(cli events --last 500 | grep -cE "(at n1: removed node n[23]|node n3 down \(for|^.* node n[0-9] leads)")" -ge 4 ]; }
until_true 10 happened || { cli events --last 500; fail "events do not say what happened"; }
quiet() { [ -z "$(cli status --check)" ]; } # but for moments, as data moves
until_true 10 quiet || fail "status --check says something though all is well: $(cli status --check)"
refused 2 "no node answers" "$skerry" --admin "$dir/none" status --check
fio_stop
fio_end 2
until_true 60 is_placed 0 || fail "the new disks do not get their share"

# ---- More lost than there are copies ----

# Among five hosts, no PG need lie on n2, n3 and n4. Among four, a quarter of them do.
cli osd out osd.5 >/dev/null
is_empty() { cli meta dump | jq -e 'all(.pg[]; (.in_sync + .target | index(5)) == null)'; }
until_true 60 is_empty || fail "a disk that is out is not emptied"
until_true 60 is_placed 0 || fail "the other disks do not take its share"
cli image create old 32M >/dev/null
nbd=$(of 0 nbd)/old
qemu-io -f raw -c "write -P 1 0 32M" "$nbd" >/dev/null
node_kill 3
qemu-io -f raw -c "write -P 2 0 16M" "$nbd" >/dev/null || fail "no write with a node down"
# The state has a majority again as soon as the first of them is back.
pid2=$(node_pid "$dir/n2") pid3=$(node_pid "$dir/n3")
kill -KILL "$pid2" "$pid3"
node_restart 3
until_true 60 sh -c "'$skerry' --admin '$(of 0 admin)' status | grep -q PG_BLOCKED" || fail "nothing is blocked"
until_true 30 cli osd in osd.5 || fail "a disk is not taken in again"
osd_of() { cli -o json osd list | jq -r ".[] | select(.node == \"$1\") | .name"; }
cli osd remove "$(osd_of n2)" --lost --yes | has Removed || fail "a lost disk is not removed"
refused 6 "the newest data of .* is on .* alone" "${ask[@]}" osd remove "$(osd_of n3)" --lost
grep -q "in pool default$" "$dir/refused.out" || fail "the pool that would lose data is not named"
cli -o json node remove n3 --lost --yes | jq -e '.pgs_lost > 0' >/dev/null || fail "the other lost disk is not removed"
is_told() { cli -o json events --last 500 | has "removed for good osd.*placement groups lost data"; }
until_true 10 is_told || { cli events; fail "events do not say that data was given up"; }
writable() { "$skerry" --admin "$(of 0 admin)" -o json status | jq -e .writable; }
until_true 60 writable || { cli status; fail "what is left does not go on"; }
timeout 60 qemu-img convert -f raw -O raw "$nbd" "$dir/left" || fail "what is left cannot be read"
python3 - "$dir/left" <<'EOF' || fail "other data than was ever written"
import sys
data = open(sys.argv[1], "rb").read()
blocks = [data[i:i + 4096] for i in range(0, len(data), 4096)]
kinds = {bytes([v]) * 4096: v for v in (0, 1, 2)}
found = [kinds.get(b) for b in blocks]
half = len(found) // 2
print("blocks that are new, old, empty:", *(found.count(v) for v in (2, 1, 0)))
sys.exit(None in found or any(v == 2 for v in found[half:]))
EOF

# ---- A node comes back without its disk's OSD ----

start n2
let_go() { [ -z "$(ls "$dir/n2/osd")" ] && ! "$skerry" --admin "$dir/n2/admin.sock" status | grep -q DISK_REFUSED; }
until_true 30 let_go || { "$skerry" --admin "$dir/n2/admin.sock" status; fail "it does not let go of a disk that was removed"; }
"$skerry" --admin "$dir/n2/admin.sock" disk add "$dir/n2/disk" --yes >/dev/null || fail "its disk cannot be added again"
until_true 60 is_whole 0 || { cli status; fail "not whole with a disk that was removed before"; }

# ---- Another name ----

refused 4 "named n1 already" "${ask[@]}" node rename n2 n1
refused 3 "nobody" "${ask[@]}" node rename nobody two
osd=$(osd_of n2)
cli -o json node rename n2 two | jq -e '.name == "two"' >/dev/null || fail "a node is not renamed"
is_at() { # LOCATION
    cli -o json node list | jq -e --arg at "$1" 'any(.name == "two" and .location == $at and .up) and all(.name != "n2")'
}
until_true 30 is_at two || { cli node list; fail "a node has not its new name"; }
says_its_name() { cli -o json config get scrub.period | jq -e '.nodes | any(.node == "two" and .value != null)'; }
until_true 10 says_its_name || fail "a renamed node is taken for silent"
[ "$(osd_of two)" = "$osd" ] || fail "a renamed node has not its disk"
restart_with() { # the text of its node file
    pid2=$(node_pid "$dir/n2")
    kill "$pid2"
    wait "$pid2" || fail "a renamed node ends with $?"
    echo "$1" >"$dir/n2/node.conf"
    start n2
}
restart_with $'[node]\nlocation = elsewhere'
until_true 60 is_at elsewhere || { cli node list; fail "a node loses its new name when it starts"; }
# Not where its first name says: it would count as one host with the next node of that name.
restart_with ""
until_true 60 is_at two || { cli node list; fail "a renamed node without a location is not where its name says"; }
until_true 60 is_whole 0 || { cli status; fail "not whole with a renamed node"; }
demo_stop
