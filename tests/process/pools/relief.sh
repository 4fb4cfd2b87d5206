#!/bin/bash
# Pools move off disks that are nearly full: writes and a drain use the space that other disks have.
#
#   tests/process/pools/relief.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq qemu-io

ask() { "$skerry" --admin "$dir/n1.sock" "$@"; }
holds() { # FILTER COMMAND...
    local filter=$1
    shift
    ask -o json "$@" | jq -e "$filter" >/dev/null
}
io() { timeout 60 qemu-io -f raw -c "$2" "nbd://$(jq -r .nbd "$dir/n1/ports")/$1" >"$dir/io.out" 2>&1 && ! grep -q failed "$dir/io.out"; }
await() { # WHAT FILTER COMMAND...
    local what=$1
    shift
    until_true 90 holds "$@" || { ask osd list; ask jobs; fail "waited in vain for $what"; }
}
await_moves() { await "moves to end" '.pgs.whole == .pgs.total' status; }
pool_has_left() { # POOL_ID OSD_ID
    ask meta dump | jq -e --argjson osd "$2" "[.pg[] | select(.id | startswith(\"$1.\")) | .in_sync[]] | all(. != \$osd)"
}

add_disk() { # NODE SIZE CLASS
    local name
    name=$("$skerry" --admin "$dir/n$1.sock" -o json disk add "$dir/disk-$1-$2-$3" --size "$2" | jq -r .name)
    ask osd set "$name" --class "$3" >/dev/null
}

fill() { # IMAGE: until its pool refuses writes
    local mib=0
    while io "$1" "write -P 7 ${mib}M 4M"; do mib=$((mib + 4)); done
    grep -q "No space left" "$dir/io.out" || fail "filling $1: $(cat "$dir/io.out")"
}

"$skerry" init --dir "$dir/n1" --name n1 --replicas 2 --listen "127.0.0.1:$(free_port)" >/dev/null
for k in 1 2 3; do
    [ $k = 1 ] || "$skerry" join "$("$skerry" token show --dir "$dir/n1")" --dir "$dir/n$k" --name n$k \
        --listen "127.0.0.1:$(free_port)" >/dev/null
    printf '[node]\nloops = 1\nbusy_poll = off\n' >>"$dir/n$k/node.conf"
    "$skerry" node --dir "$dir/n$k" --admin "$dir/n$k.sock" --nbd 127.0.0.1:0 --nfs off --s3 off --http off \
        >"$dir/n$k.log" 2>&1 &
    pids+=($!)
    until_true 20 "$skerry" --admin "$dir/n$k.sock" osd list || fail "node $k does not start"
    add_disk $k 256M hdd
    add_disk $k 128M ssd
done
ssds='map(select(.class == "ssd"))'

echo "a full pool on the SSDs spares the pool that uses all disks"
ask pool create fast --class ssd --replicas 3 >/dev/null
ask image create db 1G --pool fast >/dev/null
ask image create vm 1G >/dev/null
await "the pool default to reach every disk" 'all(.pgs_behind == 0) and (map(.pgs) | min > 20)' osd list
await_moves
fill db
for osd in 2 4 6; do until_true 60 pool_has_left 1 $osd || { ask osd list; fail "default stays on osd.$osd"; }; done
io vm "write -P 8 0 48M" || fail "default refuses writes: $(cat "$dir/io.out")"
holds "$ssds | all(.withheld_percent > 0)" osd list || fail "osd list does not show what is withheld"
ask osd list | has "WITHHELD%" || fail "the table of osd list lacks its column"
await "an event" 'any(.name == "withheld.2" and .ended == null)' events
await "the free space of default" 'any(.name == "default" and .free_bytes > 200 * 1048576)' pool list

echo "a new pool avoids the full disks"
ask pool create late --replicas 2 >/dev/null
ask image create late 64M --pool late >/dev/null
for osd in 2 4 6; do until_true 60 pool_has_left 3 $osd || fail "late stays on osd.$osd"; done
io late "write -P 9 0 8M" || fail "the new pool refuses writes: $(cat "$dir/io.out")"

echo "disks that have space again get their shares back"
for image in db vm late; do ask image delete $image --yes --now >/dev/null; done
await "shares to return" 'all(.withheld_percent == 0)' osd list
await "the event to end" 'all(.name != "withheld.2" or .ended != null)' events
await_moves

# By size, a third of 168 MiB would go to osd.4. That has 128 MiB, of which another pool takes 60.
echo "a drain goes to the disk that has space"
add_disk 2 1G hdd
for osd in 3 7; do ask osd set osd.$osd --tag three >/dev/null; done
ask osd set osd.4 --tag three,small >/dev/null
ask pool create three --replicas 1 --tag three >/dev/null
ask pool create small --replicas 1 --tag small >/dev/null
for pool in three small; do ask image create $pool 1G --pool $pool >/dev/null; done
io three "write -P 10 0 168M" || fail "three: $(cat "$dir/io.out")"
io small "write -P 11 0 60M" || fail "small: $(cat "$dir/io.out")"
sleep 4
holds 'all(.withheld_percent == 0)' osd list || { ask osd list; fail "a disk is nearly full before the drain"; }
timeout 120 "$skerry" --admin "$dir/n1.sock" osd drain osd.7 >"$dir/drain.out" 2>&1 ||
    { ask osd list; fail "the drain does not end"; }
holds 'any(.name == "osd.4" and .withheld_percent > 0 and .free_bytes > 0)' osd list ||
    { ask osd list; fail "osd.4 was not spared"; }
io three "read -P 10 0 168M" || fail "the drain has changed data: $(cat "$dir/io.out")"
