#!/bin/bash
# The Cinder driver, from its package, under real Cinder, Glance and os-brick against a real cluster.
#
#   tests/drivers/openstack.sh BUILD_DIR [PATTERN]     only the parts whose names contain it
#
# SKERRY_LOGS=DIR keeps the logs.
# shellcheck source=hosts.sh
. "$(dirname "$0")/hosts.sh"

need dpkg-deb mke2fs qemu-img
/usr/bin/python3 -c 'import cinder, glance' 2>/dev/null || skip "no python3-cinder or python3-glance"
fetched=${SKERRY_OPENSTACK_DIR:-/var/tmp/skerry-openstack-$(id -u)}
"$here/openstack/fetch.sh" "$fetched" || skip "Debian 13's os-brick cannot be fetched"
"$here/../process/guest.sh" --prepare
unpack_drivers "$here/../.."
logs=${SKERRY_LOGS:-}

cluster_net 3
for k in 1 2 3; do
    printf '[http]\nlisten = %s:7480\ntls = on\napi = on\n' "$(addr $k)" >"$dir/n$k.conf"
done
cluster_start --replicas 3
for k in 1 2 3; do disk $k; done
until_true 60 is_whole 1 || fail "the cluster did not become healthy"
cli 1 config set nvme.port 4420 >/dev/null
cli 1 pool create other --replicas 3 >/dev/null
cli 1 -o json user create cinder --role operator --prefix cinder/ | jq -r .token >"$dir/token"
"$skerry" ca show --dir "$dir/n1" >"$dir/ca.pem"

mkdir "$dir/files"
cp "$here/openstack/compute_agent.py" "$dir"/root/usr/share/skerry-cinder/*.rules "$dir/files"
echo "devices { $(grep 'global_filter =' "$here/../../docs/how-to/use-openstack.md") }" >"$dir/files/lvmlocal.conf"
for k in 101 102; do
    spawn x "$here/../process/guest.sh" --seconds 3000 --udev --files "$dir/files" --tap bridge0 "10.77.0.$k" \
        --qemu "-drive file=$fetched/python.img,format=raw,if=virtio,readonly=on" \
        "$here/openstack/boot.sh" >"$dir/guest$k.log" 2>&1
done

export TEST_DIR=$dir TEST_FETCHED=$fetched PYTHONPATH=$dir/root/usr/lib/python3/dist-packages no_proxy='*'
for service in cinder glance; do
    spawn c /usr/bin/python3 "$here/openstack/run_$service.py" >"$dir/$service.log" 2>&1
done
on_front_end python3 "$here/openstack/driver_test.py" --verbose -k "${2:-test}"
! grep -qF "$(cat "$dir/token")" "$dir/cinder.log" || fail "the token is in Cinder's log"
no_rule_broken
