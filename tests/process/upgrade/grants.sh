#!/bin/bash
# A cluster of release 0.5 closes when it is upgraded, but none of its running NBD, NVMe and NFS clients gets an error.
#
#   tests/process/upgrade/grants.sh BUILD_DIR
if [ -z "${SKERRY_OWN_NETWORK:-}" ]; then
    { [ "$(id -u)" = 0 ] && unshare -n true; } 2>/dev/null || { echo "skipped: needs root"; exit 77; }
    SKERRY_OWN_NETWORK=1 exec unshare -n "$0" "$@"
fi
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
# shellcheck source=tests/process/common/visitors.sh
. "$(dirname "$0")/../common/visitors.sh"
release_select 481e98b6
release_program
new=$skerry skerry=$old stranger=1999 clients=()

upgrade() {
    node_stop "$1"
    node_restart "$1" "$new"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}

client() { # NAME FUNCTION...: the function ends with exec, so that its process can be stopped
    "${@:2}" >"$dir/$1.out" 2>&1 &
    pids+=($!) clients+=("$1:$!")
}

# An idle guest sends nothing, and so does not reconnect, until the test ends.
guest_commands() { # busy|idle
    echo "write -P 7 0 4k"
    until [ -e "$dir/until" ] || [ ! -d "$dir" ]; do
        [ "$1" = idle ] || printf 'write -P 8 4k 4k\nread -P 8 4k 4k\n'
        sleep 0.2
    done
    printf 'write -P 9 4k 4k\nread -P 7 0 4k\n'
}
guest() { # busy|idle UID NODE IMAGE
    exec setpriv --reuid "$2" --regid "$2" --clear-groups qemu-io --image-opts \
        "driver=nbd,server.type=inet,server.host=127.0.0.1,server.port=$(nbd_port "$3"),export=$4,reconnect-delay=120" \
        < <(guest_commands "$1")
}
remote_host() { exec /usr/bin/python3 -B "$PYTHONPATH/nbd_visit.py" "$1" "$(nbd_port 2)" "$2" "$dir/until"; } # ADDRESS IMAGE
nvme_host() { # UID IMAGE
    local nqn
    nqn=$(cli image attach "$2" nqn.2014-08.org.example:host --from 127.0.0.1 | jq -r .nvme.nqn)
    exec python3 -B "$(dirname "$0")/nvme_load.py" "$(of 2 nvme | sed 's/.*://')" "$nqn" "$dir/until" "$1"
}

the_release_serves() {
    local image
    demo_start --size 256M
    for image in last idle early roots attached remote nvme spdk stopped ruled; do cli image create $image 1M; done
    cli image attach attached n3
    cli image allow ruled all
    cli volume create files
    cli export add files 127.0.0.1 --squash none --any-port
    host_gets write 10.0.0.8 stopped
    user_gets read $stranger stopped
    client last guest busy 1001 2 last
    client idle guest idle 1002 2 idle
    client early guest idle 1003 0 early
    client roots guest busy 0 2 roots
    client attached guest busy 1001 2 attached
    client remote remote_host 10.0.0.7 remote
    client nvme nvme_host 0 nvme
    client spdk nvme_host 1004 spdk
    PAUSE_SECONDS=0.3 python3 "$PYTHONPATH/nfs_load.py" files 1200 "$(of 2 nfs.port)" "$(of 1 nfs.port)" >"$dir/nfs.out" 2>&1 &
    nfs=$!
    "$old" --dir "$(of 0 dir)" map ruled --foreground --socket "$dir/map.sock" >"$dir/map.out" 2>&1 &
    pids+=("$nfs" $!)
    until_true 60 says "map(select(.written_bytes > 0).image) | unique | length == ${#clients[@]}" client list ||
        fail "not all clients write"
    sleep 3 # the guests are older than a node's stop is long
} >/dev/null

status_lists_what_will_close() {
    says '.upgrade.closing | map({(.image): .}) | add | .stopped.keeps == [] and .stopped.closes_to == "hosts_and_users" and
          .remote.keeps == ["10.0.0.7"] and .last.keeps == ["n3"] and .attached.closes_to == "users" and .ruled == null' status ||
        fail "status does not list what will close"
    "$new" --dir "$(of 0 dir)" status | has 'stopped' || fail "status does not name an unused image"
}

strangers_are_refused() { # IMAGE:NODE...
    local place
    for place in "$@"; do
        user_gets refused $stranger "${place%:*}" "${place#*:}"
        host_gets refused 10.0.0.8 "${place%:*}" "${place#*:}"
    done
}

no_client_has_had_an_error() {
    local entry
    touch "$dir/until"
    kill -TERM "$nfs"
    for entry in "${clients[@]}" "nfs:$nfs"; do
        wait "${entry#*:}" || fail "the client ${entry%:*} has had an error"
        ! has 'failed' <"$dir/${entry%:*}.out" || fail "the client ${entry%:*} has had an error"
    done
}

has_kept() { says "[.allowed[] | select(.kept).who] == $2 and .restricted == false" image show "$1"; } # IMAGE JSON
grants_are_exact_and_restrict_nobody() {
    until_true 10 has_kept idle '["user:1002@n3"]' || fail "the idle guest has not claimed its grant"
    until_true 10 has_kept early '["user:1003@n1"]' || fail "the first node's guest has not claimed its grant"
    has_kept last '["user:1001@n3"]' || fail "the busy guest has no grant"
    has_kept spdk '["user:1004@n3"]' || fail "the unprivileged NVMe host has no grant"
    has_kept remote '["10.0.0.7"]' || fail "the remote host has no grant"
    has_kept roots '[]' || fail "root's image has a grant"
    user_gets read 0 last 1
    user_gets read 0 remote 1
}

mapping_reads() { timeout 60 qemu-io -r -f raw -c "read 0 512" "nbd+unix:///ruled?socket=$dir/map.sock"; }
mapping_is_refused() { ! mapping_reads; }
the_releases_mapping_still_obeys_rules() {
    mapping_reads || fail "the release's mapping is refused"
    cli image deny ruled 127.0.0.1
    until_true 20 mapping_is_refused || fail "the release's mapping ignores a rule"
} >/dev/null

the_release_serves
skerry=$new
upgrade 0
upgrade 1
status_lists_what_will_close
upgrade 2
until_true 90 says '.level == 6' status || fail "the level does not rise"
strangers_are_refused last:2 roots:2 attached:2 remote:2 stopped:0
user_gets read 0 idle 2 # root's look costs the idle guest nothing
no_client_has_had_an_error
grants_are_exact_and_restrict_nobody
strangers_are_refused idle:2 early:0
the_releases_mapping_still_obeys_rules
