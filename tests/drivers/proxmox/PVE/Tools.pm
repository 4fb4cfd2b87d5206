package PVE::Tools;

# Stands in for Proxmox VE's module, which Debian does not have.

use v5.36;
use Exporter qw(import);
use File::Temp;
use IPC::Open3;

our @EXPORT_OK = qw(run_command);

sub cmd2string ($command) {
    return join q{ }, map { /\A[\w-]+\z/ ? $_ : q{'} . s/'/'\\''/gr . q{'} } @$command;
}

# Where the test keeps a file of /etc/pve.
sub test_path ($path) {
    return $path =~ s{\A/etc/pve/}{"$ENV{TEST_DIR}/pve" . ($ENV{TEST_CLUSTER} // q{}) . q{-}}er;
}

sub file_read_firstline ($path) {
    open my $fh, '<', test_path($path) or return;
    chomp(my $line = readline $fh);
    close $fh;
    return $line;
}

sub file_set_contents ($path, $data) {
    my $file = test_path($path);

    sleep 1 if $ENV{TEST_SLOW_WRITES};
    open my $fh, '>', "$file.$$" or die "$path: $!\n";
    print {$fh} $data;
    close $fh                or die "$path: $!\n";
    rename "$file.$$", $file or die "$path: $!\n";
    return;
}

sub run_command ($command, %options) {
    my %files = map { $_ => File::Temp->new } qw(outfunc errfunc);
    my ($output, $errors) = map { '>&' . fileno $_ } @files{qw(outfunc errfunc)};
    my $input = $options{input};

    waitpid open3($input, $options{output} // $output, $errors, @$command), 0;
    die "command '@$command' failed\n" if $? & 127 || $? && !$options{noerr};
    my $status = $? >> 8;
    for my $stream (keys %files) {
        seek $files{$stream}, 0, 0;
        $options{$stream}->(s/\n//r) for readline $files{$stream};
    }
    return $status;
}

1;
