#!/bin/bash
# A node of release 0.5 cannot name its users to the upgraded nodes. Their connections still outlast the upgrade, and leave
# nothing that another user could claim. Needs root.
#
#   tests/process/upgrade/node_users.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
# shellcheck source=tests/chaos/cluster.sh
. "$(dirname "$0")/../../chaos/cluster.sh"
need qemu-io setpriv
cluster_net 3
release_select 481e98b6
release_program
new=$skerry skerry=$old qemu=1001 stranger=1999 guests=()

says() { cli 1 -o json "${@:2}" | jq -e "$1" >/dev/null; } # FILTER COMMAND...
upgrade() {
    stop_node "$1"
    skerry=$new back "$1"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}

# It runs on the last node, connects to the first, and does not reconnect. It replaces its shell, so that it can be stopped.
exec_qemu_io() { # UID IMAGE [OPTION...]
    exec ip netns exec "${prefix}3" setpriv --reuid "$1" --regid "$1" --clear-groups \
        timeout 200 qemu-io -f raw "${@:3}" "nbd://$(addr 1):10809/$2"
}
qemu_io() (exec_qemu_io "$@")
guest_commands() {
    echo "write -P 7 0 4k"
    until [ -e "$dir/until" ] || [ ! -d "$dir" ]; do sleep 0.2; done
    echo "read -P 7 0 4k"
}
guest() { # UID IMAGE
    exec_qemu_io "$1" "$2" < <(guest_commands) >"$dir/$2.out" 2>&1 &
    guests+=($!) pids+=($!)
}

cluster_start
for k in 1 2 3; do disk "$k" 256M; done
until_true 60 is_whole 1 || fail "the cluster does not start"
for image in roots users finished; do cli 1 image create $image 1M >/dev/null; done
upgrade 1
upgrade 2
guest 0 roots
guest $qemu users
qemu_io 0 finished -c "write 0 4k" >/dev/null
until_true 60 says 'map(select(.written_bytes > 0).image) | contains(["roots", "users"])' client list || fail "not all guests write"
upgrade 3
skerry=$new
until_true 60 says '.level == 6' status || fail "the level does not rise"
until_true 20 says "any(.allowed[]; .who == \"user:$qemu@n3\")" image show users || fail "the guest's user has no grant"

for image in roots users finished; do
    ! qemu_io $stranger $image -c "write 4k 4k" >"$dir/stranger.out" 2>&1 || fail "a stranger has written to the image $image"
    has 'Denied by server' <"$dir/stranger.out" || fail "a stranger is not refused the image $image"
done
touch "$dir/until"
for pid in "${guests[@]}"; do wait "$pid" || fail "a guest has had an error"; done
qemu_io $qemu users -c "read -P 7 0 4k" >/dev/null || fail "the guest cannot connect again"
no_rule_broken
