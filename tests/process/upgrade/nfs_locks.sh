#!/bin/bash
# An NFSv4.1 session and its locks outlive an upgrade from release 0.3. Releasing locks by CLOSE, breaking single ones, the
# warning about full volumes and all of nfs_level5.py begin when it ends.
#
#   tests/process/upgrade/nfs_locks.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq
release_select cd3ead54
release_program

skerry=$old demo_start --size 256M
cli=("$skerry" --admin "$(of 0 admin)" -o json)
says() { "$skerry" --admin "$(of "$1" admin)" -o json status | jq -e "$2"; }
upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    until_true 90 says "$1" '.writable and .osds.up == 3' || fail "node $1 does not come back"
}
client() { python3 -B "$(dirname "$0")/nfs_locks.py" "$(of 0 nfs.port)" "$dir/client" "$@"; }
level5() { python3 -B "$(dirname "$0")/nfs_level5.py" "$(of 0 nfs.port)" "$1"; }
expect_locks() { # COUNT WHEN
    "${cli[@]}" volume locks home | jq -e "[.locks[].host] == [range($1) | \"test\"]" >/dev/null ||
        fail "$2: $("${cli[@]}" volume locks home)"
}

"${cli[@]}" volume create home --max-files 4 >/dev/null
"${cli[@]}" export add home 127.0.0.1 --squash none --any-port >/dev/null
"${cli[@]}" volume create later >/dev/null
"${cli[@]}" export add later 127.0.0.1 --squash none --any-port >/dev/null
client lock old

upgrade 0
expect_locks 1 "a lock of release 0.3"
refused 3 "holds no locks" "${cli[@]}" volume locks home --break "Linux NFSv4.1 other/test" --yes
level5 before
client lock mixed
client close mixed
expect_locks 2 "beside old nodes"
id=$("${cli[@]}" volume locks home | jq -r '.locks[1].id')
refused 1 "finish the upgrade" "${cli[@]}" volume locks home --break-lock "$id" --yes
refused 1 "finish the upgrade" "$skerry" --dir "$(of 0 dir)" volume salvage home

upgrade 1
upgrade 2
until_true 60 says 0 '.level >= 4' || fail "no level 4"
"${cli[@]}" volume locks home --break-lock "$id" --yes
client lock new
expect_locks 2 "after the upgrade"
client close new
expect_locks 1 "after a CLOSE"
"${cli[@]}" volume locks home --break "Linux NFSv4.1 unique/test" --yes
expect_locks 0 "after a break by the name that release 0.3 showed"
until_true 30 says 0 'any(.checks[]; .code == "VOLUME_QUOTA")' || fail "no warning about the full volume"
"$skerry" --dir "$(of 0 dir)" volume salvage home | has "is not damaged" || fail "a volume of release 0.3 counts as damaged"
until_true 60 says 0 '.level >= 5' || fail "no level 5"
level5 after
"${cli[@]}" volume check later
"${cli[@]}" volume check home
