# shellcheck shell=bash
# Three nodes with two floating addresses, and the volume `home`. Sourced after lib.sh and chaos/cluster.sh.

holder_of=([201]=1 [202]=2) # which node has 10.77.0.N

gateways_start() {
    local k
    cluster_net 3
    for k in "${!holder_of[@]}"; do in_space "${holder_of[k]}" ip addr add "10.77.0.$k/24" dev "e${holder_of[k]}"; done
    # shellcheck disable=SC2119
    cluster_start
    for k in 1 2 3; do disk "$k"; done
    until_true 60 is_whole 1 || fail "no pool"
    cli 1 volume create home >/dev/null
    cli 1 export add home 10.77.0.0/24 --squash none >/dev/null
}

# Replaces that of cluster.sh: NFS listens on the floating addresses, too.
# shellcheck disable=SC2034,SC2154
start() {
    ip netns exec "$prefix$1" "$skerry" node --dir "$dir/n$1" --admin "$dir/n$1.sock" --nfs 0.0.0.0:2049 \
        --nbd off --s3 off >>"$dir/n$1.log" 2>&1 &
    node[$1]=$!
}

owner_by() { cli "$1" -o json volume list | jq -r '.[] | select(.name == "home") | .owner[1:]'; }
is_not_owner() { [ "$(owner_by $(($1 % 3 + 1)))" != "$1" ]; }

# fail_over NODE COMMAND...: kills it, moves its addresses on, runs the command, and restarts it after any takeover.
fail_over() {
    local dead=$1 next=$(($1 % 3 + 1)) k
    kill_node "$dead"
    for k in "${!holder_of[@]}"; do
        [ "${holder_of[k]}" = "$dead" ] || continue
        in_space "$dead" ip addr del "10.77.0.$k/24" dev "e$dead"
        in_space "$next" ip addr add "10.77.0.$k/24" dev "e$next"
        holder_of[k]=$next
    done
    "${@:2}"
    until_true 60 is_not_owner "$dead" || fail "nobody takes the volume over"
    back "$dead"
    until_true 90 is_whole "$dead" || fail "the cluster does not heal"
}
