#!/usr/bin/perl -T
# The calls that qemu-server and pve-container make for each operation, with the data compared on the hosts' devices.
use v5.36;
use JSON  qw(decode_json);
use POSIX qw(_exit);
use Test::More;
use Time::HiRes qw(time);

BEGIN {
    ($_) = /(.*)/s for values %ENV;    # untaint
}
use PVE::Storage;

my $PLUGIN = 'PVE::Storage::Custom::SkerryPlugin';
my ($A, $B) = qw(guest101 guest102);
my $MIB     = 1 << 20;
my $DIR     = $ENV{TEST_DIR};
my $WANTED  = shift;
my %STORAGE = (type => 'skerry', shared => 1, content => { images => 1, rootdir => 1 });
my $CFG     = { ids => { sk => {%STORAGE}, other => { %STORAGE, 'skerry-prefix' => 'sk2' } } };

sub file ($mode, $name) {
    open my $fh, $mode, "$DIR/$name" or die "$name: $!\n";
    return $fh;
}

sub output (@command) {
    open my $pipe, '-|', @command or die "@command: $!\n";
    my ($text) = join(q{}, readline $pipe) =~ /(.*?)\n?\z/s;
    close $pipe or die "'@command' failed: $text\n";
    return $text;
}

sub on ($host, $command) { return output('ssh', '--', "root\@$host", "exec 2>&1; set -e; $command") }

sub works ($host, $command, $name) {
    my $error = eval { on($host, $command); q{} } // $@;
    return is $error, q{}, $name;
}

sub signal ($name, $pid_file) { return kill $name, readline(file('<', $pid_file)) =~ /(\d+)/ }

sub pve ($host, $function, @args) {
    local $ENV{TEST_HOST} = $host;
    return scalar PVE::Storage->can($function)->($CFG, @args);
}

sub refused ($pattern, @call) {
    my $message = q{};
    local $SIG{__WARN__} = sub ($text) { $message ||= $text };
    my $error = eval { pve(@call); 'success' } // $@;
    return like $message || $error, qr/\Askerry: .*$pattern.*\n\z/, "$call[1] is refused in one line: $pattern";
}

sub warns ($pattern, @call) {
    my $log = q{};
    local $SIG{__WARN__} = sub ($text) { $log .= $text };
    pve(@call);
    return like $log, qr/\Askerry: .*$pattern.*\n\z/, "$call[1] warns in one line: $pattern";
}

sub eventually ($name, $condition) {
    my ($deadline, $holds) = (time + 60);
    sleep 1 while !($holds = $condition->()) && time < $deadline;
    return ok $holds, $name;
}

# Runs a task that is killed after so many changes. Returns false if it finishes first.
sub killed_after ($steps, $task) {
    say { file('>', 'steps') } $steps;
    my $pid = fork // die "fork: $!\n";
    if (!$pid) {
        local $ENV{TEST_DRIVER_PID} = $$;
        eval { $task->(); _exit(0) } or diag $@;
        _exit(1);
    }
    waitpid $pid, 0;
    die "a repeated task failed\n" if $? >> 8;
    return $? != 0;
}

# Kills the call after its first change, its repetition after the second, and so on until one finishes.
sub stubbornly (@call) {
    my $steps = 1;
    $steps++ while killed_after($steps, sub { pve(@call) });
    return cmp_ok $steps, '>', 1, "$call[1] succeeds after interruptions";
}

sub volumes ($vmid, $storeid = 'sk') {
    return join q{ }, sort map { $_->{volid} } pve($A, vdisk_list => $storeid, $vmid)->{$storeid}->@*;
}

sub image ($volid) { return $volid =~ s{:(?:.*base-[^/]*/)?}{/}r }

sub attached ($volid) {
    my $info = decode_json(output(qw(skerry image attachments -o json), image($volid)));
    return join q{ }, sort map { $_->{host} } $info->{attachments}->@*;
}

sub activate ($host, $volid, $snap = undef) {
    my $path = pve($host, path => $volid, $snap);
    pve($host, activate_volumes => [$volid], $snap);
    return $path;
}

sub new_disk ($vmid, $name = undef, $kib = 8192) {
    my $volid = pve($A, vdisk_alloc => 'sk', $vmid, 'raw', $name, $kib);
    return ($volid, activate($A, $volid));
}

sub holds ($host, $pattern, $volid, $snap = undef) {
    my $path = activate($host, $volid, $snap);
    return works $host, "vm check $path $pattern", "$path holds pattern $pattern on $host";
}

# Anything that a successful call prints would end up in the task log.
sub part ($name, $code) {
    return if $name !~ /$WANTED/;
    return subtest $name => sub {
        open STDOUT, '>',  "$DIR/task" or die "task: $!\n";
        open STDERR, '>&', \*STDOUT    or die "task: $!\n";
        eval { $code->(); 1 } or fail $@;
        is output('cat', "$DIR/task"), q{}, 'the task log stays empty';
    };
}

part 'the package adds one module, which follows the API version' => sub {
    my @files = output('dpkg-deb', '-c', glob("$DIR/packages/skerry-pve_*") =~ /(.*)/) =~ m{ \./(\S*[^/\s])$}mg;
    is_deeply [grep { !m{/doc/} } @files], ['usr/share/perl5/PVE/Storage/Custom/SkerryPlugin.pm'];
    is $PLUGIN->api, PVE::Storage::APIVER();
    like eval { $PLUGIN->on_add_hook('sk', { pool => 'absent' }) } // $@, qr/absent/, 'the pool must exist';
};

part 'disks of every kind have their exact size' => sub {
    refused 'vm-100-cloudinit', $A, activate_volumes => ['sk:vm-100-cloudinit'];
    my %kib = ('efi' => 528, 'cloudinit' => 4096, 'state-with_RAM' => 10_001);
    for my $kind (sort keys %kib) {
        my ($volid, $path) = new_disk(100, "vm-100-$kind", $kib{$kind});
        is pve($A, volume_size_info => $volid), $kib{$kind} * 1024, $kind;
        is on($A, "vm write $path 1; vm check $path 1; blockdev --getsize64 $path"), $kib{$kind} * 1024;
    }
    my $efi = pve($A, path => 'sk:vm-100-efi');
    on $A, "qemu-img convert -n -f raw -O raw /x/pattern2 $efi";
    holds $B, 2, 'sk:vm-100-efi';
    is pve($A, qemu_blockdev_options => 'sk:vm-100-efi', undef, {})->{filename}, $efi if $PLUGIN->api >= 12;

    ok killed_after(1, sub { pve($A, vdisk_alloc => 'sk', 100, 'raw', undef, 4096) });
    my $tpm = pve($A, vdisk_alloc => 'sk', 100, 'raw', undef, 4096);
    is $tpm, 'sk:vm-100-disk-1', 'an interrupted allocation is not reused';
    works $A, 'test -b ' . pve($A, map_volume => $tpm), 'TPM state is a device';
    is volumes(100, 'other'), q{}, 'another storage sees none of them';

    stubbornly $A, vdisk_free => 'sk:vm-100-efi';
    pve($A, vdisk_free => $_) for split q{ }, volumes(100);
    is volumes(100), q{};
    pve($A, vdisk_alloc => 'sk', 100, 'raw', 'vm-100-efi', 528);
    works $B, 'cmp -n 540672 /dev/zero ' . activate($B, 'sk:vm-100-efi'), 'a reused name is a new disk';
    refused 'already', $A, vdisk_alloc => 'sk', 100, 'raw', 'vm-100-efi', 528;
    pve($B, vdisk_free => 'sk:vm-100-efi');
};

part 'bad input is refused' => sub {
    refused 'invalid volume name', $A, vdisk_alloc => 'sk', 101, 'raw', $_, 4
        for "vm-101-\$(touch $DIR/ran)", "vm-101-a\nb", 'vm-101-a@b', 'vm-102-disk-0';
    refused 'invalid snapshot name', $A, volume_snapshot => 'sk:vm-101-disk-0', "a;touch $DIR/ran";
    refused 'use raw',               $A, vdisk_alloc     => 'sk', 101, 'qcow2', undef, 4;
    refused 'not a template',        $A, vdisk_clone     => 'sk:vm-101-disk-0', 102;
    like eval { $PLUGIN->status('sk', { pool => "\$(touch $DIR/ran)" }) } // $@, qr/\Askerry: /;
    ok !-e "$DIR/ran", 'no name ran as a command';
};

part 'snapshots, online resize and rollback' => sub {
    my ($volid, $path) = new_disk(110);
    on $A, "vm write $path 1";
    ok killed_after(1, sub { pve($A, volume_snapshot => $volid, 'first') });
    refused 'first', $A, volume_snapshot => $volid, 'first';
    stubbornly $A, volume_snapshot_delete => $volid, 'first';
    pve($A, volume_snapshot => $volid, 'first');

    on $A, "vm write $path 2; vm start $path 256";
    stubbornly $A, volume_resize => $volid, 20 * $MIB + 1024, 1;
    is on($A, "blockdev --getsize64 $path"), 20 * $MIB + 1024;
    on $A, "vm write $path 3 19";
    pve($A, volume_snapshot => $volid, 'second');
    refused 'open',         $A, vdisk_free               => $volid;
    refused "on host $A",   $B, vdisk_free               => $volid;
    refused "on host $A",   $B, volume_snapshot_rollback => $volid, 'first';
    refused "on host $A",   $B, volume_rollback_is_possible => $volid, 'first';
    refused 'absent',       $A, volume_rollback_is_possible => $volid, 'absent';
    ok pve($A, volume_rollback_is_possible => $volid, 'first'), 'the guest is stopped only after this check';
    works $A, 'vm progress; vm stop', 'the guest noticed nothing';
    cmp_ok abs(pve($A, volume_snapshot_info => $volid)->{second}{timestamp} - time), '<', 600;

    stubbornly $A, volume_snapshot_rollback => $volid, 'first';
    holds $A, 1, $volid;
    is on($A, "blockdev --getsize64 $path"), 8 * $MIB;
    pve($A, volume_snapshot_rollback => $volid, 'second');
    holds $B, 2, $volid;
    works $B, "vm check $path 3 19", 'a later snapshot survives a rollback';

    my $clone = pve($B, vdisk_clone => $volid, 111, 'first');
    pve($B, vdisk_free => $volid);
    holds $B, 1, $clone;
    pve($B, vdisk_free => $clone);
};

part 'a container is backed up from a snapshot, and grows while mounted' => sub {
    my ($volid, $path) = new_disk(120);
    on $A, "mkfs.ext4 -q $path; mount $path /mnt; cp /x/pattern1 /mnt/file; fsfreeze -f /mnt";
    pve($A, volume_snapshot => $volid, 'vzdump');
    on $A, 'fsfreeze -u /mnt; cp /x/pattern2 /mnt/file';
    my $snapshot = pve($A, map_volume => $volid, 'vzdump');
    works $A, "mount -m -o ro,noload $snapshot /old; cmp /old/file /x/pattern1; umount /old", 'backup';
    pve($A, volume_snapshot_delete => $volid, 'vzdump');
    pve($A, volume_resize => $volid, 16 * $MIB, 0);
    refused 'mounted at /mnt.*umount', $A, unmap_volume => $volid;
    my $server = on $A, "cat /sys/block/\$(basename \$(realpath $path))/pid";
    on $A, "mkdir /mnt/dirty; kill -STOP $server; { skerry unmap $path || echo \$? >/tmp/refused; } >/dev/null 2>&1 &";
    eventually 'that refusal needs no I/O', sub { on($A, 'cat /tmp/refused || :') eq '6' };
    on $A, "kill -CONT $server";
    like on($A, "resize2fs $path; umount /mnt; test ! -L $snapshot"), qr/now 16384 \(1k\) blocks/;

    pve($A, deactivate_volumes => [$volid]);
    activate($B, $volid);
    works $B, "mount $path /mnt; cmp /mnt/file /x/pattern2; umount /mnt", 'it restarts on the other host';
    pve($B, vdisk_free => $volid);
};

part 'templates, linked clones and renaming' => sub {
    my ($volid, $path) = new_disk(130);
    on $A, "vm write $path 1";
    ok pve($A, volume_has_feature => 'template', $volid) && !pve($A, volume_has_feature => 'clone', $volid);
    stubbornly $A, vdisk_create_base => $volid;
    my $base = pve($A, vdisk_create_base => $volid);
    is volumes(130), 'sk:base-130-disk-0';
    refused 'read-only', $A, volume_resize => $base, 16 * $MIB, 0;

    ok killed_after(1, sub { pve($B, vdisk_clone => $base, 131) });
    my $clone = pve($B, vdisk_clone => $base, 131);
    is volumes(131), "$base/vm-131-disk-0 $clone";
    holds $B, 1, $clone;
    on $B, 'vm write ' . pve($B, path => $clone) . ' 2';
    holds $A, 1, $base;

    ok killed_after(1, sub { pve($B, rename_volume => $clone, 132) });
    my $renamed = pve($B, rename_volume => $clone, 132);
    is $renamed,     "$base/vm-132-disk-0";
    is volumes(132), $renamed;
    holds $A, 2, $renamed;
    pve($A, vdisk_free => $_) for $renamed, "$base/vm-131-disk-0", $base;
    unlike on($A, 'skerry maps'), qr/-13\d-/, 'nothing stays mapped';
};

part "a linked clone keeps its template's rules, and migrates despite --writers one" => sub {
    my $base = pve($A, vdisk_create_base => pve($A, vdisk_alloc => 'sk', 138, 'raw', undef, 1024));
    output(qw(skerry image set --writers one), image($base));
    output(qw(skerry image allow), image($base), '10.77.0.101');
    my $clone = pve($A, vdisk_clone => $base, 139);
    my $path  = activate($A, $clone);
    on $A, "vm start $path 0";

    my ($command) = (eval { activate($B, $clone) } // $@) =~ /(skerry image allow .*)/;
    is $command, 'skerry image allow ' . image($clone) . ' 10.77.0.102', 'a host without a rule is refused';
    output(split q{ }, $command // 'false');
    activate($B, $clone);
    on $B, "vm start $path " . on($A, 'vm progress; vm stop');
    works $B, "count=\$(vm stop); vm verify $path \$count", 'no block is lost';
    pve($B, vdisk_free => $_) for $clone, $base;
};

part 'deleted templates and snapshots are unmapped on other hosts' => sub {
    my ($deleted, $kept) =
        map { pve($A, vdisk_create_base => pve($A, vdisk_alloc => 'sk', $_, 'raw', undef, 1024)) } 135, 136;
    activate($B, $_) for $deleted, $kept;
    pve($A, vdisk_free => $deleted);
    my $cloned = pve($A, vdisk_alloc => 'sk', 137, 'raw', undef, 1024);
    pve($A, volume_snapshot => $cloned, 'source');
    activate($B, $cloned, 'source');
    pve($A, volume_snapshot_delete => $cloned, 'source');
    my $mapped = sub { join q{ }, sort +on($B, 'skerry maps') =~ /-(13[5-7])-/g };
    is $mapped->(), '135 136 137';

    local $ENV{TEST_HOST} = $B;
    ok $PLUGIN->activate_storage('sk', $CFG->{ids}{sk});
    is $mapped->(), '136';
    pve($B, vdisk_free => $_) for $kept, $cloned;
};

part 'export and import' => sub {
    my ($volid, $path) = new_disk(140, undef, 3001);
    my @plain  = ('raw+size', undef, undef, 0);
    my $import = sub ($name, $rename) { ($B, volume_import => file('<', 'stream'), "sk:$name", @plain, $rename) };
    on $A, "vm write $path 1";
    pve($A, volume_snapshot => $volid, '__migration__');
    on $A, "vm write $path 2";
    pve($A, volume_export => file('>', 'stream'), $volid, 'raw+size', '__migration__', undef, 0);
    is -s "$DIR/stream", 8 + 3001 * 1024;

    for my $steps (1 .. 3) {
        ok killed_after($steps, sub { pve($import->('base-141-disk-0', 0)) });
        is volumes(141), q{}, 'an interrupted import is not listed';
    }
    holds $B, 1, pve($import->('base-141-disk-0', 0));

    pve($A, volume_export => file('>', 'stream'), $volid, @plain);
    refused 'already exists', $import->('vm-140-disk-0', 0);
    my $copy = pve($import->('vm-140-disk-0', 1));
    is pve($B, volume_size_info => $copy), 3001 * 1024;
    holds $B, 2, $copy;

    truncate "$DIR/stream", $MIB;
    refused 'of 3073024 bytes', $import->('vm-142-disk-0', 0);
    pve($A, vdisk_free => $volid);
    pve($B, vdisk_free => $_) for $copy, 'sk:base-141-disk-0';
    unlike output(qw(skerry image list --no-usage)), qr/-14\d-/, 'nothing is left';
};

part 'a guest restarts elsewhere after its host has stopped responding' => sub {
    my ($volid, $path) = new_disk(150, undef, 2048);
    my $checksum = "dd if=$path bs=1M iflag=direct status=none | cksum";
    on $A, "vm start $path 0";
    signal STOP => "$A.pid";
    my $before = eval {
        activate($B, $volid);
        on $B, "vm verify $path 3; vm write $path 1";
        output(qw(skerry image detach), image($volid), $A);
        on $B, $checksum;
    } or fail $@;
    signal CONT => "$A.pid";
    works $A, '! vm progress', 'the detached host cannot write when it wakes up';
    is on($B, $checksum), $before;
    pve($B, deactivate_volumes => [$volid]);
    holds $A, 1, $volid;
    pve($A, vdisk_free => $volid);
};

sub take_from_other_hosts () {
    my ($idle, $restarted, $silent) = map { (new_disk(170))[0] } 1 .. 3;
    for my $volid ($idle, $restarted, $silent) {
        my $path = pve($A, path => $volid);
        on $A, "vm write $path 1";
        pve($A, volume_snapshot => $volid, 'before');
        on $A, "vm write $path 2";
    }
    my $base = pve($B, vdisk_create_base => $idle);
    holds $B, 2, $base;

    on $A, 'skerry unmap ' . image($restarted) . '; vm start ' . pve($A, path => $silent) . ' 0';
    pve($B, volume_rollback_is_possible => $restarted, 'before');
    signal STOP => "$A.pid";
    eval { warns "$A does not answer", $B, volume_rollback_is_possible => $silent, 'before' } or fail $@;
    signal CONT => "$A.pid";
    is attached($_), q{}, 'the host is fenced before any disk changes' for $restarted, $silent;
    pve($B, volume_snapshot_rollback => $_, 'before') for $restarted, $silent;
    works $A, '! vm progress', 'the silent host cannot write when it wakes up';
    holds $B, 1, $_ for $restarted, $silent;
    pve($B, vdisk_free => $_) for $base, $restarted;

    local $ENV{TEST_UNRESOLVED} = $B;
    warns "$B does not answer", $A, vdisk_free => $silent;
    return;
}
part 'idle, restarted and silent hosts do not block a change' => \&take_from_other_hosts;

part 'a writer outside the Proxmox VE cluster is not fenced' => sub {
    my $volid = pve($A, vdisk_alloc => 'sk', 171, 'raw', undef, 1024);
    output(qw(skerry image attach), image($volid), '10.77.0.100');
    output(qw(qemu-io -f raw -c), 'write 0 4k', 'nbd://10.77.0.1/' . image($volid));
    refused 'not a host of this', $A, vdisk_free => $volid;
    output(qw(skerry image detach --all), image($volid));
    pve($A, vdisk_free => $volid);
};

sub import_pattern ($volid, $may_rename) {
    print { file('>', 'stream') } pack('Q<', 256 << 10), readline file('<', 'files/pattern1');
    return ($A, volume_import => file('<', 'stream'), $volid, 'raw+size', undef, undef, 0, $may_rename);
}

part 'a disk that is never mapped keeps its data' => sub {
    my @plain = ('raw+size', undef, undef, 0);
    my $volid = pve(import_pattern('sk:vm-175-disk-0', 0));
    pve($A, $_ => $volid, 'first') for qw(volume_snapshot volume_snapshot_rollback volume_snapshot_delete);
    my $base  = pve($A, vdisk_create_base => $volid);
    my $clone = pve($A, vdisk_clone       => $base, 176);
    is volumes(176), $clone;
    pve($A, volume_export => file('>', 'copy'), $clone, @plain);
    is output('cmp', "$DIR/stream", "$DIR/copy"), q{};
    pve($A, vdisk_free => $_) for $clone, $base;
    is volumes(175), q{};
};

sub in_cluster ($name, $code) {
    local $ENV{TEST_CLUSTER} = $name;
    return $code->();
}

sub allocate ($vmid, $name = undef) { return pve($A, vdisk_alloc => 'sk', $vmid, 'raw', $name, 256) }

sub labels ($volid) { return decode_json(output(qw(skerry image show --no-usage -o json), image($volid)))->{labels} }

sub try_foreign_disks () {
    my $volid = pve(import_pattern('sk:vm-200-disk-0', 0));
    pve($A, volume_snapshot => $volid, 'kept');
    my $base  = pve($A, vdisk_create_base => allocate(201));
    my $clone = pve($A, vdisk_clone => $base, 202);

    in_cluster b => sub {
        PVE::Cluster::set_guest(200, $A, "scsi0: $volid,size=256K\n");    # as if it was copied
        is volumes($_), q{}, "nothing of VM $_ is listed" for 200 .. 202;
        refused 'belongs to', $A, vdisk_free => $_ for $volid, $base, $clone;
        refused 'belongs to', $A, @$_ for (
            [activate_volumes => [$volid]], [map_volume => $volid, 'kept'], [rename_volume => $volid, 203],
            [volume_resize => $volid, $MIB], [volume_snapshot => $volid, 'new'], [vdisk_create_base => $volid],
            [vdisk_clone => $base, 203], [volume_export => file('>', 'copy'), $volid, 'raw+size', undef, undef, 0],
            map { [$_ => $volid, 'kept'] } qw(volume_rollback_is_possible volume_snapshot_rollback volume_snapshot_delete)
        );
        refused 'already exists', import_pattern($volid, 0);
    };
    is_deeply [keys pve($A, volume_snapshot_info => $volid)->%*], ['kept'];
    pve($A, volume_export => file('>', 'copy'), $volid, 'raw+size', undef, undef, 0);
    is output('cmp', "$DIR/stream", "$DIR/copy"), q{};

    rename "$DIR/pve-skerry-id", "$DIR/saved-id" or fail "no ID: $!";
    is volumes(200), q{}, 'a reinstalled cluster is another one';
    rename "$DIR/saved-id", "$DIR/pve-skerry-id";
    is volumes(200), $volid, 'until it gets its ID back';
    pve($A, vdisk_free => $_) for $volid, $clone, $base;
    return;
}
part "two clusters leave each other's disks alone" => \&try_foreign_disks;

sub fill_guest () {
    my @volids = (allocate(210), allocate(210, 'vm-210-cloudinit'), pve(import_pattern('sk:vm-210-disk-0', 1)));
    my $base   = pve($A, vdisk_create_base => allocate(211));
    push @volids, pve($A, rename_volume => pve($A, vdisk_clone => $base, 212), 210);
    refused 'already exists', $A, vdisk_alloc => 'sk', 210, 'raw', 'vm-210-cloudinit', 256;
    like $volids[1], qr{[:/]vm-210-cloudinit\z}, 'Proxmox VE can recognize the cloud-init disk';
    is volumes(210), join(q{ }, sort @volids);
    is volumes(211), $base;
    is pve($A, vdisk_create_base => $base =~ s{(?:pve-\w+/)?base-}{vm-}r), $base, 'a repeated task finds its template';
    return (@volids, $base);
}

sub fill_guest_twice () {
    my @first  = fill_guest();
    my @others = in_cluster b => \&fill_guest;
    my %paths  = map { pve($A, path => $_) => 1 } @first, @others;
    is scalar keys %paths, @first + @others, 'all devices differ';
    pve($A, vdisk_free => $_) for @first;
    in_cluster b => sub {
        is volumes(210), join(q{ }, sort @others[0 .. 3]), 'the other cluster keeps its disks';
        pve($A, vdisk_free => $_) for @others;
    };
    unlike output(qw(skerry image list --no-usage)), qr/-21\d-/, 'nothing is left';
    return;
}
part 'two clusters allocate disks for the same VM ID' => \&fill_guest_twice;

sub race_for_id () {
    local $ENV{TEST_CLUSTER}     = 'c';
    local $ENV{TEST_SLOW_WRITES} = 1;
    for my $vmid (220 .. 223) {
        next if fork // die "fork: $!\n";
        _exit(eval { allocate($vmid) } ? 0 : 1);
    }
    is $?, 0 while wait > 0;
    is volumes($_), "sk:vm-$_-disk-0" for 220 .. 223;
    in_cluster b => sub { is volumes(220), q{} };
    pve($A, vdisk_free => "sk:vm-$_-disk-0") for 220 .. 223;
    return;
}
part 'two clusters get an ID each, even if their hosts race for it' => \&race_for_id;

sub old_disk ($name) {
    output(qw(skerry image create --closed --labels team=web), "sk/$name", '256K');
    return "sk:$name";
}

sub try_old_disks () {
    my ($used, $unused) = map { old_disk("vm-230-disk-$_") } 1, 10;
    PVE::Cluster::set_guest(230, $B, "scsi0: $used,size=256K\nunused0: $unused\n");
    in_cluster b => sub {
        PVE::Cluster::set_guest(230, $A, "#was $used\nscsi0: other:vm-230-disk-1\nunused0: $used\n");
        is volumes(230), "$used $unused";
        refused 'has no owner', $A, vdisk_free => $_ for $used, $unused;
        refused 'has no owner', $A, rename_volume => $used, 231;
    };
    pve($A, volume_snapshot => $used, 'first');
    like labels($used), qr/\Apve-cluster=\w+,team=web\z/, 'a disk that a guest uses is adopted';
    in_cluster b => sub { is volumes(230), $unused };

    my ($command) = (eval { pve($A, vdisk_free => $unused) } // $@) =~ /run (skerry .*)/;
    output(split q{ }, $command // 'false');
    pve($A, vdisk_free => $_) for $used, $unused;
    is volumes(230), q{}, 'the refusal names the command that adopts a disk';
    return;
}
part 'two clusters delete no disk of release 0.5 by mistake' => \&try_old_disks;

sub activate_old_disk () {
    my $volid = old_disk('vm-240-disk-0');
    output(qw(skerry image attach), image($volid), '10.77.0.100');
    output(qw(qemu-io -f raw -c), 'write 0 4k', 'nbd://10.77.0.1/' . image($volid));
    refused 'not a host of this', $A, activate_volumes => [$volid];
    output(qw(skerry image detach --all), image($volid));
    on $A, 'vm write ' . activate($A, $volid) . ' 1';
    in_cluster b => sub {
        refused 'belongs to', $B, activate_volumes => [$volid];
        my ($own, $path) = new_disk(240);
        works $A, "vm write $path 2; vm check $path 2", 'the other cluster has a device of its own';
        pve($A, vdisk_free => $own);
    };

    PVE::Cluster::set_guest(240, $B, "scsi0: $volid,size=256K\n");
    rename "$DIR/n1.sock", "$DIR/away.sock" or die "n1.sock: $!\n";
    eval { holds $B, 1, $volid } or fail "no start without the local node: $@";
    in_cluster b => sub { refused 'no node answers', $B, activate_volumes => [$volid] };
    rename "$DIR/away.sock", "$DIR/n1.sock";
    pve($A, vdisk_free => $volid);
    return;
}
part 'activation adopts a disk of release 0.5' => \&activate_old_disk;

part 'fleecing images skip the trash' => sub {
    pve($A, vdisk_free => pve($A, vdisk_alloc => 'sk', 172, 'raw', "vm-172-$_-0", 1024)) for qw(disk fleece);
    is_deeply [grep { /-172-/ } map { $_->{name} } decode_json(output(qw(skerry trash list -o json)))->@*],
        ['sk/vm-172-disk-0'];
};

sub use_disk_with_lvm () {
    my ($volid, $path) = new_disk(180, undef, 16_384);
    on $A, "vm format $path; vm write $path 1 1";
    pve($A, volume_snapshot => $volid, 'installed');
    works $B, 'vm unprobed ' . activate($B, $volid, $_), 'not probed' for undef, 'installed';
    pve($A, deactivate_volumes => [$volid]);

    my $image  = image($volid);
    my $cached = "cmp -n 256K -i 1M:0 $path /x/pattern";
    on $A, "skerry map $image --attach --shared; udevadm settle";
    works $A, 'ls /dev/disk/by-id/lvm-pv-uuid-*', 'a mapping without the option is probed';
    refused 'mdadm --stop /dev/md', $A, unmap_volume => $volid;
    on $A, "mdadm --stop --scan; vgchange -ay --devices \$(realpath $path)p1; ${cached}1";
    refused 'dmsetup remove tenant-root', $A, unmap_volume => $volid;
    on $B, "vm write $path 2 1";
    works $A, "${cached}2", 'a failed unmap drops the page cache';
    on $B, "vm write $path 3 1";
    activate($A, $volid);
    works $A, "${cached}3", 'so does the next activation';

    warns 'tenant-root.*fencing this host', $A, volume_snapshot_rollback => $volid, 'installed';
    activate($A, $volid);
    works $A, "${cached}1; dmsetup remove tenant-root; vm unprobed $path", 'the holder did not stop a rollback';
    pve($B, vdisk_free => $volid);
    return;
}
part 'hosts leave the LVM and RAID of a guest alone' => \&use_disk_with_lvm;

part 'a device for the host itself keeps its UUID link' => sub {
    my $uuid = '3f0c2a54-7d1e-4b6a-9c58-0e2f4a6b8d10';
    my ($volid, $path) = new_disk(181);
    works $A, "mkfs.ext4 -q -U $uuid $path; udevadm trigger --settle $path; test ! -e /dev/disk/by-uuid/$uuid", 'guest';
    pve($A, deactivate_volumes => [$volid]);
    on $A, 'skerry map --attach ' . image($volid);
    works $A, "udevadm settle; test $path -ef /dev/disk/by-uuid/$uuid", 'host';
    pve($A, vdisk_free => $volid);
};

sub copy_into_full_pool () {
    output(qw(skerry pool create small --pgs 4));
    local $CFG->{ids}{sk}{pool} = 'small';
    my ($volid, $path) = new_disk(190, undef, 16_384);
    my $image  = image($volid);
    my $status = sub { output('sh', '-c', 'skerry status || :') };
    on $A, "dd if=/dev/urandom of=$path bs=1M seek=8 count=2 oflag=direct";
    output(qw(skerry pool set small --quota 1M));
    eventually 'the pool is full', sub { $status->() =~ /POOL_QUOTA/ };
    sleep 3;    # until every OSD knows
    on $A, "vm copy $path";
    eventually 'status names the disk', sub { $status->() =~ /\Q$image/ };
    sleep 3;
    refused 'waiting for space', $_, vdisk_free => $volid for $A, $B;

    works $A, 'dmesg -C; sleep 35; ! dmesg | grep -i -e error -e timed', 'the wait outlasts the kernel timeout';
    on $A, "kill \$(cat /sys/block/\$(basename \$(realpath $path))/pid)";
    eventually 'a stop is an error', sub { on($A, 'cat /run/skerry-map/*.log') =~ /error: .*waiting for space/ };
    refused 'waiting for space', $A, vdisk_free => $volid;
    ok killed_after(0, sub {
        local $SIG{TERM}     = sub (@) { die "received interrupt\n" };
        local $SIG{__WARN__} = sub (@) { kill TERM => $$ };
        pve($A, deactivate_volumes => [$volid]);
    }), 'a cancelled task ends before it can delete the source';
    works $A, 'test ! -e /tmp/copied', 'the copy has not finished';

    my $log;
    local $SIG{__WARN__} = sub ($text) { $log .= $text; output(qw(skerry pool set small --quota none)) };
    pve($A, deactivate_volumes => [$volid]);
    like $log, qr/\Askerry: .*waiting for space.*\n\z/, 'deactivation restarts the mapping, and waits';
    works $A, 'vm copied ' . activate($A, $volid), 'nothing is lost';
    pve($A, vdisk_free => $volid);
    return;
}
part 'a copy into a full pool waits for space' => \&copy_into_full_pool;

# The calls of a move, up to the change of the guest's configuration. Returns the worker's status and log.
sub move_disk ($vmid, $disturb) {
    my $pid = fork // die "fork: $!\n";
    if (!$pid) {
        local $ENV{TEST_IS_WORKER} = 1;
        open STDERR, '>', "$DIR/move" or die "move: $!\n";
        my ($volid, $path) = new_disk($vmid);
        on $A, "exec 4<$path; sleep 60 </dev/null >/dev/null 2>&1 & echo \$! >/tmp/holder";    # keeps the pages dirty
        on $A, "dd if=/x/pattern1 of=$path bs=4K conv=nocreat,notrunc";
        $disturb->(image($volid));
        eval { pve($A, volume_size_info => $volid, 10) } or note 'Proxmox VE ignores this error';
        _exit(0);
    }
    waitpid $pid, 0;
    my $status = $? >> 8;
    on $A, 'kill $(cat /tmp/holder) || :';
    return "$status " . output('cat', "$DIR/move");
}

part 'a move whose writes were lost ends before it deletes the source' => sub {
    is move_disk(192, sub ($image) { }), '0 ';
    holds $B, 1, 'sk:vm-192-disk-0';
    like move_disk(193, sub ($image) { output(qw(skerry image detach --all), $image) }), qr/\A1 TASK ERROR: .*incomplete/;
    pve($A, vdisk_free => "sk:vm-$_-disk-0") for 192, 193;
};

part 'an active disk has a size while the local node is down' => sub {
    my ($volid) = new_disk(191);
    rename "$DIR/n1.sock", "$DIR/away.sock" or die "n1.sock: $!\n";
    my $size = eval { pve($A, volume_size_info => $volid, 5) } // $@;
    refused 'no node answers', $B, volume_size_info => $volid;
    rename "$DIR/away.sock", "$DIR/n1.sock";
    is $size, 8 * $MIB;
    pve($A, vdisk_free => $volid);
    refused 'no image', $A, volume_size_info => $volid;
};

sub timed_status ($name) {
    my $start  = time;
    my @status = eval { $PLUGIN->status('sk', $CFG->{ids}{sk}) };
    my $took   = time - $start;
    cmp_ok $took, '<', 2, sprintf 'status takes %.2f s with %s', $took, $name;
    return @status;
}

sub check_status_while_frozen ($node) {
    signal STOP => "$node/pid";
    my ($total, $free, $used, $active) = timed_status("$node frozen");

    # A client host has no node of its own, and only misses the polls that were passed to the frozen leader.
    my $loses_leader = $node eq 'n1' && $ENV{TEST_CLIENT_HOST};
    for my $poll (2 .. 4) {
        last if $active || !$loses_leader;
        ($total, $free, $used, $active) = timed_status("$node frozen, poll $poll");
    }
    signal CONT => "$node/pid";
    ok $node eq 'n1' && !$loses_leader ? !$active : $active && $free > 0 && $total == $free + $used;
    return;
}

part 'status answers within 2 s' => sub {
    check_status_while_frozen($_) for qw(n2 n1);
};

part 'a migration that fails after its target has written' => sub {
    my ($volid, $path) = new_disk(161);
    PVE::Cluster::set_guest(161, $A);
    on $A, "vm write $path 1";
    activate($B, $volid);
    on $B, "vm write $path 2";
    pve($B, deactivate_volumes => [$volid]);
    works $A, "vm write $path 1", 'the source writes again';
    pve($A, vdisk_free => $volid);
};

part 'live migration under writes, there and back, with a node killed' => sub {
    my ($volid, $path) = new_disk(160);
    on $A, "vm start $path 0";
    activate($B, $volid);
    stubbornly $B, deactivate_volumes => [$volid];
    works $A, 'vm progress', 'a cancelled migration does not disturb the source';
    stubbornly $B, activate_volumes => [$volid];
    is attached($volid), "$A $B";

    signal KILL => 'n3/pid';
    ok((timed_status('a node killed'))[3]);
    on $B, "vm start $path " . on($A, 'vm progress; vm stop');
    pve($A, deactivate_volumes => [$volid]);
    is attached($volid), $B;

    activate($A, $volid);
    on $A, "vm start $path " . on($B, 'vm progress; vm stop');
    activate($B, $volid);    # was never deactivated there
    on $B, "vm start $path " . on($A, 'vm stop');
    my $count = on $B, 'vm stop';
    works $_, "vm verify $path $count", "$_ reads all $count acknowledged blocks" for $A, $B;
    pve($B, vdisk_free => $volid);
};

done_testing;
