#!/bin/bash
# What rdma.sh runs in its guest. Soft-RoCE only works in the first network namespace, so all "namespaces" of cluster.sh
# are names of that one, and the nodes' addresses are those of one card.
# shellcheck disable=SC1091,SC2034,SC2154 # the scripts of /x/scripts set and use these variables
cp -n /x/lib/* /usr/lib/x86_64-linux-gnu/
PATH=$PATH:/x/bin
. /x/scripts/lib.sh /x/build
. /x/scripts/cluster.sh
. /x/scripts/load.sh
. /x/scripts/weather.sh
read -r minutes seed </x/options
scenario=rdma nodes=3

# ---- The cluster ----

until_true() { # with patience, and without taking the only processor
    local end=$((SECONDS + 3 * $1))
    until "${@:2}" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || return 1
        sleep 1
    done
}
start() { # K
    "$skerry" node --dir "$dir/n$1" --config "$dir/node.conf" --admin "$dir/n$1.sock" --nbd "$(addr "$1"):10809" \
        --http "127.0.0.1:748$1" --nfs off --s3 off >>"$dir/n$1.log" 2>&1 &
    node[$1]=$!
}
mend() { :; } # nothing is cut here
addresses_on() { # DEVICE
    local k
    for k in $(seq "$nodes"); do ip address add "$(addr "$k")/32" dev "$1"; done
}
# TCP goes on.
lose_link() {
    say "link: the device is down for good"
    addresses_on lo
    ip address flush dev eth0
    ip link set eth0 down
    faults=$((faults + 1))
    by_kind[link]=1
}

# ---- What went which way ----

# Counters end with their process, so those of each are kept.
keep_metrics() {
    local k
    for k in $(seq "$nodes"); do
        busybox wget -q -O "$dir/metrics" "http://127.0.0.1:748$k/metrics" || fail "node $k has no metrics"
        mv "$dir/metrics" "$dir/n$k.${node[k]}.metrics"
    done
}
sum() { awk -v pattern="^skerry_net_$1" '$1 ~ pattern { sum += $2 } END { printf "%.0f", sum }' "${@:2}"; } # PATTERN FILE...

# TCP carries what the client library writes, once. Between nodes that goes on to two copies, as does all of NBD.
judge_metrics() {
    local rdma tcp placed file processes=0 with_rdma=0
    rdma=$(sum 'received_bytes_total.*rdma' "$dir"/*.metrics)
    tcp=$(sum 'received_bytes_total.*tcp' "$dir"/*.metrics)
    placed=$(sum placed_bytes_total "$dir"/*.metrics)
    for file in "$dir"/*.metrics; do
        processes=$((processes + 1))
        [ "$(sum 'received_bytes_total.*rdma' "$file")" = 0 ] || with_rdma=$((with_rdma + 1))
    done
    note received_bytes "{rdma: $rdma, placed: $placed, tcp: $tcp}"
    note processes "{all: $processes, with_rdma: $with_rdma}"
    say "until the link was lost: $extra"
    [ "$rdma" -gt "$tcp" ] || fail "most data did not go over RDMA"
    [ "$placed" -gt 0 ] || fail "the device has placed nothing"
    grep -q "so TCP is used" "$dir"/n?.log || fail "RDMA without a link"
}

# ---- A load of large blocks: only those are fetched by the device, and not copied into messages ----

through() { echo "driver=nbd,server.type=inet,server.host=$(addr "$1"),server.port=10809,export=large,reconnect-delay=600,open-timeout=600"; }
write_and_compare() {
    local rounds=0
    until [ -e "$dir/until" ]; do
        head -c 1M /dev/urandom >"$dir/data"
        qemu-img convert -n -f raw --target-image-opts "$dir/data" "$(through $((1 + rounds % nodes)))" || return 1
        qemu-img compare -q --image-opts "driver=file,filename=$dir/data" "$(through $((1 + (rounds + 1) % nodes)))" || return 1
        rounds=$((rounds + 1))
    done
    echo "{\"answers\": $rounds}"
    [ $rounds -gt 0 ]
}
load_large() {
    write_and_compare >"$dir/large.out" 2>"$dir/large.log" &
    pids+=($!) loads+=($!) load_names+=(large)
}

# ---- The weather ----

modprobe -a rdma_rxe ib_uverbs
addresses_on eth0
rdma link add rxe0 type rxe netdev eth0
for k in $(seq "$nodes") c; do ip netns attach "$prefix$k" $$; done
printf '[net]\ntls = off\nrdma = rxe0\n' >"$dir/node.conf"
# shellcheck disable=SC2119
cluster_start
allow_nbd
for k in $(seq "$nodes"); do disk "$k" 128M; done
until_true 60 is_whole 1 || fail "not whole at first"
for image in vol:8M served:16M large:1M; do
    until_true 20 cli 1 image create "${image%:*}" "${image#*:}" || fail "no image"
done

RANDOM=$seed
load_client vol --blocks 128
load_nbd $((1 + RANDOM % nodes)) served
load_large
choices=(kill kill pause)
end=$((SECONDS + minutes * 60))
while [ $SECONDS -lt $end ]; do
    sleep $((4 + RANDOM % 6))
    keep_metrics
    one "${choices[RANDOM % ${#choices[@]}]}"
    revive
done
heal
keep_metrics
lose_link # last, because connections take minutes to return to RDMA
sleep 15
heal
load_off
no_rule_broken
judge_metrics
note seed "$seed"
note faults "$faults"
note kinds "{$(for kind in "${!by_kind[@]}"; do printf '%s: %s,' "$kind" "${by_kind[$kind]}"; done | sed 's/,$//')}"
for k in $(seq "$nodes"); do kill_node "$k"; done # or the shell reports their end after the last line
figures
