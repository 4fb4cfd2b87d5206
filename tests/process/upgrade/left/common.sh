# shellcheck shell=bash disable=SC2154
# Each test in this folder lets an earlier release leave a state that its fixture lacks, and kills all its nodes.
# This program must then take that state over.
#
#   tests/process/upgrade/left/NAME.sh BUILD_DIR

left=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source=tests/process/lib.sh
. "$left/../../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$left/../release.sh"
need jq python3
new=$skerry
export PYTHONPATH=$PYTHONPATH:$left/..:$left/../../s3 PYTHONDONTWRITEBYTECODE=1
export AWS_EC2_METADATA_DISABLED=true SKERRY=$new DEMO=$dir/demo/demo.json

cli() { "$skerry" --dir "$(of 0 dir)" --admin "$(of 0 admin)" -o json "$@"; }
says() { cli "${@:2}" | jq -e "$1" >/dev/null; } # FILTER COMMAND...
api() { curl -fsS --unix-socket "$(of 0 admin)" "http://localhost/api/v1/$1"; }
all_nodes() { jq '.nodes | keys[]' "$DEMO"; }

# release_start COMMIT [DEMO_OPTION...]: $skerry is that release's program, until upgrade.
release_start() {
    release_select "$1"
    release_program
    skerry=$old
    demo_start "${@:2}"
    until_true 60 says ".level // $old_level | . == $old_level" status || fail "the release stays below its level"
}

# Starts all nodes, which have ended, with this program.
upgrade_stopped() {
    local node
    skerry=$new
    for node in $(all_nodes); do node_restart "$node" "$new"; done
    for node in $(all_nodes); do until_true 90 is_upgraded "$node" || fail "node $node does not reach level $new_level"; done
}
is_upgraded() { "$new" --admin "$(of "$1" admin)" -o json status | jq -e ".level == $new_level"; }

upgrade() {
    local node
    for node in $(all_nodes); do node_kill "$node"; done
    upgrade_stopped
    for node in $(all_nodes); do until_true 90 is_whole "$node" || fail "not whole by node $node after the upgrade"; done
}

restart() { # NODE
    node_kill "$1"
    node_restart "$1" "$new"
    until_true 90 is_whole "$1" || fail "node $1 does not come back"
}
