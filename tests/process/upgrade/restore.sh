#!/bin/bash
# A restore revives no user and no rule that release 0.5 has removed, from a point that it has made.
#
#   tests/process/upgrade/restore.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq
release_select 481e98b6
release_program
new=$skerry skerry=$old

cli() { "$skerry" --dir "$(of 0 dir)" -o json "$@"; }
says() { cli "${@:2}" | jq -e "$1" >/dev/null; } # FILTER COMMAND...
granted='[.allowed[] | select(.access != "none").who]'

demo_start --nodes 1 --size 256M
{
    cli user create leaver --role admin
    cli image create vm 1M
    cli image allow vm 10.0.0.1
    cli backup target add off "$dir/repository" --new-key "$dir/key"
    cli backup run off vm
    cli user delete leaver
    cli image deny vm 10.0.0.1 --forget
    cli image delete vm --now --yes
} >/dev/null

skerry=$new
node_stop 0
node_restart 0 "$new"
until_true 60 says '.level == 6' status || fail "the level does not rise"

says '.result | contains("user:leaver") and contains("access:vm")' backup restore off --all || fail "the restore does not name what it has left out"
says 'all(.name != "leaver")' user list || fail "the user is back"
says "$granted == []" image show vm || fail "the rule is back"
cli backup restore off user:leaver access:vm >/dev/null
says 'any(.name == "leaver")' user list || fail "the user is not back although it was named"
says "$granted | length == 1" image show vm || fail "the rule is not back although it was named"
echo "restore: all is well"
