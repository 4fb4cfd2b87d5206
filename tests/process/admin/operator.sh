#!/bin/bash
# What an operator does while the cluster runs: changes settings, pauses work, collects what
# helps to find a fault.
#
#   tests/process/admin/operator.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq qemu-img python3

# on INDEX COMMAND...: ask that node.
on() {
    local at=$1
    shift
    "$skerry" --admin "$(of "$at" admin)" "$@"
}

demo_start --size 1G
demo_stop
rm "$dir/demo.out" # it says "ready"
printf '[disk]\nscrub_period = 7d\n' >"$(of 2 dir)/node.conf"
demo_start --size 1G

# ---- Settings ----

# One node is told, all follow at once; the command waits until they do.
begin=$(date +%s%N)
on 0 config set log.level debug >"$dir/set.out"
took_ms=$((($(date +%s%N) - begin) / 1000000))
grep -qx 'log.level is debug now.' "$dir/set.out" || fail "$(cat "$dir/set.out")"
[ $took_ms -lt 1000 ] || fail "it took $took_ms ms"

# What a node file says counts there, and is said.
on 0 config set scrub.period '30 days' >/dev/null 2>"$dir/set.err"
grep -q '^n3 has 7d: its node file' "$dir/set.err" || fail "nobody says that n3 has its own"
[ "$(on 2 config get scrub.period 2>/dev/null)" = 30d ] || fail "30 days are not 30d"

refused 2 'cannot be ".*"' "$skerry" --admin "$(of 0 admin)" config set nfs.idle 5
refused 3 'there is no setting ".*"' "$skerry" --admin "$(of 0 admin)" config get nfs.idel
grep -q 'did you mean nfs.idle' "$dir/refused.out" || fail "nobody guesses which setting is meant"

# Slow is what is set: now everything.
on 0 config set ops.slow 1ms >/dev/null
on 0 image create vol1 64M >/dev/null
"$skerry" --admin "$(of 0 admin)" bench vol1 --pattern randwrite --size 128K --depth 32 --time 1 --yes >/dev/null
on 1 -o json debug ops | jq -e '[.[] | select(.done and .age_ns < 200e6)] | length > 0' >/dev/null ||
    fail "operations of less than 200 ms are not slow"

# It outlives the nodes, and who was away follows.
node_kill 1
for i in 1 3; do
    until_true 5 grep -q level=debug "$dir/demo/n$i.log" || fail "n$i does not log that a peer is gone"
done
refused 0 'n2 does not answer' "$skerry" --admin "$(of 0 admin)" config set health.nearfull 70

# ---- Pauses ----

on 0 jobs pause recovery >/dev/null
"$skerry" --admin "$(of 0 admin)" bench vol1 --pattern randwrite --ops 200 --yes >/dev/null
# The kernel may keep the ports of a killed node for a moment. Here somebody else does.
python3 -c 'import socket, sys, time
with socket.create_server(("127.0.0.1", int(sys.argv[1]))):
    print("held", flush=True)
    time.sleep(1)' "$(of 1 nfs.port)" >"$dir/held.out" 2>&1 &
pids+=($!)
until_true 30 test -s "$dir/held.out" || fail "nobody holds the port"
node_restart 1
all_up() { on 2 -o json status | jq -e '.osds.up == 3'; }
until_true 20 all_up || fail "n2 is not back"
sleep 2
is_whole 0 >/dev/null && fail "copies were made although recovery is paused"
on 1 health | grep -q 'PAUSED paused: recovery for' || fail "health does not say that it is paused"
on 2 jobs | grep -q '^recovery.*replicas' || fail "jobs does not show it"
on 2 -o json jobs | jq -e '.[] | select(.name == "recovery") | .paused_since != null' >/dev/null ||
    fail "jobs does not say since when"
refused 2 'cannot be paused' "$skerry" --admin "$(of 0 admin)" jobs pause deletion
on 1 jobs resume recovery >/dev/null
until_true 20 is_whole 1 || fail "copies are not made after the pause"
on 0 health | grep -q PAUSED && fail "the pause is over, health says"

[ "$(on 1 config get health.nearfull)" = 70% ] || fail "n2 has missed the change"
on 1 config unset log.level >/dev/null
[ "$(on 2 config get log.level)" = info ] || fail "the default is not back"
on 1 events | has 'set health.nearfull to 70%' || fail "no event"
on 0 snapshot create vol1@a >/dev/null
on 0 volume create files >/dev/null
on 0 export add files 127.0.0.1 >"$dir/export.out"
nfs=$(of 0 nfs.port)
for text in "mount -t nfs -o port=$nfs 127.0.0.1:/files" "vers=3,.*mountport=$nfs" 'root .* cannot write .* may not read'; do
    grep -q "$text" "$dir/export.out" || fail "nobody says how to mount it: $(cat "$dir/export.out")"
done
on 0 snapshot create vol1@b volume:files@b >/dev/null
on 0 image clone vol1@a vol2 >/dev/null

# What is meant, though it was said in another way. meant EXIT TEXT COMMAND...
meant() {
    local code=$1 text=$2
    shift 2
    refused "$code" "did you mean $text" "$skerry" --admin "$(of 0 admin)" "$@"
}
meant 2 'skerry trash restore NAME' image undelete vol1
meant 2 'skerry trash restore NAME' restore vol1
refused 3 'that is the name of a snapshot' "$skerry" --admin "$(of 0 admin)" image delete vol1@c --yes
meant 2 'skerry snapshot create volume:' volume snapshot files
meant 3 'volume:files@c?' snapshot create files@c
meant 3 'volume:files@c?' snapshot delete files@c
meant 3 'volume:files?' snapshot list files
meant 2 '20G?' image create vol3 20
meant 2 '3G?' image resize vol1 3

# says TEXT COMMAND...
says() {
    local text=$1
    shift
    on 0 "$@" >"$dir/says.out"
    grep -q -- "$text" "$dir/says.out" || fail "no '$text' from $*: $(cat "$dir/says.out")"
}
on 0 image create bursts 1M >/dev/null
on 0 image set bursts --burst 10s >/dev/null
says '10/s, after up to 100 at once' image set bursts --iops 10
on 0 image delete bursts --now --yes >/dev/null
says '5.00 MiB/s, after up to 50.00 MiB at once' image set vol2 --bandwidth 5MB/s --burst 10s
says '100/s, after up to 1000 at once' image set vol2 --iops 100/s
says 'A snapshot every hour; the last 24 are kept' snapshot schedule vol2 --every 1h --keep 24
on 0 image lock vol2 10.0.0.5 >/dev/null
says '^locked for  *10.0.0.5' image show vol2
SKERRY_ADMIN=$(of 0 admin) "$skerry" ca show | grep -q 'BEGIN CERTIFICATE' || fail "ca show does not use SKERRY_ADMIN"

on 0 pool set default --replicas 3 --quota 10G >/dev/null
on 0 pool set default --class none --quota none >/dev/null
on 0 osd set osd.1 --tag new >/dev/null
on 0 image set vol2 --description "$(printf 'ä%.0s' {1..60})" >/dev/null
on 0 image set vol2 --description "a$(printf 'ä%.0s' {1..60})" >/dev/null
on 0 image set vol2 --description $'two\nlines' >/dev/null

noted() { on 2 -o json events --last 1000 | jq -r '.[].text' | grep -F "$1"; }
for event in 'created image vol1 (64.00 MiB)' 'took snapshot a of vol1' 'created volume files' \
    'took snapshot b of vol1 and 1 more' 'cloned snapshot vol1@a to vol2' \
    'changed pool default: quota=10.00 GiB, replicas=3' 'changed pool default: class=none, quota=none' \
    'changed osd.1: tags=new' 'changed image vol2: iops=100' 'vol2: description=ää' 'vol2: description=aää' 'ää...' \
    'description=two lines'; do
    until_true 5 noted "$event" || { on 2 events; fail "events do not say: $event"; }
done

# Any node shows what is used of all disks. In JSON, used_bytes stays with its own: scripts add it up over the nodes.
own_use() { for i in 0 1 2; do on $i -o json osd list; done | jq -sc 'add | sort_by(.id) | map(.used_bytes | values)'; }
shows_use() {
    on 0 -o json osd list | jq -e --argjson own "$(own_use)" 'map(.taken_bytes) == $own and ($own | min) > 0' &&
        [ "$(on 0 osd list | grep -cE '^osd.* yes( +[0-9.]+ [KMG]iB){3} ')" = 3 ]
}
until_true 20 shows_use || { on 0 osd list; fail "osd list does not show what is used of each disk"; }

on 0 jobs pause scrub >/dev/null
no_scrub() { on 0 jobs | grep '^scrub.*no disk is scrubbed'; }
until_true 10 no_scrub || fail "scrub is not paused"
on 0 jobs resume scrub >/dev/null

# Logs say nothing while all is well.
until_true 20 is_whole 0 || fail "not whole"
sleep 1
said=$(cat "$dir"/demo/n?.log | wc -l)
sleep 4
[ "$(cat "$dir"/demo/n?.log | wc -l)" = "$said" ] || { tail -n 3 "$dir"/demo/n?.log; fail "quiet nodes write to their logs"; }

# ---- The support bundle ----

# Nobody finds the keys of the cluster in it, nor what users store. $1: a folder with its files.
has_no_secrets() {
    local secret count=0
    while read -r secret; do
        [ ${#secret} -ge 16 ] || fail "no secret: '$secret'"
        ! grep -rqF -- "$secret" "$1" || fail "a secret is in the bundle: $(grep -rlF -- "$secret" "$1")"
        count=$((count + 1))
    done <"$dir/secrets"
    [ $count = 9 ] || fail "only $count secrets were looked for"
    ! grep -rq 'PRIVATE KEY' "$1" || fail "a private key is in the bundle"
}

user_token=$(on 0 -o json user create ann --role admin | jq -r .token)
join_token=$("$skerry" --dir "$(of 0 dir)" token create | tail -n 1)
s3_key=$(on 0 -o json s3 key create ben)
{
    sed -n 's/^secret = //p' "$(of 0 dir)/identity"
    sed -n 's/^secret = //p' "$(of 0 dir)/identity" |
        python3 -c 'import base64; print(base64.b64encode(bytes.fromhex(input())).decode())'
    "$skerry" --dir "$(of 0 dir)" token show
    cat "$(of 0 dir)/host-key"
    echo "${join_token##* }"
    echo "$user_token"
    jq -r .secret <<<"$s3_key"
    jq -r .s3_secret "$dir/demo/demo.json"
    echo "what users store in images"
} >"$dir/secrets"
head -c 1M < <(yes "what users store in images") >"$dir/data"
qemu-img convert -n -f raw -O raw "$dir/data" "$(of 0 nbd)/vol1"

# bundle NAME [NODE]: by that node of the demo; unpacked to $dir/NAME.
bundle() {
    local rc=0
    "$skerry" --dir "$(of "${2:-0}" dir)" support-bundle "$dir/$1.tar" >"$dir/$1.out" 2>&1 || rc=$?
    mkdir "$dir/$1"
    tar -xf "$dir/$1.tar" -C "$dir/$1" || fail "tar cannot read it"
    has_no_secrets "$dir/$1"
    return $rc
}

bundle whole || fail "$(cat "$dir/whole.out")"
for i in 1 2 3; do
    grep -q 'msg="ready"' "$dir/whole/node-n$i.log" || fail "there is no log of n$i"
    grep -q "skerry_node_info{node=\"n$i\"" "$dir/whole/node-n$i.metrics" || fail "no metrics of n$i"
    [ -z "$(grep '^# HELP' "$dir/whole/node-n$i.metrics" | sort | uniq -d)" ] || fail "metrics of n$i are there twice"
done
jq -e '.pg | length > 0' "$dir/whole/placement.json" >/dev/null || fail "no placement groups"
jq -e --argjson all "$("$skerry" -o json config explain | jq length)" 'length == $all and $all >= 18' "$dir/whole/settings.json" >/dev/null || fail "no settings"
refused 4 'File exists' "$skerry" --dir "$(of 0 dir)" support-bundle "$dir/whole.tar"

# Without a majority, and without any node.
node_kill 1
node_kill 2
is_blocked() { on 0 -o json status | jq -e '.writable == false'; }
until_true 20 is_blocked || fail "it is writable with one node of three"
refused 7 'the change may not have been made: this node sees no leader' "$skerry" --admin "$(of 0 admin)" config set ops.slow 1s
begin=$SECONDS
bundle alone || fail "$(cat "$dir/alone.out")"
[ $((SECONDS - begin)) -lt 60 ] || fail "it took $((SECONDS - begin)) s without a majority"
jq -e '.writable == false' "$dir/alone/status.json" >/dev/null || fail "no status without a majority"
grep -q 'node-n2.log *missing' "$dir/alone/README.txt" || fail "it does not say what is missing"
demo_stop
rc=0
bundle none || rc=$?
[ $rc = 8 ] || fail "exit $rc without a node"
grep -q '^skerry ' "$dir/none/here-system.txt" || fail "nothing of this machine"

echo "settings: all nodes followed in $took_ms ms"
