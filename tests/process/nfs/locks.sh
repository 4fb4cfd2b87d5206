#!/bin/bash
# NLM and NSM by a scripted client, and random locks against a model while gateways and the owner are killed. Needs root.
#
#   tests/process/nfs/locks.sh BUILD_DIR
here=$(dirname "$0")
. "$here/../lib.sh"
. "$here/../../chaos/cluster.sh"
. "$here/gateways.sh"

gateways_start
in_space c python3 -B "$here/locks.py" stories "$skerry" --admin "$dir/n1.sock"

spawn c python3 -B "$here/locks.py" model "$dir/running"
model=$pid
until_true 60 test -e "$dir/running" || fail "the model does not start"
fail_over "$(owner_by 1)" in_space c ip neigh flush all
fail_over "${holder_of[202]}" in_space c ip neigh flush all
rm "$dir/running"
wait "$model" || fail "the locks differ from the model"
cli 1 volume check home
no_rule_broken
