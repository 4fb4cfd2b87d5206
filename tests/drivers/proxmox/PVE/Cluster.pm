package PVE::Cluster;

# Stands in for the cluster file system. The storage node n3 is not a Proxmox VE host.

use v5.36;

sub get_nodelist () { return [qw(guest101 guest102 n1 n2)] }

my %owners;    # VM ID => its host

sub set_owner ($vmid, $host) { return $owners{$vmid} = $host }

sub get_vmlist () { return { ids => { map { $_ => { node => $owners{$_} } } keys %owners } } }

1;
