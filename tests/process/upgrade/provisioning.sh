#!/bin/bash
# Hidden parents, one-step creation and scoped tokens wait for the end of an upgrade from release 0.2. Then they work on
# what that release has stored, and its clients can still read the cluster's map.
#
#   tests/process/upgrade/provisioning.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq
release_select 2231a5c3
release_program

skerry=$old demo_start --size 256M
where=(--dir "$(of 0 dir)" --admin "$(of 0 admin)")
cli=("$skerry" "${where[@]}")
label=claim=$(printf '%0300d' 0)
is_at_level() { "${cli[@]}" -o json status | jq -e ".level >= $1"; }
is_back() { "$skerry" --admin "$(of "$1" admin)" -o json status | jq -e ".writable and .osds.up == 3"; }
upgrade() {
    node_kill "$1"
    node_restart "$1" "$skerry"
    until_true 90 is_back "$1" || fail "node $1 does not come back"
}

until_true 60 is_at_level 2 || fail "no level 2"
head -c 64K /dev/urandom >"$dir/data"
"$old" "${where[@]}" image import "$dir/data" parent
"${cli[@]}" snapshot create parent@s
"${cli[@]}" image clone parent@s clone
refused 3 "older than this tool" "${cli[@]}" image delete clone --yes --if-unused
refused 1 "finish the upgrade" "${cli[@]}" image list --prefix c

upgrade 0
"${cli[@]}" image clone parent@s mixed
refused 1 "finish the upgrade" "${cli[@]}" image delete parent --yes --any-order
refused 1 "finish the upgrade" "${cli[@]}" image create new 1M --labels a=b
refused 1 "finish the upgrade" "${cli[@]}" image clone parent new --live
refused 1 "finish the upgrade" "${cli[@]}" user create ann --role viewer --prefix a
refused 2 "128 characters" "${cli[@]}" image set clone --labels "$label"

upgrade 1
upgrade 2
until_true 60 is_at_level 3 || fail "no level 3"
"${cli[@]}" image delete parent --yes --any-order
"${cli[@]}" image set clone --labels "$label"
upgrade 0
"${cli[@]}" image list --hidden | has parent || fail "the hidden parent is gone after a restart"
"$old" "${where[@]}" image export clone - | cmp - "$dir/data" || fail "the old client cannot read the clone"
"${cli[@]}" image delete clone --yes --now
"${cli[@]}" image delete mixed --yes --now
[ "$("${cli[@]}" -o json image list --hidden)" = "[]" ] || fail "the hidden parent is left"
