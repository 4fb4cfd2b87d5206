#!/bin/bash
# `image move` copies an image under its guest, and switches once the guest has stopped: past a killed command, a
# killed leader, a rename and a quota. `image rename` refuses a writer that would reconnect by name.
#
#   tests/process/images/image_move.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need qemu-io jq

demo_start --size 1G
leader() { "$skerry" --admin "$(of "$1" admin)" -o json status | jq .raft.leader; }
first=$(($(leader 0) - 1))
at=$(((first + 1) % 3))
sk=("$skerry" --admin "$(of $at admin)")
cli() { "${sk[@]}" "$@"; }
quiet() { cli "$@" >"$dir/quiet.out" 2>&1 || fail "$*: $(cat "$dir/quiet.out")"; }
io() { qemu-io "${@:3}" -f raw -c "$2" "$(of $at nbd)/$1" >"$dir/io.out" 2>&1 && ! grep -q failed "$dir/io.out"; }
shows() { cli -o json image show "$1" | jq -e "$2" >/dev/null; }
job_is() { cli -o json jobs | jq -e "any(.kind == \"move\" and $1)" >/dev/null; }
has_no_leftovers() { cli meta dump | jq -e '[.image[].name, .snapshot[].name] | all(test("^(@copy/|pool-convert)") | not)' >/dev/null; }

# refuses EXIT CODE COMMAND...
refuses() {
    refused "$1" '"error"' "${sk[@]}" -o json "${@:3}"
    jq -e ".error | .code == \"$2\" or .reason == \"$2\"" "$dir/refused.out" >/dev/null || fail "not $2: $(cat "$dir/refused.out")"
}

guest_start() {
    rm -f "$dir/guest.in"
    mkfifo "$dir/guest.in"
    : >"$dir/guest.out"
    stdbuf -oL qemu-io -f raw "$(of $at nbd)/$1" <"$dir/guest.in" >>"$dir/guest.out" 2>&1 &
    guest=$!
    pids+=("$guest")
    exec 7>"$dir/guest.in"
}
guest_writes() { # PATTERN OFFSET
    echo "write -P $1 $2 64k" >&7
    until_true 60 grep -q "wrote .* at offset $2$" "$dir/guest.out" || fail "the guest cannot write: $(cat "$dir/guest.out")"
}
guest_stop() {
    echo quit >&7
    exec 7>&-
    wait "$guest"
}

quiet pool create fast --pgs 8
quiet pool create cold --ec 2+1 --pgs 8
quiet image create vm 8M
until_true 30 io vm "write -P 1 0 8M" || fail "vm cannot be written"
quiet snapshot create vm@one
quiet image set vm --iops 5000 --labels team=web --description "a guest" --protect on
quiet image allow vm 127.0.0.0/8
quiet snapshot schedule vm --every 30d --keep 3
ref=$(cli -o json image show vm | jq -r .ref)

# ---- Renames ----

guest_start vm
guest_writes 2 0
refuses 6 has_clients image rename vm vm-old
quiet image rename vm vm-old --force
refuses 6 has_clients image rename vm-old vm
guest_stop
quiet image rename vm-old vm
guest_start "$ref"
guest_writes 3 65536
quiet image rename vm vm-old
quiet image rename vm-old vm

# ---- Bad input ----

refuses 2 nothing_to_set image move vm
refuses 2 nothing_to_set image move vm --pool fast --cancel
refuses 3 pool_not_found image move vm --pool none
refuses 3 image_not_found image move none --pool fast
refuses 3 image_not_found image move vm@one --pool fast
quiet image move vm --pool default
quiet image move vm --cancel

# ---- Under a guest ----

refuses 8 in_use image move vm --pool fast
job_is '.name == "vm" and .state == "held_up" and .held_up_by != null' || fail "jobs does not say why it waits: $(cli jobs)"
refuses 6 copy_in_progress image move vm --pool cold
refuses 6 copy_in_progress pool delete fast
refuses 6 copy_in_progress pool convert fast --ec 2+1
quiet jobs cancel vm
has_no_leftovers || fail "a cancelled move has left something"

quiet jobs pause move
refuses 8 paused image move vm --pool fast
job_is '.name == "vm" and .state == "paused"' || fail "the move is not paused: $(cli jobs)"
has_no_leftovers || fail "a paused move has begun"
quiet jobs resume move
timeout --foreground -s KILL 0.3 "${sk[@]}" image move vm --pool fast >/dev/null || true
node_kill $first
another_leads() { [ "$(leader $at)" -ne 0 ] && [ "$(leader $at)" -ne $((first + 1)) ]; }
until_true 60 another_leads || fail "nobody else leads"
node_restart $first 7>&-
until_true 90 shows vm '.pool == "default" and .move.state == "waiting"' || fail "the copy does not end: $(cli jobs)"
guest_writes 4 131072
quiet snapshot create vm@two
guest_writes 5 196608
quiet image rename vm db
settings() { cli -o json image show db | jq -c '{ref, size_bytes, iops, labels, description, protected, read_only, allowed, snapshot_every_seconds, snapshots_kept}'; }
before=$(settings)
guest_stop
until_true 90 shows db '.pool == "fast" and .move == null' || fail "the closed image does not switch: $(cli jobs)"
[ "$(settings)" = "$before" ] || fail "the settings have changed: $before, $(settings)"
for check in "2 0 64k" "3 64k 64k" "4 128k 64k" "5 192k 64k" "1 256k 7936k"; do
    io "$ref" "read -P $check" || fail "the moved image differs at: $check"
done
io db@one "read -P 1 0 8M" -r || fail "an old snapshot differs"
io db@two "read -P 4 128k 64k" -r || fail "a snapshot taken during the move lacks a write"
io db@two "read -P 1 192k 64k" -r || fail "a snapshot taken during the move has a later write"
has_no_leftovers || fail "the move has left something"

# ---- Clones, and a quota ----

quiet image clone db@one twin
refuses 6 has_clones image move db --pool cold --flatten
refuses 6 has_clones image move twin --pool cold
quiet pool set cold --quota 1M
until_true 60 shows twin '.used_bytes >= 4194304' || fail "nobody knows what the clone takes"
refuses 8 held_up image move twin --pool cold --flatten
shows twin '.pool == "fast" and (.read_only | not)' || fail "a move without space has changed the image"
quiet pool set cold --quota none
until_true 90 shows twin '.pool == "cold" and .clone_of == null' || fail "the move is not retried: $(cli jobs)"
io twin "read -P 1 0 8M" || fail "the clone has lost what it shared"

# ---- An idle image that is backed up, and one that is deleted ----

quiet backup target add off "$dir/backups" --new-key "$dir/key"
quiet backup run off db
cli -o json image move db --pool cold | jq -e '.pool == "cold" and .move == null' >/dev/null || fail "the command does not wait for the switch"
io db "read -P 5 192k 64k" || fail "the image differs after a second move"
quiet backup run off db
quiet backup restore off db --as restored
io restored "read -P 5 192k 64k" || fail "a backup of the moved image differs"
guest_start twin
guest_writes 6 0
refuses 8 in_use image move twin --pool fast
quiet image delete twin --now --yes
guest_stop || true
has_no_leftovers || fail "a deleted image has left its copy"
quiet pool delete fast
demo_stop
