#!/bin/bash
# The Proxmox VE plugin, from its package, against a real cluster.
#
#   tests/drivers/proxmox.sh BUILD_DIR [PATTERN]     only the parts whose names match
# shellcheck source=hosts.sh
. "$(dirname "$0")/hosts.sh"

hosts_start
# Proxmox VE's daemons run in taint mode.
on_front_end perl -T -I "$here/proxmox" -I "$dir/root/usr/share/perl5" "$here/proxmox/plugin.t" "${2:-.}"
no_rule_broken
