# frozen_string_literal: true

# The tests of drivers_test.rb that back up and restore a VM.
class DriversTest < Minitest::Test
  # Collects the files as a backup datastore would, and returns their folder.
  def back_up(suffix, config, **options)
    update(BACKUPS: { BACKUP_CONFIG: config })
    args = ["#{A}:#{folder}", '0', @vm[:DEPLOY_ID], '-', @vm[:ID], 0]
    tm("prebackup#{suffix}", *args, input: xml(VM: @vm), **options)
    output('tar', '-C', DIR, '-xf', '-', stdin_data: output('ssh', '--', A, "tar -C #{folder} -cf - backup"))
    tm("postbackup#{suffix}", *args, input: xml(VM: @vm), **options)
    "#{DIR}/backup"
  end

  def restore(files, **options)
    record('datastore', DATASTORE)
    record('datastore', ID: 101, DS_MAD: 'archive')
    record('image', ID: 79, DATASTORE_ID: 101)
    File.write("#{ONE}/records/increment-1", files.to_json)
    tm('restore', "#{A}:#{folder}", @vm[:ID], 79, -1, -1, **options)
  end

  def test_full_backup_is_restored_in_place
    image = deploy(70)
    @vm[:TEMPLATE][:TPM] = { MODEL: 'tpm-crb' }
    on A, "vm write #{disk} 2 3; mkdir #{folder}/tpm; echo old >#{folder}/tpm/state"
    expected = contents(image)
    backup = back_up('', { MODE: 'FULL' }, interrupt: true)
    assert_equal xml(VM: @vm), File.read("#{backup}/vm.xml").unpack1('m')
    assert_empty snapshots(image)

    on A, "test ! -e #{folder}/backup; vm write #{disk} 3; echo new >#{folder}/tpm/state"
    restore({ 0 => "#{backup}/absent" }, refused: 'absent')
    assert_holds 3, image
    restore({ 0 => "#{backup}/disk.0.0", tpm: "#{backup}/disk.tpm.0" }, interrupt: true)
    assert_equal 'old', on(A, "vm check #{disk} 1; cat #{folder}/tpm/state")
    assert expected == contents(image)
    disk_action('delete', A)
    assert_equal %w[one-70], images('one-70')
  end

  def test_incremental_backup_holds_only_the_changes
    image = deploy(71)
    config = { MODE: 'INCREMENT', FS_FREEZE: 'SUSPEND' }
    on A, "vm write #{disk} 2 1"
    back_up('_live', config.merge(LAST_INCREMENT_ID: -1))
    on A, "vm write #{disk} 3 2; blkdiscard -z -l 256K #{disk}"
    increment = "#{back_up('_live', config.merge(LAST_INCREMENT_ID: 0))}/disk.0.1"
    assert_equal "suspend one-71\nresume one-71", on(A, 'tail -n 2 virsh.log')
    extents = JSON.parse(output('qemu-img', 'map', '--output=json', increment))
    assert_equal MIB / 2, extents.select { _1['present'] }.sum { _1['length'] }

    output('qemu-img', 'rebase', '-u', '-F', 'qcow2', '-b', 'disk.0.0', increment)
    output('qemu-img', 'convert', '-O', 'qcow2', increment, "#{DIR}/files/merged")
    ds('cp', 72, { PATH: "#{DIR}/files/merged" })
    assert contents('one-72') == contents(image)
    disk_action('delete', A)
  end

  def test_backup_snapshots_end_with_their_vm
    image = deploy(73, persistent: true)
    disk_action('snap_create', A, 0)
    on "root@#{A}", 'mkdir -p /run/systemd/generator/witness'
    back_up('', { MODE: 'INCREMENT', LAST_INCREMENT_ID: -1 })
    on A, 'test -e /run/systemd/generator/witness' # a reload of systemd, for the snapshot's unmap, would remove it
    assert_equal %w[0 backup-73-0], snapshots(image)
    disk_action('mvds', A, image)
    on A, 'test ! -e /run/systemd/generator/witness'
    assert_equal %w[0], snapshots(image)
  end
end
