# frozen_string_literal: true

require 'json'
require_relative 'command'

module Skerry
  MIB = 1 << 20

  # The cluster, through the front end's own node.
  module Cluster
    class NotFound < Error; end

    COMMAND = %w[sudo -n -u skerry skerry --dir /var/lib/skerry].freeze
    EXIT_NOT_FOUND = 3
    EXIT_UNSAFE = 6

    module_function

    def run(*args)
      words = [*COMMAND, *args.map(&:to_s), '-o', 'json']
      output, errors, status = Open3.capture3(*words)
      answer = JSON.parse(output) unless output.empty?
      raise failure(answer['error'], status) if answer && !status.success?

      Command.check(words, status, errors)
      answer
    end

    def failure(error, status)
      kind = status.exitstatus == EXIT_NOT_FOUND && error['code'] != 'no_node' ? NotFound : Error
      kind.new(error.values_at('message', 'why', 'action').map(&:to_s).reject(&:empty?).join('; '))
    end

    # Like run, but returns nil if the image or snapshot does not exist.
    def try(*args)
      run(*args)
    rescue NotFound
      nil
    end
  end

  # A Skerry image. Every change is safe to repeat.
  class Image
    # The snapshot that non-persistent disks are cloned from. It is dropped before the image changes.
    BASE = 'base'

    # The label of the image that belongs to one of OpenNebula's image records.
    def self.owner_label(record) = "one-registered=#{record.number('REGTIME')}"

    attr_reader :name
    alias to_s name

    def initialize(name)
      unless name.match?(/\A[A-Za-z0-9][A-Za-z0-9._-]*\z/)
        raise Error, "invalid image name #{name.inspect}; use only letters, digits, . _ and -"
      end

      @name = name
    end

    def at(snapshot) = "#{name}@#{snapshot}"
    def info = Cluster.run('image', 'show', name, '--no-usage')
    def find = Cluster.try('image', 'show', name, '--no-usage')
    def owner_label = find&.fetch('labels').to_s[/(?:\A|,)(one-registered=[^,]*)/, 1]
    def snapshots = Cluster.run('snapshot', 'list', name, '--no-usage').map { |row| row['snapshot'] }
    def delete(*options) = Cluster.try('image', 'delete', name, '--yes', '--any-order', *options)
    def delete_snapshot(snapshot) = Cluster.try('snapshot', 'delete', at(snapshot))
    def rename(target) = Cluster.run('image', 'rename', name, target)
    def fence = Cluster.try('image', 'detach', name, '--all')
    def lockouts? = info.fetch('locked_out', []).any?

    # Detaches the targets of failed migrations, unless some host is still writing.
    def forget_idle_hosts
      hosts = find&.fetch('attachments') || []
      fence if hosts.any? && hosts.none? { |host| host['writing'] }
    end

    def clone_from(source, *options)
      options << '--live' if source.is_a?(Image)
      Cluster.run('image', 'clone', source, name, '--closed', '--exist-ok', *options)
    end

    def base
      Cluster.run('snapshot', 'create', at(BASE), '--exist-ok')
      at(BASE)
    end

    def rollback(snapshot)
      delete_snapshot(BASE)
      Cluster.run('snapshot', 'rollback', at(snapshot), '--yes')
    end

    def staging = Image.new("#{name}.new")

    # Yields the staging image for the block to create, and returns it, ready to be renamed.
    def stage(labels)
      [staging, Image.new("#{staging}.unready")].each { |leftover| leftover.delete('--now') }
      yield staging
      Cluster.run('image', 'set', staging, '--labels', labels) if labels
      Cluster.run('image', 'close', staging)
      staging
    end

    # The file's folder is private. Through /dev/stdin, the user skerry can still open it and skip its holes.
    def import(file, pool)
      File.chmod(0o644, file)
      Command.pipe([*Cluster::COMMAND, 'image', 'import', '/dev/stdin', name, '--raw', '--pool', pool], in: file)
    end

    def export(file)
      Command.pipe([*Cluster::COMMAND, 'image', 'export', name, '-'],
                   ['dd', "of=#{file}", 'bs=64k', 'conv=sparse', 'iflag=fullblock', 'status=none'])
    end
  end
end
