# frozen_string_literal: true

require_relative 'disk'
require_relative 'host'
require_relative 'staging'

module Skerry
  # The transfer driver's actions for backups. OpenNebula sends them to the driver of the VM's system datastore.
  #
  # A backup is in OpenNebula's usual format, which any datastore can restore: vm.xml, and a qcow2 file
  # disk.ID.INCREMENT for each disk. It is read from the snapshot backup-VM-INCREMENT.
  class Backup
    CONFIG = 'BACKUPS/BACKUP_CONFIG'
    SAVE_TPM = <<~SH
      if sudo -l | grep -q vtpm_setup; then sudo /var/tmp/one/vtpm_setup backup "$1" "$2"; fi
      tar -czf "$3/disk.tpm.0" -C "$2" tpm
    SH
    # Rebasing an empty overlay of the new snapshot onto the old one fills it with what differs.
    SAVE_DIFF = <<~SH
      qemu-img create -q -f qcow2 -F raw -b "$2" "$3"
      qemu-img rebase -f qcow2 -F raw -b "$1" "$3"
      qemu-img rebase -f qcow2 -u -b "" "$3"
    SH

    def prebackup(location, disk_ids, *)
      read_request(location, disk_ids)
      back_up('NONE')
    end

    def prebackup_live(location, disk_ids, *)
      read_request(location, disk_ids)
      back_up(@vm["#{CONFIG}/FS_FREEZE"]&.upcase)
    end

    # OpenNebula has yet to record this increment, so the next one may start from either snapshot.
    def postbackup(location, disk_ids, *)
      read_request(location, disk_ids)
      prune(incremental? ? [increment - 1, increment] : [])
      worker.remove(folder)
    end
    alias postbackup_live postbackup

    # No disk is replaced until all have been imported. The old images go to the trash.
    def restore(location, vm_id, backup_id, increment_id, disk_id)
      @host, @path = Host.locate(location)
      @vm = One.show('vm', vm_id)
      urls = list(backup_id, increment_id)
      tpm = urls.delete('tpm')
      urls = urls.slice(disk_id) unless disk_id == '-1'
      raise Error, "backup #{backup_id} has no such disk; see oneimage show #{backup_id}" if urls.empty?

      staged = urls.map { |id, url| stage(disk(id), url) }
      staged.each { |disk| replace(disk) }
      restore_tpm(tpm) if tpm && urls.key?('0')
    end

    private

    def read_request(location, disk_ids)
      @host, @path = Host.locate(location)
      @xml = $stdin.read
      @vm = Record.parse(@xml)
      @disks = disk_ids.split(':').map { |id| disk(id) }
    end

    def disk(id) = Disk.find(@vm, id) || raise(Error, "the VM has no disk #{id}; use oneimage restore to recover it")
    def datastore(disk) = One.show('datastore', disk.record.number('DATASTORE_ID'))
    def incremental? = @vm["#{CONFIG}/MODE"] == 'INCREMENT'
    def increment = incremental? ? @vm.number("#{CONFIG}/LAST_INCREMENT_ID") + 1 : 0
    def snapshot(number) = "backup-#{@vm.number('ID')}-#{number}"

    # The host and folder from which the backup datastore's driver collects the files.
    def worker = Host.new(@vm["#{CONFIG}/LAST_BRIDGE"] || @host.name)

    def folder
      base = One.setting('datastore/datastore.conf', 'BACKUP_BASE_PATH')
      base ? "#{base}/#{@vm.number('ID')}/backup" : "#{@path}/backup"
    end

    def back_up(freeze)
      check_supported
      prune([increment - 1])
      worker.shell('rm -rf "$1"; mkdir -p "$1"; cat >"$1/vm.xml"', folder, input: [@xml].pack('m'))
      snapshots = @disks.map { |disk| disk.image.at(snapshot(increment)) }
      @host.quiesce(@vm['DEPLOY_ID'], freeze) { Cluster.run('snapshot', 'create', *snapshots) }
      worker.shell(SAVE_TPM, @vm['DEPLOY_ID'], @path, folder) if @vm['TEMPLATE/TPM/MODEL']
      @disks.each { |disk| save(disk.image, "#{folder}/disk.#{disk.id}.#{increment}") }
    end

    def check_supported
      raise Error, 'interactive backups are not supported; use restic or rsync' if @vm.yes?("#{CONFIG}/INTERACTIVE")
      raise Error, 'volatile disks cannot be backed up; set BACKUP_VOLATILE=NO' if @disks.any?(&:volatile?)
      return if increment.zero? || @disks.all? { |disk| disk.image.snapshots.include?(snapshot(increment - 1)) }

      raise Error, "cannot make an increment; snapshot #{snapshot(increment - 1)} is gone; use onevm backup --reset"
    end

    def prune(increments_kept)
      kept = increments_kept.map { |number| snapshot(number) }
      @disks.select(&:in_skerry?).map(&:image).each do |image|
        (image.snapshots.grep(/\Abackup-\d+-\d+\z/) - kept).each do |name|
          worker.detach(image.at(name))
          image.delete_snapshot(name)
        end
      end
    end

    def save(image, file)
      worker.with_snapshot(image.at(snapshot(increment))) do |device|
        next worker.run('qemu-img', 'convert', '-f', 'raw', '-O', 'qcow2', device, file) if increment.zero?

        worker.with_snapshot(image.at(snapshot(increment - 1))) { |old| worker.shell(SAVE_DIFF, old, device, file) }
      end
    end

    # The URL of each disk in a backup, by disk ID.
    def list(backup_id, increment_id)
      backup = One.show('image', backup_id)
      store = One.show('datastore', backup.number('DATASTORE_ID'), '--decrypt')
      request = "<DS_DRIVER_ACTION_DATA>#{store}#{@vm}#{backup}</DS_DRIVER_ACTION_DATA>"
      program = "#{One::REMOTES}/datastore/#{File.basename(store.fetch('DS_MAD'))}/ls"
      JSON.parse(Command.run(program, '-i', increment_id, input: request))
    end

    def stage(disk, url)
      store = datastore(disk)
      Staging.open(store) do |staging|
        file = staging.download_raw(url, '--nodecomp')
        disk.image.stage(labels(disk)) { |copy| copy.import(file, store['TEMPLATE/SKERRY_POOL'] || 'default') }
      end
      disk
    end

    def labels(disk) = (Image.owner_label(One.show('image', disk.record.number('IMAGE_ID'))) if disk.persistent?)

    def replace(disk)
      @host.detach(disk.image)
      disk.image.delete
      disk.image.staging.rename(disk.image)
      @host.attach(disk.image)
    end

    def restore_tpm(url)
      archive = Staging.open(datastore(disk('0'))) { |staging| File.binread(staging.download(url, '--nodecomp')) }
      @host.shell('rm -rf "$1/tpm"; tar -xzf - -C "$1" tpm', @path, input: archive)
    end
  end
end
