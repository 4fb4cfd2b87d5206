#!/bin/bash
# What NFS promises and ordinary clients do not show, byte by byte, at two nodes of three: see nfs_protocol.c
# and nfs_answers.c.
#
#   tests/process/nfs/nfs_protocol.sh BUILD_DIR
. "$(dirname "$0")/../lib.sh"
need jq
[ -x "$build/tests/process/nfs_protocol" ] || skip "no nfs_protocol: libnfs was not there when this was built"

demo_start --size 1G
cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
for volume in home first second; do
    cli volume create $volume >/dev/null
    cli export add $volume 127.0.0.1 --squash none --any-port >/dev/null
done
timeout 60 "$build/tests/process/nfs_answers" "$(of 0 nfs.port)" /first /second || fail "the answers"
owner=$(cli -o json volume show home | jq -r '.owner[1:] | tonumber - 1')
timeout 60 "$build/tests/process/nfs_protocol" /home "$(of $(((owner + 1) % 3)) nfs.port)" \
    "$(of $(((owner + 2) % 3)) nfs.port)" "$(node_pid "$(of "$owner" dir)")" || fail "the protocol"
demo_stop
