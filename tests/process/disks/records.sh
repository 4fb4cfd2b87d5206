#!/bin/bash
# The cluster's records of its disks: devices, lost keys, locked disks, replacements, and the places of removed disks.
#
#   tests/process/disks/records.sh BUILD_DIR keys|replace|places
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/disks/encrypted_lib.sh
. "$(dirname "$0")/encrypted_lib.sh"

osd_is() { on "$1" osd list | is ".[] | select(.name == \"$2\") | $3"; } # INDEX OSD CONDITION
with_token() { curl -sS -X "$1" -H "Authorization: Bearer $token" "$(of 1 metrics | sed 's|/metrics$||')/api/v1/$2"; } # METHOD PATH
lacks_check() { ! has_check "$1" "$2" ""; }

# Three encrypted disks. $osd, on n2, has the external key rack1.
start_with_an_external_key() {
    demo_start --size 96M --encrypt
    first=("$skerry" --dir "$(of 0 dir)")
    osd=osd.$(basename "$(of 1 dir)"/osd/*)
    mkdir "$dir"/{keys,vault}
    new_key "$dir/keys/rack1"
    printf '[http]\napi = on\n[disk]\nkey_dir = %s\n' "$dir/keys" >>"$(of 1 dir)/node.conf"
    node_kill 1
    node_restart 1
    await_whole 1 "after a restart"
    on 1 osd rewrap "$osd" rack1 >/dev/null
}

case_keys() {
    start_with_an_external_key
    until_true 10 osd_is 0 "$osd" ".encrypted and .key_name == \"rack1\" and .key_last_worked and .path == \"$(disk_of 1)\"" ||
        fail "another node does not know the disk: $(on 0 osd list)"

    echo "trials of a key that works write nothing"
    before=$(on 0 osd list | jq -c 'map(.key_last_worked)')
    sleep 1
    on 0 osd ok-to-stop n2 | is .ok || fail "n2 cannot stop"
    [ "$(on 0 osd list | jq -c 'map(.key_last_worked)')" = "$before" ] || fail "the record was rewritten"

    echo "a request over the network stays authenticated while the keys are tried"
    token=$(on 1 user create ann --role admin | jq -r .token)
    with_token GET osds/n2/ok-to-stop | is .ok || fail "$(with_token GET osds/n2/ok-to-stop)"
    with_token POST shutdown | is '.error.code == "needs_yes"' || fail "$(with_token POST shutdown)"

    echo "ok-to-stop tries the key, wherever it is asked"
    mv "$dir/keys/rack1" "$dir/saved"
    refused 1 '"cluster_ok": false' "${first[@]}" -o json osd ok-to-stop n2
    has_check 0 DISK_KEY_LOST "$osd" || fail "health does not name the disk"
    refused 6 disk_key_lost "${first[@]}" -o json cluster stop --yes
    on 0 osd ok-to-stop n3 | is .ok || fail "another node is held up"
    on 0 health mute DISK_KEY_LOST >/dev/null
    on 0 osd ok-to-stop n2 | is .ok || fail "the mute does not count"
    on 0 health unmute DISK_KEY_LOST >/dev/null
    cp "$dir/saved" "$dir/keys/rack1"
    on 1 osd ok-to-stop "$osd" | is .ok || fail "the restored key does not count"

    echo "a key that has changed is found unasked, and a rewrap saves the disk"
    new_key "$dir/keys/rack1"
    until_true 30 has_check 2 DISK_KEY_LOST "$osd" || fail "nobody notices the changed key"
    on 1 osd rewrap "$osd" rack1 >/dev/null
    until_true 10 lacks_check 0 DISK_KEY_LOST || fail "the warning outlasts the rewrap"

    echo "a key command that hangs holds up neither the node nor its stop"
    mv "$dir/keys/rack1" "$dir/vault"
    cat >"$dir/fetch" <<SCRIPT
#!/bin/sh
echo >>"$dir/calls"
while [ -e "$dir/hangs" ]; do sleep 0.2; done
exec cat "$dir/vault/\$1"
SCRIPT
    chmod +x "$dir/fetch"
    echo "key_command = $dir/fetch" >>"$(of 1 dir)/node.conf"
    node_kill 1
    node_restart 1
    await_whole 1 "with the key command"
    calls=$(wc -l <"$dir/calls")
    for _ in 1 2 3; do
        on 0 osd ok-to-stop n2 | is '.ok and .warning == null' || fail "the command's key does not count"
    done
    [ "$(wc -l <"$dir/calls")" -le $((calls + 1)) ] || fail "a trial that has just succeeded is repeated"
    sleep 30 # until it no longer counts
    touch "$dir/hangs"
    refused 6 needs_yes "${first[@]}" -o json cluster stop &
    on 0 osd ok-to-stop n2 | is ".ok and (.warning | contains(\"$osd\"))" || fail "a slow key is not just a warning"
    wait $! || fail "a slow key prevents cluster stop"
    grep -qF "$osd" "$dir/refused.out" || fail "cluster stop does not warn of the slow key"
    timeout 3 "$skerry" --dir "$(of 1 dir)" image create meanwhile 1M >/dev/null || fail "the node waits for the command"
    pid=$(node_pid "$(of 1 dir)")
    kill "$pid"
    wait "$pid" || fail "the node did not stop in order"
    rm "$dir/hangs" "$dir/vault/rack1"

    echo "a locked disk"
    node_restart 1
    until_true 30 osd_is 0 "$osd" '.locked and .key_lost and .key_last_worked and .state == "down"' || fail "$(on 0 osd list)"
    "${first[@]}" osd list | has "^$osd .* locked " || fail "the table does not say that it is locked"
    osd_is 1 "$osd" '.why_down | test("fetch")' || fail "its node gives no reason"
    for node in 0 1; do
        until_true 20 has_one_problem $node || fail "$(on $node status | jq .checks)"
    done
}

has_one_problem() {
    on "$1" status | is '.checks | map(select(.caused_by == null).code) == ["DISK_LOCKED"] and all(.action | test("start node|--lost") | not)'
}

case_replace() {
    start_with_an_external_key
    on 0 config set disk.encrypt off >/dev/null
    on 0 osd set "$osd" --tag shelf | is '.tags == "encrypted,shelf"' || fail "the tag does not follow the disk"
    path=$(disk_of 1)
    node_kill 1
    rm "$path"
    node_restart 1
    until_true 30 has_check 1 DISK_REFUSED "$osd" || fail "the disk is not missed"
    osd_is 0 "$osd" ".path == \"$path\" and (.locked | not)" || fail "the dead disk has no path"

    refused 1 disk_key_missing "${first[@]}" -o json osd replace "$osd" "$dir/new" --size 96M
    new=$(on 1 osd replace "$osd" "$dir/new" --size 96M | jq -r .replaced_by)
    osd_is 0 "$new" '.key_name == "rack1" and .tags == "encrypted,shelf"' || fail "the replacement is less protected"

    echo "only the operator gives up encryption"
    plain=$(on 1 osd replace "$new" "$dir/plain" --size 96M --no-encrypt | jq -r .replaced_by)
    osd_is 0 "$plain" '.encrypted == false and .tags == "shelf"' || fail "--no-encrypt"
    refused 2 '"code": "invalid"' "${first[@]}" -o json osd set "$plain" --tag encrypted
    lacks_check 0 DISK_NOT_ENCRYPTED || fail "a plain disk is reported without disk.encrypt"
    on 0 config set disk.encrypt on >/dev/null
    has_check 0 DISK_NOT_ENCRYPTED "$plain" || fail "the plain disk is not reported"
}

disk_loops() { cat "/proc/$(node_pid "$(of 1 dir)")"/task/*/comm | grep '^disks\.' | sort -u | xargs; }
has_one_link() { [ "$(find "$(of 1 dir)/osd" -type l | wc -l)" = 1 ]; }

case_places() {
    SKERRY_DISK_LOOPS=per-disk demo_start --size 96M --nodes 2
    import_image 0
    osd=osd.$(basename "$(of 1 dir)"/osd/*)
    for round in 1 2 3; do
        old=$osd
        osd=$(on 1 osd replace "$old" "$dir/disk$round" --size 96M | jq -r .replaced_by)
        until_true 20 has_one_link || fail "$old is not let go"
        sleep 0.2 # closing it takes a turn of the loops
    done
    [ "$(disk_loops)" = "disks.0 disks.1" ] || fail "removed disks keep their loops: $(disk_loops)"
    await_whole 0 "after the replacements"
    verify_image 0 "through the other node"
    verify_image 1 "through the node of the new disk"
}

"case_${2:?which case}"
