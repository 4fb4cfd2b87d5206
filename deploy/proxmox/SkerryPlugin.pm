package PVE::Storage::Custom::SkerryPlugin;

# Proxmox VE storage on Skerry. The volume vm-100-disk-0 is the image PREFIX/vm-100-disk-0, which
# guests reach through a mapped device. A template is that image's snapshot __base__.
#
# All state is in the cluster. Each method makes its change visible with a single command, so an
# interrupted task leaves a volume either complete or absent.

use v5.36;

use JSON       qw(decode_json);
use List::Util qw(any first min);
use POSIX      qw(_exit);
use Time::Piece;

use PVE::Cluster;
use PVE::RESTEnvironment;
use PVE::SSHInfo;
use PVE::Tools qw(run_command);

use parent 'PVE::Storage::Plugin';

my $NEWEST_API     = 15;
my $BASE_SNAPSHOT  = '__base__';
my $EXIT_NOT_FOUND = 3;
my $EXIT_TIMEOUT   = 124;    # of timeout(1)
my $EXIT_NO_SSH    = 255;
my $REMOTE_TIMEOUT = 40;     # seconds; a storage's lock expires after 60
my $STATUS_TIMEOUT = 1.7;    # seconds; pvestatd polls all storages in sequence
my $ADMIT_TIMEOUT  = 5;      # seconds
my $WORD           = qr/[A-Za-z0-9._-]+/;
my $BASE_NAME      = qr/base-([0-9]+)-$WORD/;
my $DISK_NAME      = qr/(vm|base)-([0-9]+)-$WORD/;
my @SSH_OPTIONS    = qw(-o ConnectTimeout=5 -o ServerAliveInterval=5);

push @PVE::Storage::Plugin::SHARED_STORAGE, 'skerry';

# ---- The skerry command ----

my sub fail (@parts) {
    my $line = join '; ', grep { length } @parts;
    $line =~ s/\s+/ /g;
    die "skerry: $line\n";
}

# Returns nothing if the host has no address, as when it has been down since this one started.
my sub over_ssh ($host, @command) {
    my $info = eval { PVE::SSHInfo::get_ssh_info($host) } or return;
    my $ssh  = PVE::SSHInfo::ssh_info_to_command($info, @SSH_OPTIONS);
    return map { /(.*)/s } @$ssh, PVE::Tools::cmd2string(\@command);    # untaint
}

# Runs skerry, and returns its JSON. Nothing but a failure reaches the task log. Options:
#   input, output   file handles
#   timeout         in seconds
#   missing_ok      return nothing if the subject does not exist
#   tolerate        return nothing if the error has this code
#   host            run it there, and return nothing if that host is unreachable
my sub skerry ($args, %options) {
    my ($stdout, @stderr) = (q{});
    my @command = ('skerry', @$args);
    my %io      = (noerr => 1, errfunc => sub ($line) { push @stderr, $line });

    $io{input} = '<&' . fileno $options{input} if $options{input};
    if ($options{output}) {
        $io{output} = '>&' . fileno $options{output};
    } else {
        push @command, '-o', 'json';
        $io{outfunc} = sub ($line) { $stdout .= $line };
    }
    @command = over_ssh($options{host}, @command) if $options{host};
    return if !@command;
    unshift @command, 'timeout', '--foreground', $options{timeout} if $options{timeout};

    my $status = run_command(\@command, %io);
    return length $stdout ? decode_json($stdout) : {} if $status == 0;
    return if $status == $EXIT_NOT_FOUND && $options{missing_ok};
    return if $status == $EXIT_NO_SSH    && $options{host};

    my @where = $options{host} ? "on host $options{host}" : ();
    if (my $error = eval { decode_json($stdout)->{error} }) {
        return if $error->{code} eq ($options{tolerate} // q{});
        fail(@where, $error->@{qw(message why action)});
    }
    push @stderr, "no answer within $options{timeout} s" if $status == $EXIT_TIMEOUT;
    return fail(@where, "'@$args' failed", @stderr, 'check skerry status on the host');
}

# ---- Names ----

my sub pool ($scfg) { return $scfg->{pool} // 'default' }

my sub prefix ($scfg, $storeid) { return ($scfg->{'skerry-prefix'} // $storeid) . q{/} }

sub parse_volname ($class, $volname) {
    my ($base, $base_vmid, $name, $kind, $vmid) = $volname =~ m{\A(?:($BASE_NAME)/)?($DISK_NAME)\z}
        or fail("invalid volume name '$volname'", 'use vm-ID- and then letters, digits, . _ or -');
    return ('images', $name, $vmid, $base, $base_vmid, $kind eq 'base' ? 1 : undef, 'raw');
}

my sub disk_name ($volname) { return (__PACKAGE__->parse_volname($volname))[1] }

my sub is_base ($volname) { return (__PACKAGE__->parse_volname($volname))[5] }

# A linked clone keeps its template in front of its name.
my sub renamed ($volname, $name) { return $volname =~ s{[^/]+\z}{$name}r }

my sub image ($scfg, $storeid, $volname, $snap = undef) {
    my $image = prefix($scfg, $storeid) . disk_name($volname);
    return $image if !length $snap;
    my ($valid) = $snap =~ /\A($WORD)\z/
        or fail("invalid snapshot name '$snap'", 'use letters, digits, . _ or -');
    return "$image\@$valid";
}

# What is mapped, cloned or exported. Any number of hosts can read a template's snapshot at once.
my sub contents ($scfg, $storeid, $volname, $snap = undef) {
    return image($scfg, $storeid, $volname, $snap || is_base($volname) && $BASE_SNAPSHOT);
}

my sub image_exists ($image) {
    return defined skerry([qw(image show --no-usage), $image], missing_ok => 1);
}

# ---- Copies ----

my %new_disks;    # that this task has allocated: image => its device, once mapped

# Proxmox VE never flushes a copy, and ignores all errors between the copy and the deletion of its
# source. So if writes were lost, the only way to keep the source is to end the task's worker.
my sub end_task_if_unwritten ($image) {
    my $device = $new_disks{$image} or return;
    my @stderr;

    return if eval { run_command(['sync', $device], errfunc => sub ($line) { push @stderr, $line }); 1 };
    syswrite STDERR, "TASK ERROR: skerry: the new disk $image is incomplete (@stderr); remove it, and repeat the task\n";
    return _exit(1);
}

# ---- Taking a disk away from its hosts ----

my sub local_mapping ($name) {
    return first { ($_->{name} // q{}) eq $name } skerry(['maps'])->@*;
}

my sub attachments ($image) {
    my $info = skerry([qw(image attachments), $image], missing_ok => 1);
    return $info ? $info->{attachments}->@* : ();
}

# A host that crashed, or was never asked to deactivate the volume, is still attached. Only that
# host knows whether its device is open. If it does not answer, it may yet write, so it is fenced.
my sub release_host ($image, $attachment) {
    my ($name) = $attachment->{host} =~ /(.*)/;    # untaint
    my $host = first { $name =~ /\A\Q$_\E(?:[.]|\z)/i } PVE::Cluster::get_nodelist()->@*;

    if (!$host) {
        return if !$attachment->{writing};
        fail("$image is in use on $name, which is not a host of this Proxmox VE cluster",
            "stop using it there, and run skerry image detach $image $name");
    }
    return if eval { skerry(['unmap', $image, '--detach'], host => $host, timeout => $REMOTE_TIMEOUT) };
    if (my $error = $@) {
        chomp $error;
        die "$error; if no guest uses it there, run skerry image detach $image $name\n";
    }
    skerry([qw(image detach), $image, $name]);
    warn "skerry: $host does not answer, and was fenced from $image\n";
    return;
}

my sub release ($image) {
    delete $new_disks{$image};
    skerry(['unmap', $image, '--detach']);
    my @others = attachments($image) or return;
    release_host($image, $_) for @others;
    skerry([qw(image detach --all), $image]);
    return;
}

my sub release_other_hosts ($image) {
    my $mapping = local_mapping($image);
    my $own     = $mapping ? $mapping->{attachment_id} // 0 : 0;

    skerry(['unmap', $image, '--detach']) if !$mapping;
    release_host($image, $_) for grep { $_->{id} != $own } attachments($image);
    return;
}

# ---- The storage ----

# Any version other than the host's own makes every command print a warning.
sub api (@) { return min(PVE::Storage::APIVER(), $NEWEST_API) }

sub type (@) { return 'skerry' }

sub plugindata (@) {
    return {
        content                => [{ images => 1, rootdir => 1 }, { images => 1, rootdir => 1 }],
        format                 => [{ raw => 1 }, 'raw'],
        'sensitive-properties' => {},
    };
}

sub properties (@) {
    return {
        'skerry-prefix' => {
            description => 'Skerry images are named PREFIX/VOLUME. Defaults to the storage ID.',
            type        => 'string',
            pattern     => '[A-Za-z0-9][A-Za-z0-9._-]*',
            maxLength   => 40,
        },
    };
}

sub options (@) {
    return {
        (map { $_ => { optional => 1, fixed => 1 } } qw(pool skerry-prefix)),
        (map { $_ => { optional => 1 } } qw(bwlimit content disable nodes shared)),
    };
}

sub on_add_hook ($class, $storeid, $scfg, @) {
    skerry([qw(pool show), pool($scfg)]);
    return;
}

# Proxmox VE never deactivates a template or a cloned snapshot, and deletes it on one host only.
my sub unmap_if_deleted ($mapping) {
    my %quick   = (timeout => $STATUS_TIMEOUT);
    my ($name)  = $mapping->{name} =~ /(.*)/;    # untaint
    my ($ref)   = $mapping->{ref}  =~ /(.*)/;
    my $current = skerry([qw(snapshot show --no-usage), $name], missing_ok => 1, %quick);

    return if $current && $current->{ref} eq $ref;
    skerry(['unmap', $ref, '--detach'], tolerate => 'in_use');
    return;
}

# pvestatd calls this on every host at each poll, so a failure is simply retried.
sub activate_storage ($class, $storeid, $scfg, @) {
    my $prefix   = prefix($scfg, $storeid);
    my $snapshot = qr/\A\Q$prefix\E$DISK_NAME\@$WORD\z/;

    return eval {
        unmap_if_deleted($_) for grep { ($_->{name} // q{}) =~ $snapshot } skerry(['maps'])->@*;
        1;
    } // 1;
}

sub deactivate_storage (@) { return 1 }

sub status ($class, $storeid, $scfg, @) {
    my $pool = skerry([qw(pool show), pool($scfg)], timeout => $STATUS_TIMEOUT);
    my ($free, $used) = map { $_ // 0 } $pool->@{qw(free_bytes stored_bytes)};
    return ($free + $used, $free, $used, 1);
}

sub list_images ($class, $storeid, $scfg, $vmid = undef, $vollist = undef, @) {
    my $prefix = prefix($scfg, $storeid);
    my @volumes;

    for my $image (skerry([qw(image list --no-usage --prefix), $prefix])->@*) {
        my ($name, undef, $owner) = $image->{name} =~ /\A\Q$prefix\E($DISK_NAME)\z/ or next;
        my ($base) = ($image->{labels} // q{}) =~ /(?:\A|,)pve-base=($BASE_NAME)/;
        my $volid  = $base ? "$storeid:$base/$name" : "$storeid:$name";

        next if $vollist  && !any { $_ eq $volid } @$vollist;
        next if !$vollist && defined $vmid && $owner ne $vmid;
        push @volumes,
            { volid => $volid, vmid => $owner, size => $image->{size_bytes}, format => 'raw' };
    }
    return \@volumes;
}

# ---- Volumes ----

sub volume_has_feature ($class, $scfg, $feature, $storeid, $volname, $snap = undef, @) {
    my %features = (
        current => [qw(copy rename snapshot sparseinit template)],
        base    => [qw(clone copy sparseinit)],
        snap    => [qw(clone copy snapshot)],
    );
    my $kind = is_base($volname) ? 'base' : 'current';
    return (any { $_ eq $feature } $features{ $snap ? 'snap' : $kind }->@*) ? 1 : 0;
}

# An existing image is never reused: callers rely on a new volume reading as zeros.
sub alloc_image ($class, $storeid, $scfg, $vmid, $format, $name, $kib) {
    fail("format '$format' is not supported", 'use raw') if $format ne 'raw';
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid);
    fail("invalid volume name '$name'", "it must start with vm-$vmid-") if $name !~ /\Avm-$vmid-/;

    my $image = image($scfg, $storeid, $name);
    skerry([qw(image create --closed), $image, sprintf('%d', $kib * 1024), '--pool', pool($scfg)]);
    $new_disks{$image} = undef if PVE::RESTEnvironment->is_worker;
    return $name;
}

sub free_image ($class, $storeid, $scfg, $volname, @) {
    my $image = image($scfg, $storeid, $volname);

    release($image);
    for my $mapping (skerry(['maps'])->@*) {
        my ($snap) = ($mapping->{name} // q{}) =~ /\A\Q$image\E@($WORD)\z/ or next;
        $class->unmap_volume($storeid, $scfg, $volname, $snap);
    }

    # The scratch disks of nightly backups would push real disks out of the trash.
    my @skip_trash = $volname =~ /\Avm-[0-9]+-fleece-[0-9]+\z/ ? '--now' : ();
    skerry([qw(image delete --yes --any-order), @skip_trash, $image], missing_ok => 1);
    return;
}

# Starts and backups ask for the size of an active volume, which is known without this host's node.
# Moves and full clones ask after their copy, and before the guest's configuration changes.
sub volume_size_info ($class, $scfg, $storeid, $volname, $timeout = undef) {
    my $image = image($scfg, $storeid, $volname);

    end_task_if_unwritten($image);
    my @command = (qw(image show), $image, wantarray ? () : '--no-usage');
    my $info    = eval { skerry(\@command, timeout => $timeout, missing_ok => 1) };

    if (my $error = $@) {
        chomp $error;
        $info = local_mapping(contents($scfg, $storeid, $volname));
        die "$error\n" if !$info || !$info->{served};
    }
    fail("there is no image $image", 'see skerry image list') if !$info;
    my ($size) = $info->{size_bytes} =~ /([0-9]+)/;    # untaint
    return wantarray ? ($size, 'raw', $info->{own_bytes} // 0, undef) : $size;
}

sub volume_resize ($class, $scfg, $storeid, $volname, $size, $running = 0, $snap = undef) {
    if ($snap || is_base($volname)) {
        fail("cannot resize $volname", 'templates and snapshots are read-only', 'resize a clone');
    }
    skerry([qw(image resize), image($scfg, $storeid, $volname), sprintf '%d', $size]);
    $class->map_volume($storeid, $scfg, $volname);    # returns once the device has grown
    return 1;
}

sub rename_volume ($class, $scfg, $storeid, $volname, $vmid, $name = undef) {
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid);
    my ($from, $to) = map { image($scfg, $storeid, $_) } $volname, $name;

    release($from);
    skerry([qw(image rename), $from, $to]);
    return "$storeid:" . renamed($volname, disk_name($name));
}

# ---- Devices ----

sub path ($class, $scfg, $volname, $storeid, $snap = undef) {
    my ($type, undef, $vmid) = $class->parse_volname($volname);
    my $path = '/dev/skerry/' . contents($scfg, $storeid, $volname, $snap) =~ tr{/}{+}r;
    return wantarray ? ($path, $vmid, $type) : $path;
}

sub qemu_blockdev_options ($class, $scfg, $storeid, $volname, $machine = undef, $options = undef) {
    my $path = $class->path($scfg, $volname, $storeid, $options->{'snapshot-name'});
    return { driver => 'host_device', filename => $path };
}

# Never fences: the target of a live migration activates a volume while the source writes to it.
sub map_volume ($class, $storeid, $scfg, $volname, $snap = undef, @) {
    my $image  = contents($scfg, $storeid, $volname, $snap);
    my $device = $class->path($scfg, $volname, $storeid, $snap);

    skerry(['map', $image, qw(--attach --shared --no-probe --wait-for-space)]);
    $new_disks{$image} = $device if exists $new_disks{$image};
    return $device;
}

# Waits for space rather than failing: after a move, Proxmox VE would delete the source regardless.
# It would also do so after its own signal handlers died here, so cancelling must end the worker.
sub unmap_volume ($class, $storeid, $scfg, $volname, $snap = undef, @) {
    my $image = contents($scfg, $storeid, $volname, $snap);
    my $polls = 0;

    delete $new_disks{$image};
    local @SIG{qw(HUP INT PIPE QUIT TERM)} = ('DEFAULT') x 5;
    while (!skerry(['unmap', $image, '--detach'], tolerate => 'waiting_for_space')) {
        warn "skerry: writes to $image are waiting for space; see skerry status\n" if !$polls++;
        my $mapping = local_mapping($image);
        $class->map_volume($storeid, $scfg, $volname, $snap) if $mapping && !$mapping->{served};
        sleep 2;
    }
    return 1;
}

sub activate_volume ($class, @args) {
    $class->map_volume(@args);
    return 1;
}

# The target of a failed migration may have written, as its TPM emulator does before the guest
# moves. That has locked out the source, which still owns the guest and is not asked to activate.
my sub admit_owner ($image, $vmid) {
    my $owner = PVE::Cluster::get_vmlist()->{ids}{$vmid} or return;
    my $info  = skerry([qw(image attachments), $image], missing_ok => 1, timeout => $ADMIT_TIMEOUT);

    for my $lockout (@{ $info && $info->{locked_out} || [] }) {
        my ($name) = $lockout->{host} =~ /\A(\Q$owner->{node}\E(?:[.].*)?)\z/i or next;
        next if $lockout->{cause} ne 'takeover';
        skerry([qw(image admit), $image, $name], timeout => $ADMIT_TIMEOUT);
    }
    return;
}

# This works without the host's own node, so it must not fail for lack of it.
sub deactivate_volume ($class, $storeid, $scfg, $volname, $snap = undef, @) {
    my $vmid = ($class->parse_volname($volname))[2];

    $class->unmap_volume($storeid, $scfg, $volname, $snap);
    return 1 if $snap || is_base($volname);
    return eval { admit_owner(image($scfg, $storeid, $volname), $vmid); 1 } // 1;
}

# ---- Snapshots, templates and clones ----

sub volume_qemu_snapshot_method (@) { return 'storage' }

sub volume_snapshot_needs_fsfreeze (@) { return 1 }

sub volume_snapshot ($class, $scfg, $storeid, $volname, $snap) {
    skerry([qw(snapshot create), image($scfg, $storeid, $volname, $snap)]);
    return;
}

sub volume_snapshot_info ($class, $scfg, $storeid, $volname) {
    my $snapshots =
        skerry([qw(snapshot list --no-usage), image($scfg, $storeid, $volname)], missing_ok => 1);
    my %info;

    for my $snapshot (@{ $snapshots // [] }) {
        $info{ $snapshot->{snapshot} } = {
            id             => $snapshot->{ref},
            timestamp      => Time::Piece->strptime($snapshot->{made}, '%Y-%m-%dT%H:%M:%SZ')->epoch,
            'virtual-size' => $snapshot->{size_bytes},
        };
    }
    return \%info;
}

# Called for every disk before the first one changes. The guest may still be running on this host.
sub volume_rollback_is_possible ($class, $scfg, $storeid, $volname, $snap, @) {
    skerry([qw(snapshot show --no-usage), image($scfg, $storeid, $volname, $snap)]);
    release_other_hosts(image($scfg, $storeid, $volname));
    return 1;
}

# The guest has stopped by now. A refusal would leave it locked and half rolled back, so whatever
# else holds the device on this host is fenced.
sub volume_snapshot_rollback ($class, $scfg, $storeid, $volname, $snap) {
    my ($image, $snapshot) = map { image($scfg, $storeid, $volname, $_) } undef, $snap;

    release_other_hosts($image);
    if (!eval { skerry(['unmap', $image, '--detach']) }) {
        chomp(my $error = $@);
        warn "$error; fencing this host instead\n";
    }
    skerry([qw(image detach --all), $image]);
    skerry([qw(snapshot rollback --yes), $snapshot]);
    return;
}

sub volume_snapshot_delete ($class, $scfg, $storeid, $volname, $snap, @) {
    $class->unmap_volume($storeid, $scfg, $volname, $snap);
    skerry([qw(snapshot delete), image($scfg, $storeid, $volname, $snap)], missing_ok => 1);
    return;
}

# The rename comes last, so that every image named base-* has its snapshot.
my sub publish ($from, $to, $is_base) {
    if ($is_base) {
        skerry([qw(snapshot delete), "$from\@$BASE_SNAPSHOT"], missing_ok => 1);
        skerry([qw(snapshot create), "$from\@$BASE_SNAPSHOT"]);
    }
    return skerry([qw(image rename), $from, $to]);
}

sub create_base ($class, $storeid, $scfg, $volname) {
    fail("$volname is already a template") if is_base($volname);
    my $name = disk_name($volname) =~ s/\Avm-/base-/r;
    my ($from, $to) = map { image($scfg, $storeid, $_) } $volname, $name;

    if (image_exists($from) || !image_exists($to)) {    # else an interrupted task got this far
        release($from);
        publish($from, $to, 1);
    }
    return renamed($volname, $name);
}

sub clone_image ($class, $scfg, $storeid, $volname, $vmid, $snap = undef) {
    if (!$snap && !is_base($volname)) {
        fail("cannot clone $volname", 'it is not a template', 'name a snapshot, or make a full clone');
    }
    my $base   = disk_name($volname);
    my $name   = $class->find_free_diskname($storeid, $scfg, $vmid);
    my $source = contents($scfg, $storeid, $volname, $snap);
    my @label  = $snap ? () : ('--labels', "pve-base=$base");

    skerry([qw(image clone --closed), $source, image($scfg, $storeid, $name), @label]);
    return $snap ? $name : "$base/$name";
}

# ---- Export and import ----

sub volume_import_formats ($class, $scfg, $storeid, $volname, $snap, $since, $with_snapshots) {
    return defined $since || $with_snapshots ? () : ('raw+size');
}

sub volume_export_formats ($class, @args) { return $class->volume_import_formats(@args) }

my sub check_stream ($format, $since, $with_snapshots) {
    return if $format eq 'raw+size' && !defined $since && !$with_snapshots;
    return fail('this kind of stream is not supported', 'use a full raw+size stream without snapshots');
}

sub volume_export ($class, $scfg, $storeid, $fh, $volname, $format, $snap, $since, $with_snapshots) {
    check_stream($format, $since, $with_snapshots);
    my $source = contents($scfg, $storeid, $volname, $snap);
    my $info   = skerry([$source =~ /@/ ? 'snapshot' : 'image', qw(show --no-usage), $source]);

    PVE::Storage::Plugin::write_common_header($fh, $info->{size_bytes});
    skerry([qw(image export), $source, q{-}], output => $fh);
    return;
}

sub volume_import (
    $class, $scfg, $storeid, $fh, $volname, $format, $snap, $since, $with_snapshots, $may_rename = 0
) {
    check_stream($format, $since, $with_snapshots);
    my (undef, $name, $vmid) = $class->parse_volname($volname);
    if (image_exists(image($scfg, $storeid, $name))) {
        fail("volume $name already exists", 'remove it, or allow renaming') if !$may_rename;
        $name = $class->find_free_diskname($storeid, $scfg, $vmid);
        $name =~ s/\Avm-/base-/ if is_base($volname);
    }

    my $size    = PVE::Storage::Plugin::read_common_header($fh);
    my $staging = prefix($scfg, $storeid) . "import/$name";
    my @discard = qw(image delete --yes --now --any-order);

    skerry([@discard, $_], missing_ok => 1) for $staging, "$staging.unready";
    my $got = skerry([qw(image import --raw -), $staging, '--pool', pool($scfg)], input => $fh);
    if ($got->{size_bytes} != $size + -$size % 512) {    # images consist of whole sectors
        skerry([@discard, $staging]);
        fail("cannot import $name", "got $got->{size_bytes} of $size bytes", 'export it again');
    }
    skerry([qw(image close), $staging]);
    publish($staging, image($scfg, $storeid, $name), scalar is_base($name));
    return "$storeid:$name";
}

1;
