#!/bin/bash
# The Proxmox VE and OpenNebula drivers on client hosts, over HTTPS: those of their tests that need no device.
#
#   tests/drivers/client_host.sh BUILD_DIR
# shellcheck source=hosts.sh
. "$(dirname "$0")/hosts.sh"

need ruby
storage_start
join_client_host "$dir/pve" pve --pool default --prefix sk/
join_client_host "$dir/front" front

on_front_end TEST_CLIENT_HOST="$dir/pve" \
    perl -T -I "$here/proxmox" -I "$dir/root/usr/share/perl5" "$here/proxmox/plugin.t" \
    'the package|bad input|fleecing|never mapped|two clusters|status answers'
until_true 60 is_whole 1 || fail "the cluster did not recover"
on_front_end TEST_CLIENT_HOST="$dir/front" ruby "$here/opennebula/drivers_test.rb" --verbose \
    --name '/images_are_imported|cloned_many_times|empty_images|another_installation|bad_input/'
no_rule_broken
