# frozen_string_literal: true

require_relative 'disk'
require_relative 'host'

module Skerry
  # The transfer driver: each public method is an action. On a host, disk.N links to the image's device.
  #
  # Attaching a disk never fences. A host is fenced only when OpenNebula has given up on it: it is recovering the VM
  # elsewhere, or taking a disk away from a host that does not answer.
  class Transfer
    # Values of LCM_STATE, each with its failure state.
    STOPPING = [10, 41, 30, 42].freeze # EPILOG_STOP, EPILOG_UNDEPLOY: the target is the front end
    RESUMING = [9, 49, 31, 50].freeze  # PROLOG_RESUME, PROLOG_UNDEPLOY: the source is the front end
    RECOVERING = [60, 61].freeze       # PROLOG_MIGRATE_UNKNOWN: the source has failed
    RECREATING = 15                    # CLEANUP_RESUBMIT: the VM and its backups live on
    DISK_PATH = %r{/disk\.(\d+)\z}

    def clone(_source, location, vm_id, *)
      host, disk, path = locate(location, vm_id)
      disk.create
      attach_alone(host, disk.image)
      host.link(disk.image, path)
    end
    alias ln clone

    def delete(location, vm_id, *)
      host, path = Host.locate(location)
      disk = Disk.find(One.show('vm', vm_id), path[DISK_PATH, 1]) if path.match?(DISK_PATH)
      return host.remove(path) unless disk&.in_skerry?

      host.remove(path) if release(host, disk) { disk.image.fence }
      disk.persistent? ? give_back(disk) : disk.image.delete
    end

    def mvds(location, _source, vm_id, *) = delete(location, vm_id)

    # Called for each disk, and then for the VM's folder, which carries the links along.
    def mv(from, to, vm_id, *)
      vm = One.show('vm', vm_id)
      source, target = [from, to].map { |location| Folder.new(*Host.locate(location)) }
      if (id = target.path[DISK_PATH, 1])
        disk = Disk.find(vm, id)
        move_disk(disk, source.host, target.host, target.path) if disk&.in_skerry?
      elsif !RECOVERING.include?(vm.number('LCM_STATE'))
        source.move_to(target)
      end
    end

    def cpds(location, target, snapshot, vm_id, *)
      image = locate(location, vm_id)[1].image
      label = Image.owner_label(One.show('image', target[/\d+\z/]))
      Image.new(target).clone_from(snapshot == '-1' ? image : image.at(Integer(snapshot)), '--labels', label)
    end

    def resize(location, mib, vm_id, *)
      host, disk = locate(location, vm_id)
      One.stock_action unless disk.in_skerry?
      resized = Cluster.run('image', 'resize', disk.image, Integer(mib) * MIB)
      host.attach(disk.image) if resized['attachments'].any? # returns once the device has grown
    end

    def snap_create(location, snapshot, vm_id, *) = take_snapshot(location, snapshot, vm_id, 'NONE')
    def snap_create_live(location, snapshot, vm_id, *) = take_snapshot(location, snapshot, vm_id, 'AGENT')
    def snap_delete(location, snapshot, vm_id, *) = locate(location, vm_id)[1].image.delete_snapshot(Integer(snapshot))

    def snap_revert(location, snapshot, vm_id, *)
      host, disk = locate(location, vm_id)
      host.detach(disk.image)
      begin
        disk.image.rollback(Integer(snapshot))
      ensure
        host.attach(disk.image, '--shared')
      end
    end

    def premigrate(*args)
      migration(*args) do |source, target, disks, owns_folder|
        copy_running(source, target, disks) if owns_folder && !source.same?(target)
        disks.select(&:in_skerry?).each do |disk|
          target.host.attach(disk.image, '--shared')
          target.host.link(disk.image, "#{target.path}/disk.#{disk.id}")
        end
      end
    end

    def postmigrate(*args) = migration(*args) { |source, target, *rest| leave(source, target, *rest) }

    # A target that has written has locked the source out. Attaching lets it in again.
    def failmigrate(*args)
      migration(*args) do |source, target, disks, owns_folder|
        leave(target, source, disks, owns_folder)
        disks.select { |disk| disk.in_skerry? && disk.image.lockouts? }.each do |disk|
          source.host.attach(disk.image, '--shared')
        end
      end
    end

    private

    def locate(location, vm_id)
      host, path = Host.locate(location)
      disk = Disk.find(One.show('vm', vm_id), path[DISK_PATH, 1])
      raise Error, "VM #{vm_id} has no disk at #{path}; see onevm show #{vm_id}" unless disk

      [host, disk, path]
    end

    # Skerry's own advice, to add an option to the command, is of no use in OpenNebula's log.
    def attach_alone(host, image)
      host.attach(image)
    rescue Error => e
      raise unless e.status == Cluster::EXIT_UNSAFE

      others = image.info['attachments'].map { |other| other['host'] || other['address'] }
      raise if others.empty?

      raise Error, "cannot attach #{image} to #{host.name}; it is still attached to #{others.join(', ')}; " \
                   "if no VM uses it there, run skerry image detach #{image} --all"
    end

    # Detaches the host. If it does not answer, calls the block to fence it, and returns false.
    def release(host, disk)
      host.detach(disk.image)
      true
    rescue Host::Unreachable
      yield
      warn "WARN: #{host.name} does not answer, and was fenced from #{disk.image}"
      false
    end

    def give_back(disk)
      disk.image.forget_idle_hosts
      disk.delete_backup_snapshots unless disk.vm.number('LCM_STATE') == RECREATING
    end

    def move_disk(disk, source, target, path)
      state = disk.vm.number('LCM_STATE')
      if RECOVERING.include?(state)
        target.attach(disk.image, '--exclusive')
        target.link(disk.image, path)
      else
        release(source, disk) { disk.image.fence } unless RESUMING.include?(state)
        # OpenNebula's own system drivers do not pass failmigrate on, so a third host may still be attached.
        target.attach(disk.image, '--shared') unless STOPPING.include?(state)
      end
    end

    def take_snapshot(location, snapshot, vm_id, freeze)
      host, disk = locate(location, vm_id)
      disk.image.delete_snapshot(Integer(snapshot)) # one from an interrupted attempt holds older data
      host.quiesce(disk.vm['DEPLOY_ID'], freeze) { Cluster.run('snapshot', 'create', disk.image.at(Integer(snapshot))) }
    end

    # Another system datastore's driver adds its name as a sixth argument, and takes care of the folder itself.
    def migration(from, to, path, *rest)
      vm = Record.parse($stdin.read.unpack1('m'))
      return if from == to

      source, target = [from, to].map { |name| Folder.new(*Host.locate("#{name}:#{path}")) }
      yield source, target, Disk.all(vm), rest.size < 3
    end

    def copy_running(source, target, disks)
      if (disk = disks.find(&:volatile?))
        raise Error, "cannot migrate live; volatile disk #{disk.id} is a local file on #{source.host.name}; " \
                     'migrate without --live, or put the system datastore on a shared file system'
      end

      source.copy_to(target)
    end

    def leave(unused, running, disks, owns_folder)
      answers = disks.select(&:in_skerry?).map do |disk|
        release(unused.host, disk) { running.host.attach(disk.image, '--exclusive') }
      end
      unused.remove_if_copy_of(running) if owns_folder && answers.all?
    end
  end
end
