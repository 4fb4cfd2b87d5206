#!/bin/bash
# Client hosts of both releases read from nodes of both. OSDs of release 0.4 refuse a client host's read that has the
# flag WIRE_OSD_STORED_CRCS, or its extent query with WIRE_OSD_ALL_PGS. So a new client must not set them before the
# cluster is upgraded.
#
#   tests/process/upgrade/stored_crcs.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq
release_select d7b88dc7
release_program

skerry=$old demo_start --size 512M
until_true 60 is_whole 0 || fail "not whole"
home=$(of 0 dir)
has_keys() { "$old" --dir "$home" -o json host list | jq -e 'all(.fingerprint != null)'; }
has_new_level() { "$skerry" --dir "$home" -o json status | jq -e '.upgrade == null'; }
reads_back() { # PROGRAM WHEN
    rm -f "$dir"/out.raw*
    "$1" --dir "$dir/client" image export vm "$dir/out.raw" >/dev/null || fail "$1 cannot read $2"
    cmp "$dir/in.raw" "$dir/out.raw" || fail "$1 reads other data $2"
}

until_true 60 has_keys || fail "the nodes register no keys"
head -c 4M /dev/urandom >"$dir/in.raw"
"$old" --dir "$home" image import "$dir/in.raw" vm >/dev/null || fail "import"
"$old" --dir "$home" token create --client --prefix vm | "$old" join - --dir "$dir/client" --name client >/dev/null
reads_back "$skerry" "from old nodes"

for node in 0 1 2; do
    node_kill "$node"
    node_restart "$node" "$skerry"
    until_true 60 is_whole "$node" || fail "node $node does not come back"
    reads_back "$skerry" "after node $node was upgraded"
done
until_true 60 has_new_level || fail "the feature level does not rise"
reads_back "$skerry" "at the new level"
reads_back "$old" "at the new level"
demo_stop
