#!/bin/bash
# Backups go on while a cluster of release 0.4 is upgraded. Below level 5, leaders of both releases take turns on one
# repository, and the new one sends nothing that stops an old node. At level 5, the same target is tried, identified and pruned.
#
#   tests/process/upgrade/backups.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq
release_select d7b88dc7
release_program

skerry=$old demo_start --size 256M
repository=$dir/repository
programs=("$old" "$old" "$old")
cli() { "$skerry" --admin "$(of 0 admin)" -o json "$@"; }
says() { "$skerry" --admin "$(of "$1" admin)" -o json status | jq -e "$2"; } # NODE FILTER
shows() { cli "${@:2}" | jq -e "$1" >/dev/null; }                            # FILTER WORD...
fails_with() { { cli "${@:2}" 2>&1 || true; } | jq -e "$1" >/dev/null; }     # FILTER WORD...
restart() {                                                                  # NODE PROGRAM
    programs[$1]=$2
    node_stop "$1"
    node_restart "$1" "$2"
    until_true 90 says "$1" '.writable and .osds.up == 3' || fail "node $1 does not come back"
}
# A leader that stops hands over to one of the others.
lead_with() { # PROGRAM
    local leader
    for _ in $(seq 12); do
        leader=$(cli node list | jq 'map(.leader) | index(true)')
        [ "${programs[leader]}" != "$1" ] || return 0
        restart "$leader" "${programs[leader]}"
    done
    fail "no node with $1 becomes the leader"
}
# Gives the image new data, which is also in $dir/data.POINT, and sets $point.
back_up() {
    head -c 1M /dev/urandom >"$dir/data"
    [ -z "${point:-}" ] || cli image delete vm --now --yes >/dev/null
    cli image import "$dir/data" vm >/dev/null
    point=$(cli backup run off vm | jq .point)
    mv "$dir/data" "$dir/data.$point"
}
restores() { # POINT
    cli backup restore off vm --point "$1" --as again >/dev/null
    "$skerry" --admin "$(of 0 admin)" image export again - | cmp - "$dir/data.$1"
    cli image delete again --now --yes >/dev/null
}
damaged() { cli backup list off | jq -c 'map(select(.state != "ok") | .point)'; }
data_pack() { find "$repository/packs" -name "$(printf %016x "$1")-*" -size +512k; } # POINT

until_true 60 has_voters 0 3 || fail "there are not three voters"
cli backup target add off "$repository" --new-key "$dir/key" >/dev/null
back_up
first=$point

echo "a new leader below level 5 backs up, records damage, and repairs it"
restart 0 "$skerry"
restart 1 "$skerry"
lead_with "$skerry"
cli backup target add second "$dir/second" --key "$dir/key" --create >/dev/null
cli backup target set off >/dev/null
back_up
broken=$point
cp "$(data_pack "$broken")" "$dir/pack"
head -c 64 /dev/zero | dd of="$(data_pack "$broken")" conv=notrunc status=none
fails_with '.error.code == "backup_damaged"' backup restore off vm --as again || fail "a damaged point is restored"
[ "$(damaged)" = "[$broken]" ] || fail "the restore has not recorded the damage"
point=$(cli backup run off vm | jq .point)
cp "$dir/data.$broken" "$dir/data.$point"
restores "$point"
[ "$(damaged)" = "[$broken]" ] || fail "the run has not kept the damage to the older point"
for words in "prune off" "forget off $first --yes"; do
    # shellcheck disable=SC2086
    fails_with '.error.reason == "upgrade_unfinished"' backup $words || fail "$words is not refused below level 5"
done
cli backup target remove second >/dev/null
shows '.trials == []' backup target show off || fail "there are trials below level 5"
says 2 '.level == 4 and .writable and .osds.up == 3' >/dev/null || fail "the old node has stopped"

echo "release 0.4 reads that, and goes on with it"
"$old" backup extract "$repository" vm - --key "$dir/key" | cmp - "$dir/data.$point"
restart 1 "$old"
lead_with "$old"
restores "$point"
back_up

echo "at level 5, every voter tries the target, and its points are verified, forgotten and pruned"
restart 1 "$skerry"
restart 2 "$skerry"
until_true 60 says 0 '.level >= 5' || fail "the level does not rise"
until_true 60 shows '[.trials[].state] == ["ok", "ok", "ok"]' backup target show off || fail "the target is not tried"
cp "$dir/pack" "$(data_pack "$broken")"
cli backup verify off >/dev/null
[ "$(damaged)" = "[]" ] || fail "the repair has not cleared the damage"
back_up
shows '.backup_target[0].repository != "" and (.backup_trial | length) == 3' meta dump || fail "the state lacks the repository's ID"
restores "$first"
cli backup forget off "$first" --yes >/dev/null
cli backup prune off >/dev/null
[ -z "$(data_pack "$first")" ] || fail "the forgotten point's data stays"
shows 'length == 4' backup list off || fail "points are missing"
for point in $(cli backup list off | jq '.[].point'); do
    restores "$point"
done
demo_stop
