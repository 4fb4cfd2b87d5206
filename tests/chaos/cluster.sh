# shellcheck shell=bash
# A cluster of which each node has a network namespace of its own, with a cable to one bridge, and so
# has the client (c). Sourced after tests/process/lib.sh. Needs root. Only what it made is touched, and
# nothing is left.
#
#   cluster_net 5                 namespaces 1 to 5, and c
#   cluster_start [INIT OPTION..] init, join and run them, without disks
#   allow_nbd                     all of these hosts may open images over NBD
#   disk K [SIZE]                 node K gets a disk
#   kill_node K; back K           gone at once; and again there
#   cut A B; cut_both A B; mend   what A sends to B goes nowhere; all is well again
#   unplug K; plug K              its cable

nodes=0
logs=""     # a folder that gets what everybody said, in the end
memory=""   # disk.memory
prefix="skerry$$"
spaces=()
node=()     # pids
ended=""    # nodes that ended though nobody killed them
revived=0   # nodes started again because they did not serve their disk any more

space() { # NAME: a namespace, removed in the end
    ip netns add "$prefix$1" 2>/dev/null || skip "network namespaces are refused"
    spaces+=("$prefix$1")
}
in_space() { # NAME COMMAND...
    local s=$prefix$1
    shift
    ip netns exec "$s" "$@"
}
# The same in the background. Its pid is in $pid, and in $pids.
spawn() {
    local s=$prefix$1
    shift
    ip netns exec "$s" "$@" &
    pid=$!
    pids+=("$pid")
}
finish_cluster() { # first the processes, else their namespaces live on
    local rc=$? k s
    set +e
    for k in "${!node[@]}"; do
        { kill -CONT "${node[k]}"; kill -KILL "${node[k]}"; } 2>/dev/null
    done
    for s in "${spaces[@]}"; do ip netns del "$s" 2>/dev/null; done
    [ -z "$logs" ] || { mkdir -p "$logs" && cp "$dir"/*.log "$dir"/*.out "$dir/story" "$logs"; } 2>/dev/null
    [ $rc = 0 ] || [ $rc = 77 ] || echo "{\"chaos\": \"${scenario:-none}\", \"ok\": false}"
    return $rc
}
trap 'finish_cluster; finish' EXIT

# ---- The network ----

addr() { [ "$1" = c ] && echo 10.77.0.100 || echo "10.77.0.$1"; }
cluster_net() { # NODES
    local k
    need jq ip
    [ "$(id -u)" = 0 ] || skip "not root"
    nodes=$1
    space x
    in_space x ip link add bridge0 type bridge 2>/dev/null || skip "no bridge"
    in_space x ip link set bridge0 up
    for k in $(seq "$nodes") c; do
        space "$k"
        ip link add "e$k" netns "$prefix$k" type veth peer name "b$k" netns "${prefix}x"
        in_space x ip link set "b$k" master bridge0 up
        in_space "$k" ip addr add "$(addr "$k")/24" dev "e$k"
        in_space "$k" ip link set "e$k" up
        in_space "$k" ip link set lo up
    done
}
cut() { in_space "$1" ip route replace blackhole "$(addr "$2")/32" metric 0; }
cut_both() { cut "$1" "$2"; cut "$2" "$1"; }
cut_off() { # K: from everybody, the client too
    local k
    for k in $(seq "$nodes") c; do [ "$k" = "$1" ] || cut_both "$1" "$k"; done
}
mend() {
    local a route
    for a in $(seq "$nodes") c; do
        for route in $(in_space "$a" ip route show type blackhole | awk '{ print $2 }'); do
            in_space "$a" ip route del blackhole "$route"
        done
    done
}
unplug() { in_space x ip link set "b$1" down; }
plug() { in_space x ip link set "b$1" up; }

# ---- Nodes ----

start() { # K: with $dir/nK.conf as its node file, if there is one
    [ ! -e "$dir/n$1.conf" ] || cp "$dir/n$1.conf" "$dir/n$1/node.conf"
    ip netns exec "$prefix$1" "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" \
        --nbd "$(addr "$1"):10809" >>"$dir/n$1.log" 2>&1 &
    node[$1]=$!
}
cli() { # K ARG...
    local k=$1
    shift
    timeout 20 "$skerry" --admin "$dir/n$k.sock" "$@"
}
leads() { cli "$1" -o json status | jq -e '.raft.leader != 0'; }
cluster_start() { # [INIT OPTION...]
    local k token
    for k in $(seq "$nodes"); do node_dirs+=("$dir/n$k"); done
    "$skerry" init --dir "$dir/n1" --name n1 --listen "$(addr 1):7400" "$@" >"$dir/init.out" 2>&1 || fail "init"
    token=$("$skerry" token show --dir "$dir/n1")
    start 1
    until_true 20 leads 1 || fail "no leader"
    for k in $(seq 2 "$nodes"); do
        in_space "$k" "$skerry" join "$token" --dir "$dir/n$k" --name "n$k" --listen "$(addr "$k"):7400" \
            >>"$dir/join.out" 2>&1 || fail "node $k cannot join"
        start "$k"
    done
    for k in $(seq "$nodes"); do until_true 30 leads "$k" || fail "node $k does not start"; done
    [ -z "$memory" ] || until_true 20 cli 1 config set disk.memory "$memory" || fail "disk.memory is not $memory"
}
allow_nbd() { # release 0.5 lacks the setting, and needs none
    ! "$skerry" help --settings | has nbd.allow || until_true 20 cli 1 config set nbd.allow 10.77.0.0/24 || fail "nbd.allow is not set"
}
remove_ssd() { rm -rf "$ssd"; }
disk() { # K [SIZE [NAME]]
    until_true 30 cli "$1" disk add "$dir/${3:-d$1}" --size "${2:-512M}" ${ssd:+--log "$ssd"} || fail "no disk for node $1"
}
runs() { kill -0 "${node[$1]}" 2>/dev/null; }
back() { # K
    start "$1"
    until_true 60 cli "$1" status || fail "node $1 does not come back"
}
kill_node() { # K
    kill -KILL "${node[$1]}" 2>/dev/null || true
    wait "${node[$1]}" 2>/dev/null || true
}
stop_node() { # K: in order
    kill -TERM "${node[$1]}"
    wait "${node[$1]}" || fail "node $1 ended with $?"
}
# A disk whose OSD was declared dead while it was stopped or cut off serves again when its node
# starts again. No node ends by itself: who did is remembered.
revive() {
    local k
    for k in $(seq "$nodes"); do
        runs "$k" || { wait "${node[k]}" 2>/dev/null || true; ended="$ended n$k"; back "$k"; }
        cli "$k" -o json status 2>/dev/null >"$dir/st" || continue
        jq -e 'any(.checks[]; .code == "DISK_REFUSED")' "$dir/st" >/dev/null || continue
        revived=$((revived + 1))
        kill_node "$k"
        back "$k"
    done
}

# ---- What the cluster says ----

is_whole() { # K: by its word every PG is whole and every OSD up
    cli "$1" -o json status | jq -e '.pgs.total > 0 and .pgs.whole == .pgs.total and .osds.up == .osds.total'
}
is_placed() { # K: every PG is where it is wanted
    cli "$1" meta dump | jq -e 'all(.pg[]; (.in_sync | sort) == (.target | sort))'
}
heal() { # all is mended, all run: the cluster must become whole, by everybody's word
    local k
    mend
    for k in $(seq "$nodes"); do kill -CONT "${node[k]}" 2>/dev/null || true; done
    for _ in $(seq 12); do
        revive
        ! until_true 15 is_whole 1 || break
    done
    for k in $(seq "$nodes"); do
        until_true 30 is_whole "$k" || { cli "$k" status >&2; cli "$k" osd list >&2; fail "by node $k not whole after all was healed"; }
    done
}
no_rule_broken() {
    local k
    for k in $(seq "$nodes"); do
        ! grep -h 'check failed\|Sanitizer\|runtime error' "$dir/n$k.log" >&2 || fail "node $k broke a rule"
    done
    [ -z "$ended" ] || { tail -n 5 "$dir"/n?.log >&2; fail "ended by themselves:$ended"; }
}

# The bytes in use on all disks, each by the word of its own node.
used_bytes() {
    local k
    for k in $(seq "$nodes"); do cli "$k" -o json osd list | jq "[.[] | select(.node == \"n$k\") | .used_bytes // 0] | add // 0"; done |
        jq -s add
}
node_of_osd() { cli 1 -o json osd list | jq -r ".[] | select(.id == $1) | .node | ltrimstr(\"n\")"; }

# ---- Clients, in a namespace of their own ----

# The command line of our client library (bench/faults/bench_client_stall.c), which hears of the cluster by
# node $via first. Sets $command.
via=1
client_command() { # OPTION...
    local k
    command=("$build/bench/bench_client_stall" --dir "$dir/n$via")
    for k in $(seq "$nodes"); do command+=(--contact "$(addr $(((via + k - 2) % nodes + 1))):7400"); done
    command+=("$@")
}
client() {
    client_command "$@"
    in_space c "${command[@]}"
}

# io NODE IMAGE SECONDS COMMAND...: qemu-io's, through that node. What it says is in $dir/io.out.
io() {
    local to commands=() c
    to="nbd://$(addr "$1"):10809/$2"
    for c in "${@:4}"; do commands+=(-c "$c"); done
    in_space c timeout "$3" qemu-io -f raw "${commands[@]}" "$to" >"$dir/io.out" 2>&1 && ! grep -q 'failed\|error' "$dir/io.out"
}
