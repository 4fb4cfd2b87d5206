#!/bin/bash
# A node is paused together with its clock, as a virtual machine may be, and the others take over. When it resumes,
# its own clients see neither data that was overwritten meanwhile, nor holes that were filled.
#
#   tests/process/failover/paused_node.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq
/usr/bin/python3 -c "import nbd" 2>/dev/null || skip "no python3-libnbd"
library=$(compgen -G "/usr/lib/*/faketime/libfaketimeMT.so.1") || skip "no libfaketime"

demo_start --size 512M
echo +0 >"$dir/clock"
cat >"$dir/with_clock" <<SCRIPT
#!/bin/sh
LD_PRELOAD=$library FAKETIME_TIMESTAMP_FILE=$dir/clock FAKETIME_NO_CACHE=1 NO_FAKE_STAT=1 exec "$skerry" "\$@"
SCRIPT
chmod +x "$dir/with_clock"
node_stop 2
node_restart 2 "$dir/with_clock"
paused=${pids[-1]}
remove_shared_clock() { rm -f "/dev/shm/faketime_shm_$paused" "/dev/shm/sem.faketime_sem_$paused"; }
at_end+=(remove_shared_clock)

cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
leads_its_share() { cli meta dump | jq -e '.pg | all(.active and .primary == .target[0])'; }
until_true 60 is_whole 2 || fail "the node has not come back"
until_true 60 leads_its_share || fail "the node has not got its PGs back"
cli image create vm 8M >/dev/null
/usr/bin/python3 -B "$(dirname "$0")/paused_node.py" "$(of 0 nbd)/vm" "$(of 2 nbd)/vm" "$paused" "$dir/clock"
