#!/bin/sh
# In a guest: records what the drivers ask of libvirt, without the --connect option.
shift 2
echo "$*" >>/tmp/virsh.log
