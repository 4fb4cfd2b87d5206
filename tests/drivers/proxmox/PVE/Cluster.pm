package PVE::Cluster;

# Stands in for the cluster file system. The storage node n3 is not a Proxmox VE host.
# TEST_CLUSTER names another Proxmox VE cluster, which has its own files and guests, but the same hosts.

use v5.36;
use Fcntl qw(LOCK_EX);
use PVE::Tools;

sub get_nodelist () { return [qw(guest101 guest102 n1 n2)] }

my %guests;    # cluster => VM ID => its host and configuration

my sub guests () { return $guests{ $ENV{TEST_CLUSTER} // q{} } //= {} }

sub set_guest ($vmid, $host, $config = q{}) {
    return guests()->{$vmid} = { node => $host, type => 'qemu', config => $config };
}

sub get_vmlist () { return { ids => guests() } }

sub get_config ($path) {
    my ($host, $vmid) = $path =~ m{\Anodes/(\w+)/qemu-server/(\d+)[.]conf\z} or return;
    return guests()->{$vmid}{node} eq $host ? guests()->{$vmid}{config} : undef;
}

# Like the real one, it leaves an error in $@.
sub cfs_lock_domain ($name, $timeout, $code) {
    open my $lock, '>', PVE::Tools::test_path("/etc/pve/$name.lock") or die "$name: $!\n";
    flock $lock, LOCK_EX or die "$name: $!\n";
    my $result = eval { $code->() };
    close $lock;
    return $result;
}

1;
