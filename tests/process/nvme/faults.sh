#!/bin/bash
# Linux's NVMe/TCP host runs a verifying fio on ext4 and XFS, while each node in turn is killed, frozen, unplugged, and
# partitioned from the other nodes only. Prints the longest request under each kind of fault. Needs root.
#
#   tests/process/nvme/faults.sh BUILD_DIR [killed|frozen|unplugged|partitioned]...
here=$(dirname "$0")
. "$here/../lib.sh"
. "$here/../../chaos/cluster.sh"
"$here/../guest.sh" --prepare
faults=("${@:2}")
[ ${#faults[@]} != 0 ] || faults=(killed frozen unplugged partitioned)

# Replaces that of cluster.sh.
start() {
    ip netns exec "$prefix$1" "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" --nvme "$(addr "$1"):4420" \
        >>"$dir/n$1.log" 2>&1 &
    node[$1]=$!
}

# guest COMMAND...: see faults_guest.sh. Sets $answer.
guest() {
    local code
    echo "$*" >&"$to_guest"
    read -r -t 300 code answer <&"$from_guest" || fail "the guest hangs in: $*"
    [ "$code" = 0 ] || { cat "$dir/guest.log"; fail "in the guest: $*"; }
}

killed() {
    kill_node "$1"
    guest makes_progress
    back "$1"
}
frozen() {
    kill -STOP "${node[$1]}"
    guest makes_progress
    kill -CONT "${node[$1]}"
}
unplugged() {
    unplug "$1"
    guest makes_progress
    plug "$1"
}
partitioned() {
    local k
    for k in 1 2 3; do [ $k = "$1" ] || cut_both $k "$1"; done
    guest makes_progress
    mend
}

# Sets $victim to one of the nodes in $left, if possible one with an active path.
choose_victim() {
    guest active_nodes
    for victim in $answer "${left:0:1}"; do [[ $left != *$victim* ]] || break; done
    left=${left/$victim/}
}

cluster_net 3
mkdir "$dir/line"
mkfifo "$dir"/line/guest.{in,out}
exec {to_guest}<>"$dir/line/guest.in" {from_guest}<>"$dir/line/guest.out"
spawn x "$here/../guest.sh" --seconds 1200 --host "$dir/line/guest" --tap bridge0 10.77.0.101 "$here/faults_guest.sh" \
    >"$dir/guest.log" 2>&1
cluster_start --replicas 3
for k in 1 2 3; do disk $k; done
until_true 60 is_whole 1 || fail "the cluster did not become healthy"
read -r -t 300 <&"$from_guest" || fail "the guest did not boot"

host=nqn.2014-08.org.example:guest
for fs in ext4 xfs; do
    cli 1 image create $fs 320M >/dev/null
    cli 1 -o json image attach $fs $host --from 10.77.0.101 >"$dir/attached"
    if [ $fs = ext4 ]; then
        while read -r line; do guest "$line"; done < <(jq -r '.nvme.connect[]' "$dir/attached")
    else
        guest "echo $host >/etc/nvme/hostnqn"
        guest nvme connect-all --transport=tcp --traddr="$(addr 1)" --trsvcid=4420 --ctrl-loss-tmo=-1 --reconnect-delay=2
    fi
    guest format $fs "$(jq -r .nvme.uuid "$dir/attached")"
done

for fault in "${faults[@]}"; do
    guest start_load
    left=123
    while [ -n "$left" ]; do
        choose_victim
        echo "node $victim is $fault; active paths were at nodes $answer"
        $fault "$victim"
        until_true 90 is_whole "$victim" || fail "the cluster does not heal"
        guest eventually all_paths_live
    done
    guest stop_load
    echo "$fault: $answer"
done
guest check_file_systems
no_rule_broken
