#!/bin/bash
# Two Linux guests on two gateways: locks, limits and groups, and SQLite while a gateway and the owner are killed.
# Needs root.
#
#   tests/process/nfs/two_clients.sh BUILD_DIR
# shellcheck disable=SC2016 # the guests expand their commands
if [ -z "${SKERRY_OWN_USERS:-}" ]; then
    unshare -m true 2>/dev/null || { echo "skipped: no mounts of its own"; exit 77; }
    SKERRY_OWN_USERS=1 exec unshare -m "$0" "$@"
fi
here=$(dirname "$0")
. "$here/../lib.sh"
. "$here/../../chaos/cluster.sh"
. "$here/gateways.sh"
. "$here/guests.sh"
"$here/../guest.sh" --prepare
versions=(3 4.2)
declare -A options=([3]=vers=3 [4.2]=defaults)

# The nodes know a user in 20 groups.
printf 'root:x:0:0::/:\nann:x:2000:2000::/:\n' >"$dir/passwd"
for gid in $(seq 3001 3020); do echo "g$gid:x:$gid:ann"; done >"$dir/group"
for file in passwd group; do mount --bind "$dir/$file" "/etc/$file"; done

gateways_start
cli 1 volume create small --size 8M --max-files 6 --gid 3020 --mode 770 >/dev/null
cli 1 export add small 10.77.0.101 --squash none --server-groups >/dev/null
cli 1 export add small 10.77.0.102 --squash none >/dev/null

guests_start 1 2

for v in "${versions[@]}"; do
    on "1 2" "attach 10.77.0.20\$me:/home /v$v -o ${options[$v]} && cd /v$v && grep -q '/v$v .*vers=$v' /proc/mounts"
    on 1 "qemu-img create -q -f qcow2 image$v 1G && sql db$v 'CREATE TABLE t (who, n)'"
    on 1 "truncate -s 100G sparse$v && du sparse$v | grep -w ^0"
    on 1 "hold file$v"
    on 2 "is_locked file$v"
    # Without a callback, version 3 would ask again only after 30 s.
    on 2 "flock -w 25 file$v true & sleep 1; kill -0 \$!"
    on 1 release
    on 2 'wait $!'
done

# Limits and groups.
as_ann="setpriv --reuid 2000 --regid 2000 --groups $(seq -s, 3001 3020)"
for v in "${versions[@]}"; do on "1 2" "attach 10.77.0.20\$me:/small /small$v -o ${options[$v]}"; done
on 1 'showmount -e 10.77.0.201 | grep "^/small *10.77.0.101"'
cli 1 volume rename small renamed >/dev/null
for v in "${versions[@]}"; do
    on 1 "cd /small$v && $as_ann touch ann"
    on 2 "$as_ann touch /small$v/other 2>&1 | grep 'Permission denied'"
    on 1 'df --output=size,itotal . | grep -E "^ *8192 +6$"'
    on 1 'dd if=/dev/zero of=big bs=1M count=12 conv=fsync 2>&1 | grep "No space"'
    on 1 '[ "$(du big | cut -f1)" -le 8192 ] && rm big'
    on 1 'touch 1 2 3 4 && touch 5 2>&1 | grep "No space" && rm ann 1 2 3 4'
done

# Two mounts of one host.
on 1 'attach 10.77.0.3:/home /other -o vers=3 && hold /v3/file3 && is_locked /other/file3'
on 1 'touch /tmp/stop; insert /other/db3 a & (insert /v3/db3 b) && wait $!; rm /tmp/stop'
on 1 '[ "$(sql /v3/db3 "SELECT count(*) FROM t")" = 60 ] && umount /other'

# Each guest keeps a lock all the while, which excludes the other in both versions.
on 2 'hold /v4.2/file4.2'
inserts_go_on() {
    on "1 2" 'ip neigh flush all'
    for v in "${versions[@]}"; do on "1 2" "is_inserting \$me-$v"; done
}
for v in "${versions[@]}"; do on "1 2" "insert /v$v/db$v \$me-$v & writers+=(\$!)"; done
inserts_go_on
fail_over "$(owner_by 1)" inserts_go_on
fail_over "${holder_of[202]}" inserts_go_on
on "1 2" 'touch /tmp/stop'
for i in "${!versions[@]}"; do on "1 2" "wait \${writers[$i]}"; done
for v in "${versions[@]}"; do
    on "1 2" "has_all_rows /v$v/db$v \$me-$v && sql /v$v/db$v 'PRAGMA integrity_check' | grep -x ok"
    on 2 "sql /v$v/db$v \"SELECT 'rows', who, count(*) FROM t GROUP BY who\""
    on 2 "is_locked /v$v/file3"
    on 1 "is_locked /v$v/file4.2"
done
cli 1 volume locks home | has 'guest101 *10.77.0.101' || fail "the lock is not listed"
cli 1 volume locks home --break 10.77.0.102 --yes
on 1 'flock -n /v3/file4.2 true'

# What a client sends when it boots.
on 1 'sm-notify -f'
on 2 'eventually flock -n /v3/file3 true'

[ "$failures" = 0 ] || { cat "$dir"/guest?.log; fail "$failures steps"; }
cli 1 volume check home
no_rule_broken
grep '^rows' "$dir/guest2.log"
