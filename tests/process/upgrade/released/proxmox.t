#!/usr/bin/perl -T
# One step of a release's Proxmox VE plugin during an upgrade: proxmox.t STEP. It imports a disk, which the next step uses.
use v5.36;
use Test::More;

BEGIN {
    ($_) = /(.*)/s for values %ENV;    # untaint
}
use PVE::Storage;

my ($STEP)  = shift =~ /(\d+)/;
my $BYTES   = 1 << 18;
my $STORAGE = { type => 'skerry', shared => 1, content => { images => 1 }, 'skerry-prefix' => 'load-pve' };
my @PLAIN   = ('raw+size', undef, undef, 0);

sub pve ($function, @args) { return scalar PVE::Storage->can($function)->({ ids => { sk => $STORAGE } }, @args) }

sub stream ($mode) {
    open my $fh, $mode, "$ENV{TEST_DIR}/stream" or die "stream: $!\n";
    return $fh;
}

sub pattern ($step) { return pack('Q<', $BYTES) . chr($step) x $BYTES }

sub holds ($volid, $step) {
    pve(volume_export => stream('>'), $volid, @PLAIN);
    local $/ = undef;
    return ok readline(stream('<')) eq pattern($step), "$volid holds the data of step $step";
}

if ($STEP > 1) {
    my $vmid  = 99 + $STEP;
    my $volid = "sk:vm-$vmid-disk-0";
    holds $volid, $STEP - 1;
    pve(volume_snapshot => $volid, 'one');
    pve(volume_snapshot_rollback => $volid, 'one');
    pve(volume_snapshot_delete => $volid, 'one');
    my $template = pve(vdisk_create_base => $volid);
    my $clone    = pve(vdisk_clone => $template, 900);
    holds $clone, $STEP - 1;
    is pve(volume_size_info => $clone), $BYTES;
    pve(vdisk_free => $_) for $clone, $template, pve(vdisk_alloc => 'sk', 901, 'raw', undef, 1024);
}

my $name = 'sk:vm-' . (100 + $STEP) . '-disk-0';
print { stream('>') } pattern($STEP);
is pve(volume_import => stream('<'), $name, @PLAIN), $name;
is_deeply [map { $_->{volid} } pve(vdisk_list => 'sk')->{sk}->@*], [$name];
cmp_ok +(PVE::Storage::Custom::SkerryPlugin->status('sk', $STORAGE))[1], '>', 0, 'it has free space';
done_testing;
