# shellcheck shell=bash
# The scenarios with a name. Each is what another storage system's users or tests have met, told in our
# words: what went wrong there, and what must be seen here. `run.sh --list` prints the lines that begin
# with "scenario NAME:". Sourced by run.sh.

# five [DISKS...]: a cluster of five nodes, of which these (else all) have a disk.
five() {
    local k
    cluster_net 5
    cluster_start
    allow_nbd
    for k in ${*:-1 2 3 4 5}; do disk "$k" 512M; done
    until_true 60 is_whole 1 || fail "not whole at first"
}
image() { until_true 30 cli 1 image create "$@" || fail "no image $1"; }
both_loads() { # NODE that serves NBD
    image vol 64M
    image served 64M
    load_client vol
    load_nbd "$1" served
}
# reads NODE IMAGE PATTERN OFFSET LEN: it holds that, as seen through that node.
reads() { io "$1" "$2" 60 "read -P $3 $4 $5"; }
must_read() {
    reads "$@" || { cat "$dir/io.out" >&2; fail "through node $1: $2 does not hold $3 at $4"; }
}
# Sets primary, others (an array) and stranger, a node without a copy, of an image of one object.
find_copies() { # IMAGE
    local where osd k
    where=$(client --where --image "$1" --blocks 32 --depth 1) || fail "nobody has $1"
    primary=$(node_of_osd "$(jq .primary <<<"$where")")
    others=()
    for osd in $(jq '.primary as $p | .set[] | select(. != $p)' <<<"$where"); do others+=("$(node_of_osd "$osd")"); done
    for k in $(seq "$nodes"); do
        case " $primary ${others[*]} " in *" $k "*) ;; *) stranger=$k ;; esac
    done
}

# damage_blocks FILE TEXT: spoil every block that begins so, and say how many.
damage_blocks() {
    python3 - "$1" "$2" <<'PYTHON'
import os, sys
f, text, count, at = os.open(sys.argv[1], os.O_RDWR), sys.argv[2].encode(), 0, 0
while True: # data only: the file has holes
    try:
        at = os.lseek(f, at, os.SEEK_DATA) // 4096 * 4096
    except OSError:
        break
    data = os.pread(f, 1 << 20, at)
    for k in range(0, len(data), 4096):
        if data.startswith(text, k):
            os.pwrite(f, b"#", at + k + 100)
            count += 1
    at += len(data)
os.fsync(f)
print(count)
sys.exit(count == 0)
PYTHON
}

# scenario rotating_kill: each node in turn killed, the one before just back and not yet up to date
#
# Vitastor's `heal` test does this to seven OSDs. Here the next one goes before the last has caught up, so
# copies are short of min_size now and then, and must go on by themselves.
scenario_rotating_kill() {
    local k last round
    five
    both_loads 5
    last=""
    for round in 1 2; do
        for k in 1 2 3 4 5; do
            say "round $round: node $k is killed"
            kill_node "$k"
            [ -z "$last" ] || back "$last"
            sleep 3
            last=$k
        done
    done
    back "$last"
    heal
    load_off
    note kills 10
}

# scenario split_brain: two copies that lived one after the other; who is behind must not serve
#
# Two copies, and one is enough to go on. A dies, B goes on alone and dies, A comes back alone: Vitastor
# served A's old data until 2021, and let two sides give one version to two contents. Then the same by a cut:
# the primary and a client of its own against the rest, which goes on without them.
scenario_split_brain() {
    five
    client --make-pool 2 --image pair || fail "no pool"
    image one 128K --pool pair
    until_true 30 is_whole 1 || fail "not whole with the new pool"
    find_copies one
    local a=${others[0]} b=$primary
    io "$stranger" one 60 "write -P 0x11 0 128k" || fail "cannot write"
    kill_node "$a"
    io "$stranger" one 60 "write -P 0x22 0 64k" || fail "one copy of two does not go on alone"
    kill_node "$b"
    say "node $b, which went on alone, is gone; node $a, which is behind, comes back"
    back "$a"
    ! io "$stranger" one 15 "read 0 4k" || { cat "$dir/io.out" >&2; fail "node $a serves, and has missed writes"; }
    back "$b"
    must_read "$stranger" one 0x22 0 64k
    must_read "$stranger" one 0x11 64k 64k
    heal
    kill_node "$b"
    must_read "$stranger" one 0x22 0 64k # by what a was brought
    back "$b"
    heal

    find_copies one
    say "node $primary, the primary, is cut off with a client of its own"
    cut_off "$primary"
    io "$stranger" one 60 "write -P 0x33 0 128k" || fail "the others do not go on"
    # Whatever it answers now was overwritten.
    ! in_space "$primary" timeout 10 qemu-io -f raw -c "read 0 4k" "nbd://$(addr "$primary"):10809/one" >"$dir/io.out" 2>&1 ||
        { cat "$dir/io.out" >&2; fail "a primary that was cut off answers with what is overwritten"; }
    mend
    must_read "$primary" one 0x33 0 128k
    heal
}

# By the journal of the client's load.
writes_answered() {
    python3 -c 'import struct, sys; print(sum(struct.unpack("<%dQ" % ((len(d := open(sys.argv[1], "rb").read()[24:])) // 8), d)[1::2]))' "$dir/journal"
}

# scenario min_size_1: all copies but one go, the last goes on; the first that is back takes over at once
#
# Vitastor's `minsize_1` stops two of three and wants the groups active; its users met pools that stopped
# with one of three nodes. Here the last one dies as well, and who takes over must have been brought all of
# it, under load.
scenario_min_size_1() {
    local round
    five
    client --make-pool 3 --image brave || fail "no pool"
    image vol 64M --pool brave
    until_true 30 is_whole 1 || fail "not whole with the new pool"
    client_command --mixed --image vol --journal "$dir/journal" --seconds 7200 --until "$dir/until" --drain 120 \
        --blocks 32 --depth 8 # one object
    spawn c "${command[@]}" >"$dir/client.out" 2>"$dir/client.log"
    loads+=("$pid") load_names+=(client)
    for round in 1 2 3; do
        find_copies vol
        say "round $round: nodes ${others[*]} are killed, node $primary goes on alone"
        local alone=$primary first=${others[0]} second=${others[1]} before
        via=$stranger # who was just started shows an older state at first
        kill_node "$first"
        sleep 1
        kill_node "$second"
        has_copies() { client --where --image vol --blocks 32 --depth 1 | jq -e ".set | length == $1"; }
        until_true 20 has_copies 1 || fail "who is gone still counts"
        before=$(writes_answered)
        goes_on() { [ "$(writes_answered)" -gt $((before + 100)) ]; }
        until_true 20 goes_on || fail "node $alone does not go on alone"
        back "$first"
        until_true 60 has_copies 2 || fail "node $first is not brought up to date"
        say "node $first has caught up: node $alone is killed"
        kill_node "$alone"
        sleep 3
        back "$second"
        back "$alone"
        heal
    done
    load_off
}

# scenario interrupted_rebalance: disks are added, and while data moves nodes are killed and more are added
#
# Vitastor changes weights ten times in the middle of a rebalance and counts objects: too many were there, or
# groups did not become active again. In the end all is where it is wanted, and nowhere else.
scenario_interrupted_rebalance() {
    local k data used
    five 1 2 3
    image kept 192M
    head -c 128M /dev/urandom >"$dir/data"
    in_space c qemu-img convert -n -f raw -O raw "$dir/data" "nbd://$(addr 1):10809/kept" || fail "cannot write"
    both_loads 3
    sleep 2
    disk 4 512M
    sleep 0.7
    say "node 4 is killed while placement groups move to it"
    kill_node 4
    disk 5 512M
    sleep 0.7
    say "node 1 is killed while placement groups move from it"
    kill_node 1
    back 4
    sleep 2
    back 1
    sleep 1
    disk 4 512M more
    sleep 0.7
    say "node 5 is killed"
    kill_node 5
    sleep 1
    back 5
    heal
    until_true 120 is_placed 1 || { cli 1 meta dump | jq -c '.pg[]' >&2; fail "not where it is wanted"; }
    load_off
    # Three copies of the data, of what the loads wrote, and of nothing else.
    data=$((3 * ((128 << 20) + (512 + 256) * 4096)))
    clean() { used=$(used_bytes); [ "$used" -le $((data * 102 / 100)) ]; }
    until_true 90 clean || { for k in 1 2 3 4 5; do cli "$k" osd list >&2; done; fail "$used bytes are in use for $data"; }
    in_space c timeout 120 qemu-img dd -f raw -O raw bs=1M count=128 if="nbd://$(addr 4):10809/kept" of="$dir/back" >/dev/null ||
        fail "cannot read back"
    cmp "$dir/data" "$dir/back" || fail "other data after the moves"
    note used_bytes "$used"
    note data_bytes "$data"
}

# scenario object_reappears: what was discarded or moved while a node was away does not come back with it
#
# Vitastor's `move_reappear`: written degraded, moved elsewhere, and then the old copies return and count as
# degraded objects. Here the node that returns has old blocks, blocks that are discarded by now, and placement
# groups that are no longer wanted from it.
scenario_object_reappears() {
    local k
    five 1 2 3 4
    image vol 96M
    io 2 vol 120 "write -P 0x11 0 32M" "write -P 0x11 32M 32M" "write -P 0x11 64M 32M" || fail "cannot write"
    kill_node 1
    say "node 1 is away: a third is overwritten, a third discarded, and a disk is added elsewhere"
    io 2 vol 120 "write -P 0x22 0 32M" "discard 32M 32M" || { cat "$dir/io.out" >&2; fail "cannot write with a node away"; }
    disk 5 512M
    sleep 4
    back 1
    heal
    until_true 120 is_placed 1 || fail "not where it is wanted"
    clean() { used=$(used_bytes); [ "$used" -le $((3 * (64 << 20) * 102 / 100)) ]; }
    until_true 90 clean || { for k in 1 2 3 4 5; do cli "$k" osd list >&2; done; fail "$used bytes are in use for three times 64 MiB"; }
    for k in 2 3 4 5; do # whoever is left serves the same: each node away once
        kill_node "$k"
        must_read 1 vol 0x22 0 32M
        must_read 1 vol 0 32M 32M
        must_read 1 vol 0x11 64M 32M
        back "$k"
        heal
    done
    note used_bytes "$used"
}

# scenario delete_degraded: an image is deleted with a node away; it works at once, and nothing comes back
#
# Vitastor refuses, or deletes what it reaches, and the rest reappears with the node (its issue 39).
scenario_delete_degraded() {
    local k used before
    five
    image gone 64M
    image kept 16M
    io 2 gone 120 "write -P 0x11 0 32M" "write -P 0x11 32M 32M" || fail "cannot write"
    io 2 kept 120 "write -P 0x44 0 16M" || fail "cannot write"
    kill_node 1
    before=$(date +%s%3N)
    cli 2 image delete gone --yes --now >&2 || fail "an image cannot be deleted with a node away"
    note delete_ms $(($(date +%s%3N) - before))
    cli 2 image create gone 64M >&2 || fail "its name is not free"
    must_read 3 gone 0 0 32M
    sleep 2
    say "node 1, which has missed that, comes back"
    back 1
    heal
    clean() { used=$(used_bytes); [ "$used" -le $((3 * (16 << 20) * 102 / 100)) ]; }
    until_true 90 clean || { for k in 1 2 3 4 5; do cli "$k" osd list >&2; done; fail "$used bytes are in use for three times 16 MiB"; }
    must_read 1 gone 0 0 32M
    must_read 1 gone 0 32M 32M
    must_read 1 kept 0x44 0 16M
    note used_bytes "$used"
}

# scenario all_but_one_corrupt: two of three disks lose every block of an image; the third mends them
#
# Vitastor's `corrupt_all` and `checksum`: without checksums (its default for long) a read gives whatever the
# first copy has. Here no read may notice, scrub mends what nobody reads, and then the good copy may go.
scenario_all_but_one_corrupt() {
    local k count
    cluster_net 5
    cluster_start
    allow_nbd
    for k in 1 2 3; do # restarted, so that they look at their disks often
        kill_node $k
        printf '[disk]\nscrub_period = 1m\n' >>"$dir/n$k/node.conf"
        start $k
    done
    for k in 1 2 3; do disk $k 512M; done
    until_true 60 is_whole 1 || fail "not whole at first"
    image vol 16M
    python3 -c '
import os, sys
for i in range(16 * 256):
    sys.stdout.buffer.write((b"block %8d " % i + os.urandom(16).hex().encode() + b" " * 4096)[:4096])
' >"$dir/data"
    in_space c qemu-img convert -n -f raw -O raw "$dir/data" "nbd://$(addr 4):10809/vol" || fail "cannot write"
    sleep 0.2 # what is younger than that may be dropped by a start, if it is damaged (src/store/README.md)
    for k in 1 2; do kill_node $k; done
    for k in 1 2; do
        count=$(damage_blocks "$dir/d$k" "block ") || fail "nothing to damage"
        [ "$count" -ge 4096 ] || fail "only $count blocks of 4096 on disk $k"
    done
    say "disks 1 and 2 have lost every block"
    for k in 1 2; do back $k; done
    is_same() { in_space c timeout 120 qemu-img compare -q -f raw -F raw "$dir/data" "nbd://$(addr "$1"):10809/vol"; }
    is_same 4 || fail "a client notices"
    mended() { cli "$1" -o json osd list | jq -e "map(select(.scrub != null))[0] | .scrub.bad_blocks >= 1 or .repaired_objects >= 1"; }
    for k in 1 2; do
        until_true 200 mended $k || fail "disk $k is not mended"
    done
    sound() { cli "$1" -o json osd list | jq -e "map(select(.scrub != null))[0] | .repaired_objects >= 128"; }
    for k in 1 2; do
        until_true 300 sound $k || { cli $k -o json osd list >&2; fail "disk $k is not mended in full"; }
    done
    heal
    say "disks 1 and 2 are mended: the good copy goes"
    kill_node 3
    is_same 5 || fail "what was mended is not what it was"
    back 3
    heal
}

# scenario quorum_lost: three of five voters gone for --outage seconds: data goes on as if nothing were
#
# Vitastor's OSDs end themselves when etcd does not renew their leases, and virtual machines hung for good
# (its issues 16, 20 and 94). Here the copies live on two nodes; the three others only vote.
scenario_quorum_lost() {
    local k before
    cluster_net 5
    cluster_start --replicas 2
    allow_nbd
    for k in 1 2; do disk $k 512M; done
    until_true 60 is_whole 1 || fail "not whole at first"
    five_vote() { cli 1 -o json status | jq -e '.raft.voters == 5'; }
    until_true 30 five_vote || { cli 1 -o json status >&2; fail "there are no five voters"; }
    both_loads 1
    sleep 2
    say "nodes 3, 4 and 5 are killed, for $outage s"
    for k in 3 4 5; do kill_node $k; done
    before=$SECONDS
    while [ $((SECONDS - before)) -lt "$outage" ]; do
        sleep 1
        for k in 1 2; do runs $k || fail "node $k ended without a quorum"; done
    done
    refused 7 "" "$skerry" --admin "$dir/n1.sock" image create other 1M
    say "they are back"
    for k in 3 4 5; do start $k; done
    until_true 30 leads 1 || fail "no leader"
    heal
    image other 1M
    load_off
    for k in "${load_names[@]}"; do # nobody who serves was touched
        jq -e '.gap_max_ms < 3000' "$dir/$k.out" >/dev/null || { cat "$dir/$k.out" >&2; fail "$k waited"; }
    done
    note outage_s "$outage"
}
