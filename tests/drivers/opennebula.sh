#!/bin/bash
# The OpenNebula drivers, from their package, against a real cluster.
#
#   tests/drivers/opennebula.sh BUILD_DIR [PATTERN]     only the parts whose names match
# shellcheck source=hosts.sh
. "$(dirname "$0")/hosts.sh"

need ruby
hosts_start --systemd
on_front_end ruby "$here/opennebula/drivers_test.rb" --verbose --name "/${2:-.}/"
no_rule_broken
