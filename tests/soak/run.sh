#!/bin/bash
# All workloads, admin actions and faults at once, on five nearly full nodes. See README.md.
#
#   tests/soak/run.sh BUILD_DIR [--minutes N] [--seed N] [--all-actions] [--actions PATTERN...] [--keep-going] [--logs DIR]
#   tests/soak/run.sh BUILD_DIR --check-routes
#
# This script owns the nodes, through the chaos runner's functions. main.py runs in the clients' network namespace, and
# calls those functions through a pair of pipes.
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/process/lib.sh
. "$here/../process/lib.sh"
shift
export PYTHONPATH=$PYTHONPATH:$here/../process/storms AWS_EC2_METADATA_DISABLED=true
python=(/usr/bin/python3 -B)
if [ "${1:-}" = --check-routes ]; then
    "$skerry" help --openapi | "${python[@]}" "$here/check_routes.py"
    exit
fi
# shellcheck source=tests/chaos/cluster.sh
. "$here/../chaos/cluster.sh"
scenario=soak
export SKERRY_LOOPS=${SKERRY_LOOPS:-4} # so that nodes and clients lend calls to network loops

join_node() { # K TOKEN
    in_space "$1" "$skerry" join "$2" --dir "$dir/n$1" --name "n$1" --listen "$(addr "$1"):7400" >>"$dir/n$1.log" 2>&1
}
process_of() { reply=${node[$1]}; }
address_of() { reply=$(addr "$1"); }
exit_status_of() {
    reply=0
    wait "${node[$1]}" || reply=$?
}
terminate() { # K, which may have exited
    kill -TERM "${node[$1]}" 2>/dev/null || true
    exit_status_of "$1"
}
await_status() { until_true 60 cli "$1" status; }

cluster_net 6 # the sixth host is for replacing a node
for k in $(seq "$nodes"); do # any five of them are in three racks
    printf '[node]\nlocation = rack%s/n%s\nbusy_poll = off\n' $(((k + 1) / 2)) "$k" >"$dir/n$k.conf"
    printf '[%s]\n%s = %s\n' timers election 1s \
        nvme listen "$(addr "$k"):4420" nfs listen "$(addr "$k"):2049" s3 listen "$(addr "$k"):9000" >>"$dir/n$k.conf"
    ! "$skerry" help osd | has rewrap || printf '[disk]\nkey_dir = %s\n' "$dir/keys" >>"$dir/n$k.conf"
done
nodes=5
cluster_start --replicas 3
allow_nbd

mkfifo "$dir/calls" "$dir/replies"
exec {calls}<>"$dir/calls" {replies}<>"$dir/replies"
spawn c "${python[@]}" "$here/main.py" "$skerry" "$dir" "$@"
main=$pid
while kill -0 "$main" 2>/dev/null; do
    read -r -t 0 -u "$calls" || { sleep 0.2 && continue; }
    read -r -u "$calls" -a call
    reply=ok
    "${call[@]}" {calls}>&- {replies}>&- || reply=failed
    echo "$reply" >&"$replies"
done 2>>"$dir/shell.log"
for k in "${!node[@]}"; do kill_node "$k"; done 2>/dev/null
rm -f "$dir"/*.log "$dir"/*.out # main.py has saved them, and their tails would bury its report
wait "$main"
