# shellcheck shell=bash
# Faults at random, from a seed. Sourced by run.sh.

faults=0
pool=default
declare -A by_kind

# Twenty blocks of what was ever written to the data area of its disk.
damage() { # K: its node was just killed, and may still have the disk for a moment
    local first
    until_true 20 "$skerry" store dump "$dir/d$1" --superblock || fail "disk $1 stays in use"
    first=$("$skerry" -o json store dump "$dir/d$1" --superblock 2>/dev/null | jq -s '.[0] | .log_first_block + .log_blocks')
    python3 - "$dir/d$1" "$first" $RANDOM <<'PYTHON' || fail "nothing to damage on disk $1"
import os, random, sys
path, first, seed = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
f = os.open(path, os.O_RDWR)
size = os.fstat(f).st_size // 4096
blocks, at = [], first * 4096
while True:
    try:
        at = os.lseek(f, at, os.SEEK_DATA)
        end = os.lseek(f, at, os.SEEK_HOLE)
    except OSError:
        break
    blocks += [b for b in range(at // 4096, end // 4096) if b not in (size // 2, size - 1)]
    at = end
random.seed(seed)
for b in random.sample(blocks, min(20, len(blocks))):
    os.pwrite(f, random.randbytes(64), b * 4096 + random.randrange(4000))
sys.exit(not blocks)
PYTHON
}

# No room anywhere: what is there can still be overwritten. With the filling gone there is room again.
fill_up() {
    local mb
    until_true 30 cli 1 image create filling 4G --pool "$pool" || return 0
    touch "$dir/full"
    for mb in $(seq 0 16 4080); do io 1 filling 60 "write -P 0x5a ${mb}M 16M" || break; done
    say "  no room after $mb MiB: $(grep -o 'No space left.*' "$dir/io.out" || echo "of another reason")"
    sleep $((1 + RANDOM % 4))
    until_true 30 cli 1 image delete filling --yes --now || fail "a full cluster does not delete an image"
}

one() { # KIND
    local kind=$1 a b k s
    a=$((1 + RANDOM % nodes))
    b=$(((a - 1 + 1 + RANDOM % (nodes - 1)) % nodes + 1)) # another one
    say "$kind: node $a, node $b"
    case $kind in
    kill)
        kill_node "$a"
        [ $((RANDOM % 4)) != 0 ] || { sleep 1; kill_node "$b"; } # two at once
        sleep $((1 + RANDOM % 6))
        back "$a"
        runs "$b" || back "$b"
        ;;
    pause)
        kill -STOP "${node[a]}"
        sleep $((1 + RANDOM % (minutes > 2 ? 30 : 8)))
        kill -CONT "${node[a]}"
        ;;
    cut)
        if [ $((RANDOM % 2)) = 0 ]; then cut_off "$a"; else unplug "$a"; fi
        [ $((RANDOM % 3)) != 0 ] || { kill_node "$b"; sleep 1; back "$b"; }
        sleep $((2 + RANDOM % 10))
        plug "$a"
        ;;
    partial)
        cut_both "$a" "$b"
        sleep $((2 + RANDOM % 10))
        ;;
    one_way)
        cut "$a" "$b"
        sleep $((2 + RANDOM % 10))
        ;;
    split) # two from three; the client is with either
        for k in $(seq "$nodes"); do
            [ "$k" = "$a" ] || [ "$k" = "$b" ] || { cut_both "$a" "$k"; cut_both "$b" "$k"; }
        done
        [ $((RANDOM % 2)) = 0 ] || for s in "$a" "$b"; do cut_both c "$s"; done
        sleep $((2 + RANDOM % 10))
        ;;
    corrupt) # only where every other copy is there
        until_true 60 is_whole "$b" || { say "  not whole, left out"; return; }
        kill_node "$a"
        damage "$a"
        back "$a"
        ;;
    full) fill_up ;;
    defrag) hit_a_move "$a" "$b" ;;
    servers) # half of the time with writes that cannot end, so that a cache has some
        [ $((RANDOM % 2)) = 0 ] || { cut_both c "$a"; sleep 1; }
        for s in "${!server_of[@]}"; do
            kill -KILL "${server_of[$s]}"
            wait "${server_of[$s]}" 2>/dev/null || true
        done
        mend
        for s in "${!server_of[@]}"; do serve_machine "$s"; done
        ;;
    *) fail "no kind $kind" ;;
    esac
    mend
    faults=$((faults + 1))
    by_kind[$kind]=$((${by_kind[$kind]:-0} + 1))
}

scenario_weather() {
    local k more end choices kind line=""
    RANDOM=$seed
    read -r -a choices <<<"$kinds"
    draw_memory
    cluster_net 5
    cluster_start
    allow_nbd
    for k in $(seq "$nodes"); do
        disk "$k" "$weather_disk"
        for more in $(seq 2 "$disks"); do disk "$k" "$weather_disk" "d$k.$more"; done
    done
    until_true 60 is_whole 1 || fail "not whole at first"
    if [ -n "$ec" ]; then
        pool=coded
        cli 1 pool create "$pool" --ec "$ec" >/dev/null || fail "no pool with the code $ec"
        note ec "\"$ec\""
    fi
    until_true 20 cli 1 image create vol 1G --pool "$pool" || fail "no image"
    until_true 20 cli 1 image create served 64M --pool "$pool" || fail "no image"
    for k in machine cached; do
        until_true 20 cli 1 image create "$k" 8M --pool "$pool" || fail "no image"
        cli 1 image set "$k" --iops 500 >/dev/null # or they take all processors
    done
    [[ $kinds != *defrag* ]] || disks_rotate
    load_machine machine
    load_machine_with_cache cached
    if [ "$memory" = auto ]; then load_client vol; else load_client vol --blocks 8192 --stride 131072 --depth 64; fi
    load_nbd $((1 + RANDOM % nodes)) served
    take_snapshots
    end=$((SECONDS + minutes * 60))
    while [ $SECONDS -lt $end ]; do
        sleep $((1 + RANDOM % 4))
        sample_lookups
        start_merge at_fault
        one "${choices[RANDOM % ${#choices[@]}]}"
        revive
        start_merge at_recovery
        take_snapshots
    done
    heal
    load_off
    judge_merges
    [[ $kinds != *defrag* ]] || judge_moves
    ! grep "are lost" "$dir/cached-server.log" >&2 || fail "the cache has lost writes"
    for kind in "${!by_kind[@]}"; do line="$line${line:+, }\"$kind\": ${by_kind[$kind]}"; done
    note seed "$seed"
    note faults "$faults"
    note kinds "{$line}"
}
