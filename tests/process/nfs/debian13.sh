#!/bin/bash
# Debian 13's NFS client: both versions, a floating address beside its node's own, and locks that their holder cannot release.
# Needs root.
#
#   tests/process/nfs/debian13.sh BUILD_DIR
here=$(dirname "$0")
. "$here/../lib.sh"
. "$here/../../chaos/cluster.sh"
. "$here/gateways.sh"
. "$here/guests.sh"
export SKERRY_GUEST_DEBIAN=13
"$here/../guest.sh" --prepare

locks() { cli 3 -o json volume locks "$1" | jq -r "[.locks[].$2] | join(\" \")"; }
holders_are() { [ "$(locks "$1" host)" = "$2" ]; }
expect_holders() { # VOLUME HOSTS WHEN
    until_true 20 holders_are "$1" "$2" || { echo "$3, the holders are '$(locks "$1" host)'"; failures=$((failures + 1)); }
}

gateways_start
cli 1 volume create other >/dev/null
cli 1 export add other 10.77.0.101 --squash none >/dev/null
guests_start 1

on 1 'rpcinfo -t 10.77.0.201 status 1'
on 1 'rpcinfo -u 10.77.0.201 nlockmgr 4'
on 1 'rpcinfo -p 10.77.0.201 | grep -E "100003 +4 +tcp"'
on 1 'attach 10.77.0.1:/other /own && attach 10.77.0.201:/home /v4 && attach 10.77.0.3:/home /v3 -o vers=3'
on 1 'grep " /v4 .*vers=4\.2.*,addr=10.77.0.201" /proc/mounts'
for pair in "3 4" "4 3"; do
    read -r a b <<<"$pair"
    on 1 "mkdir /v$a/new && cp /bin/bash /v$a/new && ln -s bash /v$a/new/link && mv /v$a/new /v$a/by$a"
    on 1 "cmp /bin/bash /v$b/by$a/link && hold /v$a/by$a/bash && is_locked /v$b/by$a/bash"
    on 1 "release && eventually flock -n /v$b/by$a/bash true && rm /v$b/by$a/link"
done

# The unlock is refused, so only CLOSE can release the lock.
on 1 'hold /own/file'
expect_holders other guest101 "with a lock"
cli 1 export remove other 10.77.0.101 >/dev/null
on 1 'eventually eval "! stat -f /own" && release'
expect_holders other "" "after the file was closed"
[ "$failures" = 0 ] || { cat "$dir/guest1.log"; fail "$failures steps"; }

on 1 'hold /v4/kept'
fail_over 1 on 1 'ip neigh flush all && exec 7>>/v4/later && flock -n 7 && is_locked /v3/kept'
expect_holders home "guest101 guest101" "after a failover"
read -r _ later < <(locks home id)
cli 3 volume locks home --break-lock "$later" --yes
on 1 'flock -n /v3/later true && is_locked /v3/kept && echo data >&8 && sync /v4/kept'
cli 3 volume locks home --break guest101 --yes
expect_holders home "" "after breaking all"
on 1 'exec 6>>/v4/last && flock -n 6'
expect_holders home guest101 "at a gateway that has adopted the session"

[ "$failures" = 0 ] || { cat "$dir/guest1.log"; fail "$failures steps"; }
cli 1 volume check home
no_rule_broken
