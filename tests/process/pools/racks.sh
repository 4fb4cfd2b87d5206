#!/bin/bash
# A 4+2 pool on three racks, with two shards in each: advice, ok-to-stop, the loss of a rack, drains, a conversion, and `pg list`.
# Rack a has nodes n1, n2 and n7; rack b has n3 and n4; rack c has n5 and n6. Node nK has osd.K.
#
#   tests/process/pools/racks.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need curl jq qemu-img qemu-io

demo_start --nodes 7 --size 256M
ask=("$skerry" --admin "$(of 0 admin)")
cli() { "${ask[@]}" "$@"; }
holds() { cli -o json "${@:2}" | jq -e "$1" >/dev/null; } # FILTER COMMAND...
expect() { until_true 60 holds "$@" || { cli status; cli "${@:2}"; fail "not true of ${*:2}: $1"; }; }
expect_pgs() { expect "$1" pg list --pool racks "${@:2}"; }
write() { for to in "$dir/data" "$(of 0 nbd)/v"; do timeout 60 qemu-io -f raw -c "write -P $*" "$to" >/dev/null; done; }
same() { timeout 60 qemu-img compare -q -f raw -F raw "$dir/data" "$(of 0 nbd)/v" || fail "not what was written: $1"; }
has_two_in_each_rack='def in_rack(osds): map(select(IN(osds))) | length;
    length == 8 and all(.state == "whole" and .on_target and (.in_sync | [in_rack(1, 2, 7), in_rack(3, 4), in_rack(5, 6)]) == [2, 2, 2])'

racks=(a a b b c c a)
for i in "${!racks[@]}"; do
    printf '[node]\nlocation = %s/n%s\n' "${racks[i]}" $((i + 1)) >"$(of "$i" dir)/node.conf"
    node_stop "$i"
    node_restart "$i"
    expect "all(.up) and .[$i].location == \"${racks[i]}/n$((i + 1))\"" node list
done
expect 'all(.up)' osd list
cli pool set default --domain 1 >/dev/null

# ---- With the default min_size, the pool and status say that a rack is needed ----

refused 1 "too few failure domains" "${ask[@]}" pool create racks --ec 4+2 --domain 1
refused 0 "pool set racks --min-size 4" "${ask[@]}" pool create racks --ec 4+2 --domain 1 --per-domain 2 --pgs 8
expect_pgs "$has_two_in_each_rack"
expect '.health == "ok" and .raft.voters == 5 and (.survives_another_failure | not) and
    (.survives_another_failure_why | contains("--min-size 4"))' status
cli image create v 8M --pool racks >/dev/null
truncate -s 8M "$dir/data"
write 1 0 8M
cli osd ok-to-stop n3 >/dev/null || fail "one host cannot stop"
refused 1 "" "${ask[@]}" osd ok-to-stop n3 n4

# ---- A rack is lost, and the advice is followed ----

node_kill 2
node_kill 3
expect_pgs 'length == 8 and all(.down | sort == [3, 4])' --state blocked
cli pool set racks --min-size 4 >/dev/null
write 2 1M 5M
same "without a rack"
expect_pgs 'length == 8 and all(.in_sync | length == 6 and (map(values) | length) == 4)' --state degraded
refused 1 "" "${ask[@]}" osd ok-to-stop n5
node_restart 2
node_restart 3
expect_pgs "$has_two_in_each_rack"
expect '.survives_another_failure' status
expect '.warning == null' pool show racks
cli osd ok-to-stop n3 n4 >/dev/null || fail "a rack cannot stop"
refused 1 "" "${ask[@]}" osd ok-to-stop n3 n4 n5

# ---- Only a rack with a third host can give one up. Its shards stay in the rack, even if it is the lead ----

refused 6 "3 failure domains" "${ask[@]}" osd drain osd.3
expect_pgs 'length > 0 and length < 8 and all(any(.in_sync[]; . == 2))' --osd osd.2
cli pool set racks --lead n2 >/dev/null
expect_pgs 'length == 8 and all(.primary == 2 and .on_target)' --osd osd.2
timeout 120 "${ask[@]}" node drain n2 >/dev/null || fail "node drain"
expect_pgs 'length == 0' --osd n2
expect 'any(.checks[]; .code == "POOL_NO_LEAD")' status
cli pool set racks --lead none >/dev/null
expect 'all(.checks[]; .code != "POOL_NO_LEAD") and .survives_another_failure' status
expect_pgs "$has_two_in_each_rack"
node_kill 4
node_kill 5
same "from the shards that were rebuilt or moved"
node_restart 4
node_restart 5

# ---- A conversion keeps per_domain, and warns if a rack would be needed ----

convert=("$skerry" --dir "$(of 0 dir)" pool convert racks)
expect_pgs "$has_two_in_each_rack"
refused 2 invalid_code "${convert[@]}" -o json --ec 5+1
refused 0 "pool set racks --min-size 3" "${convert[@]}" --ec 3+2
expect '.ec == "3+2" and .per_domain == 2 and .warning != null' pool show racks
expect_pgs 'length == 8 and all(.state == "whole" and .on_target)'
same "after the conversion"

# ---- The list's pages, table and errors ----

page() { curl -s --unix-socket "$(of 0 admin)" "http://node/api/v1/pgs?$1"; }
pool=$(cli -o json pool show racks | jq .id)
page "limit=2&after=$pool.2" | jq -e --arg p "$pool" 'map(.id) == [$p + ".3", $p + ".4"]' >/dev/null || fail "the wrong page"
page "after=$pool" | jq -e '.error.code == "invalid_query"' >/dev/null || fail "a malformed id is accepted"
cli pg list | has "^$pool\.7  *racks  *[a-z]*  *[0-9]  [-0-9,]\{9\} " || { cli pg list; fail "the table lacks a row"; }
refused 3 pool_not_found "${ask[@]}" -o json pg list --pool none
refused 3 osd_not_found "${ask[@]}" -o json pg list --osd osd.99
refused 2 degraded "${ask[@]}" pg list --state broken
