package PVE::Storage::Custom::SkerryPlugin;

# Proxmox VE storage on Skerry. The volume vm-100-disk-0 is the image PREFIX/vm-100-disk-0, which
# guests reach through a mapped device. A template is that image's snapshot __base__.
#
# Several Proxmox VE clusters may share a prefix. Each has an ID, and labels its images
# pve-cluster=ID. If another cluster has a name already, the volume becomes pve-ID/vm-100-disk-0.
# The ID goes in front because Proxmox VE knows a cloud-init disk by the end of its name.
#
# All other state is in Skerry. Each method makes its change visible with a single command, so an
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
my $OWNER_TIMEOUT  = 5;      # seconds
my $ID_FILE        = '/etc/pve/skerry-id';
my $ID_BYTES       = 6;
my $ID             = qr/[0-9a-f]{12}/;
my $WORD           = qr/[A-Za-z0-9._-]+/;
my $BASE_NAME      = qr{(?:pve-$ID/)?base-([0-9]+)-$WORD};
my $DISK_NAME      = qr{(?:pve-$ID/)?(vm|base)-([0-9]+)-$WORD};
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
my sub renamed ($volname, $name) {
    return join q{/}, (__PACKAGE__->parse_volname($volname))[3] // (), $name;
}

my sub as_base ($name) { return $name =~ s{(\A|/)vm-}{$1base-}r }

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

my sub find_image ($image, %options) {
    return scalar skerry([qw(image show --no-usage), $image], missing_ok => 1, %options);
}

# ---- Which cluster owns a disk ----

# Returns nothing until this cluster has labelled its first disk.
my sub read_cluster_id () {
    my $line = PVE::Tools::file_read_firstline($ID_FILE) // return;
    my ($id) = $line =~ /\A($ID)\z/
        or fail("$ID_FILE is damaged", "copy the ID from the label pve-cluster of one of this cluster's disks");
    return $id;
}

my sub create_cluster_id () {
    open my $random, '<:raw', '/dev/urandom' or fail("cannot open /dev/urandom: $!");
    read($random, my $bytes, $ID_BYTES) == $ID_BYTES or fail("cannot read /dev/urandom: $!");
    close $random;
    PVE::Tools::file_set_contents($ID_FILE, unpack('H*', $bytes) . "\n");
    return read_cluster_id();
}

# The lock is cluster-wide, and its holder looks again, so the first ID is the only one.
my sub cluster_id () {
    return read_cluster_id()
        // PVE::Cluster::cfs_lock_domain('skerry-id', undef, sub (@) { read_cluster_id() // create_cluster_id() })
        // fail("cannot create $ID_FILE", $@);
}

my sub owner_label () { return 'pve-cluster=' . cluster_id() }

# Returns nothing for a disk of release 0.5, or one that was made by hand.
my sub owner_of ($info) {
    my ($id) = ($info->{labels} // q{}) =~ /(?:\A|,)pve-cluster=([^,]*)/;
    return $id;
}

my sub is_foreign ($info, $own_id = read_cluster_id()) {
    my $id = owner_of($info);
    return defined $id && $id ne ($own_id // q{});
}

# An unused disk proves nothing: a rescan adds every listed disk of that VM ID to the configuration.
my sub is_configured ($storeid, $volname) {
    my $name   = disk_name($volname);
    my $drive  = qr{[\s=,]\Q$storeid\E:(?:$BASE_NAME/)?\Q$name\E(?:[\s,]|\z)};
    my $guests = PVE::Cluster::get_vmlist()->{ids};

    for my $vmid (keys %$guests) {
        my ($node, $type) = $guests->{$vmid}->@{qw(node type)};
        my $folder = $type eq 'qemu' ? 'qemu-server' : $type;
        my $config = PVE::Cluster::get_config("nodes/$node/$folder/$vmid.conf") // next;
        return 1 if any { !/\A(?:#|unused)/ && /$drive/ } split /\n/, $config;
    }
    return 0;
}

my sub is_ours ($storeid, $volname, $info) {
    return defined owner_of($info) ? !is_foreign($info) : is_configured($storeid, $volname);
}

# The labels that would make the image this cluster's.
my sub own_labels ($info) {
    my ($labels) = ($info->{labels} // q{}) =~ /(.*)/;    # untaint
    return join q{,}, (grep { !/\Apve-cluster=/ } split /,/, $labels), owner_label();
}

my sub refuse ($info, $why) {
    return fail("$info->{name} $why",
        "if it is this cluster's, run skerry image set $info->{name} --labels " . own_labels($info));
}

my sub refuse_if_foreign ($info) {
    refuse($info, 'belongs to the Proxmox VE cluster ' . owner_of($info)) if $info && is_foreign($info);
    return;
}

# The Proxmox VE name of an attached host. Returns nothing if that host is not in this cluster.
my sub member ($attachment) {
    return first { $attachment->{host} =~ /\A\Q$_\E(?:[.]|\z)/i } PVE::Cluster::get_nodelist()->@*;
}

my sub adopt ($image, $info) {
    if (my $outsider = first { $_->{writing} && !member($_) } $info->{attachments}->@*) {
        refuse($info, "is in use on $outsider->{host}, which is not a host of this Proxmox VE cluster");
    }
    skerry([qw(image set), $image, '--labels', own_labels($info)]);
    return;
}

# Precedes every change of a volume. Returns its image, or nothing if there is none.
my sub find_own ($scfg, $storeid, $volname) {
    my $image = image($scfg, $storeid, $volname);
    my $info  = find_image($image) or return;

    refuse_if_foreign($info);
    if (!defined owner_of($info)) {
        refuse($info, 'has no owner, and no guest of this cluster uses it') if !is_configured($storeid, $volname);
        adopt($image, $info);
    }
    return $image;
}

my sub fail_missing ($image) { return fail("there is no image $image", 'see skerry image list') }

my sub require_own (@volume) { return find_own(@volume) // fail_missing(image(@volume)) }

# Guests start without this host's own node. The label cannot be read then, so their configuration decides.
my sub claim_for_activation ($scfg, $storeid, $volname) {
    my $image = image($scfg, $storeid, $volname);
    my $info  = eval { find_image($image, timeout => $OWNER_TIMEOUT) };

    return if $@ && is_configured($storeid, $volname);
    $info //= find_image($image) // fail_missing($image);
    refuse_if_foreign($info);
    adopt($image, $info) if !defined owner_of($info);
    return;
}

my sub qualified ($name) { return 'pve-' . cluster_id() . q{/} . $name =~ s{\A.*/}{}r }

# Runs the command that `$command` returns for a new image, and returns the volume's name. Clusters
# share no lock, so only the attempt shows whether a name is free.
my sub place ($scfg, $storeid, $name, $command) {
    my $image = image($scfg, $storeid, $name);
    return $name if skerry($command->($image), tolerate => 'exists');

    my $holder = find_image($image);
    fail("volume $name already exists") if $holder && is_ours($storeid, $name, $holder);
    skerry($command->(image($scfg, $storeid, qualified($name))));
    return qualified($name);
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
    my $host = member($attachment);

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
    my $images = skerry([qw(image list --no-usage --prefix), $prefix]);
    my $own_id = read_cluster_id();
    my @volumes;

    for my $image (grep { !is_foreign($_, $own_id) } @$images) {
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

    my @options = (sprintf('%d', $kib * 1024), '--pool', pool($scfg), '--labels', owner_label());
    $name = place($scfg, $storeid, $name, sub ($image) { [qw(image create --closed), $image, @options] });
    $new_disks{ image($scfg, $storeid, $name) } = undef if PVE::RESTEnvironment->is_worker;
    return $name;
}

sub free_image ($class, $storeid, $scfg, $volname, @) {
    my $image  = image($scfg, $storeid, $volname);
    my $exists = find_own($scfg, $storeid, $volname);

    $exists ? release($image) : $class->unmap_volume($storeid, $scfg, $volname);
    for my $mapping (skerry(['maps'])->@*) {
        my ($snap) = ($mapping->{name} // q{}) =~ /\A\Q$image\E@($WORD)\z/ or next;
        $class->unmap_volume($storeid, $scfg, $volname, $snap);
    }
    return if !$exists;    # another cluster may take the name at any time

    # The scratch disks of nightly backups would push real disks out of the trash.
    my @skip_trash = $volname =~ /\bvm-[0-9]+-fleece-[0-9]+\z/ ? '--now' : ();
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
    fail_missing($image) if !$info;
    my ($size) = $info->{size_bytes} =~ /([0-9]+)/;    # untaint
    return wantarray ? ($size, 'raw', $info->{own_bytes} // 0, undef) : $size;
}

sub volume_resize ($class, $scfg, $storeid, $volname, $size, $running = 0, $snap = undef) {
    if ($snap || is_base($volname)) {
        fail("cannot resize $volname", 'templates and snapshots are read-only', 'resize a clone');
    }
    skerry([qw(image resize), require_own($scfg, $storeid, $volname), sprintf '%d', $size]);
    $class->map_volume($storeid, $scfg, $volname);    # returns once the device has grown
    return 1;
}

sub rename_volume ($class, $scfg, $storeid, $volname, $vmid, $name = undef) {
    $name ||= $class->find_free_diskname($storeid, $scfg, $vmid);
    $name = disk_name($name);
    my $from = require_own($scfg, $storeid, $volname);

    release($from);
    $name = place($scfg, $storeid, $name, sub ($to) { [qw(image rename), $from, $to] });
    return "$storeid:" . renamed($volname, $name);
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

    claim_for_activation($scfg, $storeid, $volname);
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
    my $info  = find_image($image, timeout => $ADMIT_TIMEOUT) or return;

    return if is_foreign($info);
    for my $lockout (@{ $info->{locked_out} // [] }) {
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
    my $snapshot = image($scfg, $storeid, $volname, $snap);

    require_own($scfg, $storeid, $volname);
    skerry([qw(snapshot create), $snapshot]);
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
    release_other_hosts(require_own($scfg, $storeid, $volname));
    return 1;
}

# The guest has stopped by now. A refusal would leave it locked and half rolled back, so whatever
# else holds the device on this host is fenced.
sub volume_snapshot_rollback ($class, $scfg, $storeid, $volname, $snap) {
    my $snapshot = image($scfg, $storeid, $volname, $snap);
    my $image    = require_own($scfg, $storeid, $volname);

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
    return if !find_own($scfg, $storeid, $volname);
    skerry([qw(snapshot delete), image($scfg, $storeid, $volname, $snap)], missing_ok => 1);
    return;
}

# This precedes the rename, so that every image named base-* has its snapshot.
my sub take_base_snapshot ($image) {
    skerry([qw(snapshot delete), "$image\@$BASE_SNAPSHOT"], missing_ok => 1);
    skerry([qw(snapshot create), "$image\@$BASE_SNAPSHOT"]);
    return;
}

sub create_base ($class, $storeid, $scfg, $volname) {
    fail("$volname is already a template") if is_base($volname);
    my $name = as_base(disk_name($volname));

    if (my $from = find_own($scfg, $storeid, $volname)) {
        release($from);
        take_base_snapshot($from);
        return renamed($volname, place($scfg, $storeid, $name, sub ($to) { [qw(image rename), $from, $to] }));
    }
    for my $done ($name, qualified($name)) {    # by an interrupted task
        my $info = find_image(image($scfg, $storeid, $done));
        return renamed($volname, $done) if $info && is_ours($storeid, $done, $info);
    }
    return fail_missing(image($scfg, $storeid, $volname));
}

sub clone_image ($class, $scfg, $storeid, $volname, $vmid, $snap = undef) {
    if (!$snap && !is_base($volname)) {
        fail("cannot clone $volname", 'it is not a template', 'name a snapshot, or make a full clone');
    }
    my $base   = disk_name($volname);
    my $name   = $class->find_free_diskname($storeid, $scfg, $vmid);
    my $source = contents($scfg, $storeid, $volname, $snap);
    my $labels = join q{,}, owner_label(), $snap ? () : "pve-base=$base";

    require_own($scfg, $storeid, $volname);
    $name = place($scfg, $storeid, $name, sub ($to) { [qw(image clone --closed), $source, $to, '--labels', $labels] });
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
    refuse_if_foreign(find_image(image($scfg, $storeid, $volname)));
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
    if (find_image(image($scfg, $storeid, $name))) {
        fail("volume $name already exists", 'remove it, or allow renaming') if !$may_rename;
        $name = $class->find_free_diskname($storeid, $scfg, $vmid);
        $name = as_base($name) if is_base($volname);
    }

    my $size    = PVE::Storage::Plugin::read_common_header($fh);
    my $staging = prefix($scfg, $storeid) . 'import/' . qualified($name);
    my @discard = qw(image delete --yes --now --any-order);

    skerry([@discard, $_], missing_ok => 1) for $staging, "$staging.unready";
    my $got = skerry([qw(image import --raw -), $staging, '--pool', pool($scfg)], input => $fh);
    if ($got->{size_bytes} != $size + -$size % 512) {    # images consist of whole sectors
        skerry([@discard, $staging]);
        fail("cannot import $name", "got $got->{size_bytes} of $size bytes", 'export it again');
    }
    skerry([qw(image close), $staging]);
    skerry([qw(image set), $staging, '--labels', owner_label()]);
    take_base_snapshot($staging) if is_base($name);

    my $rename = sub ($to) { [qw(image rename), $staging, $to] };
    return "$storeid:" . place($scfg, $storeid, $name, $rename) if $may_rename;
    skerry($rename->(image($scfg, $storeid, $name)));
    return "$storeid:$name";
}

1;
