# frozen_string_literal: true

require 'shellwords'
require_relative 'one'

module Skerry
  # A hypervisor, reached by ssh. Every word is quoted for its shell.
  class Host
    class Unreachable < Error; end

    EXIT_SSH_FAILED = 255
    FREEZE_COMMANDS = { 'AGENT' => %w[domfsfreeze domfsthaw], 'SUSPEND' => %w[suspend resume] }.freeze
    AS_ROOT = %w[sudo -n /usr/lib/skerry-opennebula/device].freeze

    # Splits OpenNebula's HOST:PATH.
    def self.locate(location)
      name, separator, path = location.partition(':/')
      raise Error, "#{location.inspect} is not HOST:/PATH" if separator.empty?

      [new(name), File.expand_path("/#{path}".squeeze('/'))]
    end

    def self.device(image) = "/dev/skerry/#{image}"

    attr_reader :name

    def initialize(name)
      @name = name
    end

    def ssh(*words) = ['ssh', '--', name, words.shelljoin]

    def run(*words, input: '')
      Command.run(*ssh(*words), input:)
    rescue Error => e
      raise Unreachable, "cannot reach #{name}; #{e.message}; check the host and retry" if e.status == EXIT_SSH_FAILED

      raise Error.new("on #{name}: #{e.message}", e.status)
    end

    # `script` is a constant; everything else goes in `args`.
    def shell(script, *args, input: '') = run('sh', '-ec', script, 'sh', *args, input:)

    def exist?(path) = shell('if [ -e "$1" ]; then echo yes; fi', path).include?('yes')
    def remove(path) = run('rm', '-rf', path)
    def link(image, path) = shell('mkdir -p "${2%/*}"; ln -sfn "$1" "$2"', Host.device(image), path)

    # OpenNebula calls no driver when it resumes a VM after its host has rebooted, so mappings persist.
    def attach(image, *options) = map(image, '--persist', '--wait-for-space', *options)
    def detach(image) = run(*AS_ROOT, 'unmap', image, '--detach')

    def with_snapshot(snapshot)
      map(snapshot)
      yield Host.device(snapshot)
    ensure
      detach(snapshot)
    end

    # Quiesces a running VM for the block. `mode` is a value of FS_FREEZE. As with OpenNebula's own drivers, a guest
    # without an agent gets a crash-consistent snapshot.
    def quiesce(domain, mode)
      freeze, thaw = FREEZE_COMMANDS[mode]
      begin
        virsh(freeze, domain) if freeze
      rescue Error => e
        warn "WARN: #{freeze} failed, so the snapshot is only crash-consistent: #{e.message}"
        may_fail = true
      end
      yield
    ensure
      resume(thaw, domain, may_fail) if thaw
    end

    private

    def map(image, *options) = run(*AS_ROOT, 'map', image, '--attach', '--no-probe', *options)

    # A freeze that failed may have taken effect, or found the guest frozen by an interrupted action.
    def resume(thaw, domain, may_fail)
      virsh(thaw, domain)
    rescue Error
      raise unless may_fail
    end

    def virsh(*args)
      run('timeout', '60', 'virsh', '--connect', One.setting('vmm/kvm/kvmrc', 'LIBVIRT_URI') || 'qemu:///system', *args)
    end
  end

  # A VM's folder in the system datastore: its links, context, checkpoint and volatile disks.
  # It may be on a file system that the hosts share.
  Folder = Struct.new(:host, :path) do
    def exist? = host.exist?(path)

    # Listing the folders makes an NFS client drop what it has cached of them.
    def same?(other)
      probe = host.run('mktemp', '-p', path, '.probe.XXXXXXXX').strip
      other.host.shell('ls -a "${1%/*}" "$1" >/dev/null 2>&1 || :; if [ -e "$1/$2" ]; then echo yes; fi',
                       other.path, File.basename(probe)).include?('yes')
    ensure
      host.remove(probe) if probe
    end

    def copy_to(other)
      Command.pipe(host.ssh('tar', '-C', path, '--sparse', '-cf', '-', '.'),
                   other.host.ssh('sh', '-ec', 'mkdir -p "$1"; tar -C "$1" -xf -', 'sh', other.path))
    end

    def remove_if_copy_of(other)
      host.remove(path) if exist? && other.exist? && !same?(other)
    end

    def move_to(other)
      return if exist? ? same?(other) : other.exist?

      copy_to(other)
      host.remove(path)
    end
  end
end
