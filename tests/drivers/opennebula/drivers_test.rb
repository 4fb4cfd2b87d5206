# frozen_string_literal: true

require 'minitest/autorun'
require_relative 'front_end'

FrontEnd.install

# The actions that oned sends for each operation, with the data compared on the hosts' devices.
class DriversTest < Minitest::Test
  include FrontEnd

  A = 'guest101'
  B = 'guest102'
  MIB = 1 << 20
  STATES = { running: 3, undeploying: 30, resuming: 31, migrating: 43, recovering: 60 }.freeze

  # The last test kills a node for good.
  def self.runnable_methods = methods_matching(/\Atest_/).sort_by { |name| instance_method(name).source_location }

  def pattern(number) = "#{DIR}/files/pattern#{number}"
  def contents(image) = Open3.capture3('skerry', 'image', 'export', image, '-', binmode: true).first
  def images(prefix) = skerry('image', 'list', '--no-usage', '--prefix', prefix).map { _1['name'] }
  def snapshots(image) = skerry('snapshot', 'list', image, '--no-usage').map { _1['snapshot'] }.sort
  def attached(image) = skerry('image', 'attachments', image)['attachments'].map { _1['host'] }.sort
  def assert_holds(number, image) = assert(contents(image).start_with?(File.binread(pattern(number))), image)

  def folder = "/tmp/datastores/0/#{@vm[:ID]}"
  def disk = "#{folder}/disk.0"
  def update(**fields) = record('vm', @vm.merge!(fields))
  def disk_action(action, host, *args, **options) = tm(action, "#{host}:#{disk}", *args, @vm[:ID], 100, **options)

  # Deploys VM `id` on A, with image `id` as its disk.
  def deploy(id, persistent: false, **options)
    ds('cp', id, { PATH: pattern(1) })
    fields = { DISK_ID: 0, TYPE: 'BLOCK', TM_MAD: 'skerry', DATASTORE_ID: 100, SOURCE: "one-#{id}", SIZE: 4,
               ORIGINAL_SIZE: 1, CLONE: persistent ? 'NO' : 'YES', SAVE: persistent ? 'YES' : 'NO' }
    @vm = { ID: id, DEPLOY_ID: "one-#{id}", TEMPLATE: { DISK: [fields] } }
    update(LCM_STATE: STATES[:running])
    tm(persistent ? 'ln' : 'clone', "front:one-#{id}", "#{A}:#{disk}", id, 100, **options)
    persistent ? "one-#{id}" : "one-#{id}-#{id}-0"
  end

  def move(state, from, to, path = disk, **options)
    update(LCM_STATE: STATES[state])
    tm('mv', "#{from}:#{path}", "#{to}:#{path}", @vm[:ID], 100, **options)
  end

  def migrate(phase, from, to, *system_driver, **options)
    tm("#{phase}migrate", from, to, folder, @vm[:ID], 0, *system_driver, input: [xml(VM: @vm)].pack('m0'), **options)
  end

  def test_images_are_imported_cloned_exported_and_removed
    file = "#{DIR}/files/Zoë's $(touch ran).qcow2"
    output('qemu-img', 'convert', '-f', 'raw', '-O', 'qcow2', pattern(1), file)
    assert_equal 'one-10 raw', ds('cp', 10, { PATH: file }, interrupt: true)
    assert_equal 'one-11 raw', ds('clone', 11, { PATH: 'one-10' }, interrupt: true)
    skerry('pool', 'create', 'second')
    ds('clone', 12, { PATH: 'one-10' }, { SKERRY_POOL: 'second' }, interrupt: true)
    assert_equal ['second', true], skerry('image', 'show', 'one-12').values_at('pool', 'closed')
    ds('rm', 10, interrupt: true)
    assert_equal %w[one-11 one-12], images('one-1')
    assert_holds 1, 'one-12'

    info = ds('export', 11, interrupt: true).scan(/<(\w+)><!\[CDATA\[(.*?)\]\]>/).to_h
    assert FileUtils.identical?(pattern(1), info['IMPORT_SOURCE'])
    assert_equal output('md5sum', pattern(1))[0, 32], info['MD5']
    output(*info['DISPOSE_CMD'].split)
    refute_path_exists info['IMPORT_SOURCE']
  end

  def test_empty_images_and_monitoring
    assert_equal 'site-20', ds('mkfs', 20, { SIZE: 3 }, { SKERRY_PREFIX: 'site' }, interrupt: true)
    assert contents('site-20') == "\0" * 3 * MIB
    ds('mkfs', 21, { SIZE: 8, FS: 'ext4' }, interrupt: true)
    File.binwrite("#{DIR}/ext4", contents('one-21'))
    output('e2fsck', '-fn', "#{DIR}/ext4")
    report = ds('monitor', 100)
    used, free, total = report.match(/\AUSED_MB=(\d+)\nFREE_MB=(\d+)\nTOTAL_MB=(\d+)\z/).captures.map(&:to_i)
    assert_includes 100..512, free
    assert_equal total, used + free
  end

  def test_files_are_left_to_the_stock_drivers
    assert_equal 'stock stat 22', ds('stat', 22)
    @vm = { ID: 22 }
    update(TEMPLATE: { DISK: { DISK_ID: 0, TYPE: 'fs', TM_MAD: 'skerry', SOURCE: 'one-21' } })
    %w[context mkimage mkswap monitor resize].each do |action|
      assert_equal "stock #{action} #{A}:#{disk} 8 22 100", disk_action(action, A, 8)
    end
    disk_action('snap_create', A, 0, refused: 'not stored in Skerry')
  end

  def test_bad_input_is_refused
    code = "$(touch #{DIR}/ran)"
    ds('mkfs', 30, { SIZE: 1 }, { SKERRY_PREFIX: code }, refused: 'invalid image name')
    ds('mkfs', 30, { SIZE: 1 }, { SKERRY_POOL: code }, refused: 'pool')
    ds('mkfs', 30, { SIZE: 1, FS: code }, refused: 'SUPPORTED_FS')
    ds('cp', 30, { PATH: "ssh://#{code}:/file" }, refused: 'special characters')
    refute_path_exists "#{DIR}/ran"

    File.write("#{DIR}/private", 'x' * 512)
    File.symlink("#{DIR}/private", "#{DIR}/files/link")
    ds('cp', 30, { PATH: "#{DIR}/files/link" }, refused: 'SAFE_DIRS')
    output('qemu-img', 'create', '-f', 'qcow2', '-F', 'raw', '-b', "#{DIR}/private", "#{DIR}/files/overlay")
    ds('cp', 30, { PATH: "#{DIR}/files/overlay" }, refused: 'refers to other files')
    ds('mkfs', 30, { SIZE: 1 })
    ds('mkfs', 30, { SIZE: 1, REGTIME: 2 }, refused: 'SKERRY_PREFIX')
  end

  def test_hosts_get_quoted_words_and_narrow_sudo_rules
    on A, "mkdir '/tmp/a;$(>ran)'"
    tm('delete', "#{A}:/tmp/a;$(>ran)", 31, 0)
    assert_empty on(A, 'ls /tmp').lines.grep(/ran/)
    on A, 'sudo -n -l -u skerry skerry image list; ! sudo -n -l skerry map one-31 --socket /tmp/socket'
  end

  def test_non_persistent_disk_is_resized_snapshotted_and_saved
    image = deploy(40, interrupt: true)
    assert_equal 4 * MIB, on(A, "vm check #{disk} 1; vm write #{disk} 2; blockdev --getsize64 #{disk}").to_i
    on A, "vm start #{disk} 256"
    disk_action('snap_create_live', A, 0, interrupt: true)
    assert_equal "domfsfreeze one-40\ndomfsthaw one-40", on(A, 'tail -n 2 virsh.log')
    disk_action('resize', A, 9, interrupt: true)
    assert_equal 9 * MIB, on(A, "blockdev --getsize64 #{disk}; vm write #{disk} 3 8; vm write #{disk} 3").to_i
    { 41 => -1, 42 => 0 }.each do |id, snapshot|
      disk_action('cpds', A, ds('mkfs', id, { FORMAT: 'save_as', SIZE: 9 }), snapshot, interrupt: true)
    end
    on A, 'vm progress; vm stop'

    disk_action('snap_revert', A, 0, interrupt: true)
    on A, "vm check #{disk} 2"
    disk_action('snap_delete', A, 0, interrupt: true)
    assert_empty snapshots(image)
    disk_action('delete', A, interrupt: true)
    assert_equal %w[one-40 one-41 one-42], images('one-4')
    { 'one-40' => 1, 'one-41' => 3, 'one-42' => 2 }.each { |name, number| assert_holds number, name }
  end

  def test_persistent_image_keeps_its_changes_and_snapshots
    ds('cp', 50, { PATH: pattern(1) })
    skerry('snapshot', 'create', 'one-50@base') # from a time when it was not persistent
    image = deploy(50, persistent: true, interrupt: true)
    tm('ln', 'front:one-50', "#{B}:#{disk}", 50, 100, refused: A)
    ds('rm', 50, refused: A)
    [0, 1].each do |snapshot|
      disk_action('snap_create', A, snapshot)
      on A, "vm write #{disk} #{snapshot + 2}"
    end
    disk_action('snap_create', A, 2, interrupt: true)
    disk_action('mvds', A, image, interrupt: true)
    assert_empty attached(image)
    assert_holds 3, image

    ds('snap_delete', 50, { TARGET_SNAPSHOT: 2 }, interrupt: true)
    assert_equal %w[0 1], snapshots(image)
    ds('snap_revert', 50, { TARGET_SNAPSHOT: 0 }, interrupt: true)
    assert_holds 1, image
    ds('snap_flatten', 50, { TARGET_SNAPSHOT: 1 }, interrupt: true)
    assert_holds 2, image
    assert_empty snapshots(image)
  end

  # What a reboot does: the mapping is gone, the files stay, and systemd starts the enabled units.
  def lose_and_boot(host, image)
    wants = 'etc/systemd/system/multi-user.target.wants'
    on "root@#{host}", "tar -C / -cf kept var/lib/skerry/maps #{wants}; skerry unmap #{image}; test ! -e #{disk}; " \
                       "tar -C / -xf kept; cd /#{wants}; systemctl start skerry-map@*"
  end

  def test_cold_migration_undeployment_and_reboot
    image = deploy(60)
    on A, "vm write #{disk} 2; cp /x/pattern3 #{folder}/checkpoint"
    move(:migrating, A, B, interrupt: true)
    2.times { move(:migrating, A, B, folder) }
    move(:migrating, B, B, folder)
    on A, "test ! -e #{folder}"
    assert_equal [B], attached(image)
    move(:undeploying, B, 'front')
    assert_empty attached(image)
    move(:resuming, 'front', B)
    lose_and_boot(B, image)
    on B, "vm check #{disk} 2; cmp /x/pattern3 #{folder}/checkpoint"
    disk_action('delete', B)
  end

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

  def while_frozen(host)
    signal('STOP', "#{host}.pid")
    yield
  ensure
    signal('CONT', "#{host}.pid")
  end

  def test_recovery_fences_the_failed_host
    image = deploy(80)
    on A, "vm start #{disk} 0"
    expected = while_frozen(A) do
      move(:recovering, A, B, interrupt: true)
      move(:recovering, A, B, folder)
      on B, "vm verify #{disk} 3; vm write #{disk} 2"
      contents(image)
    end
    on A, '! vm progress'
    assert expected == contents(image)
    assert_equal [B], attached(image)

    while_frozen(B) { disk_action('delete', B, log: /\AWARN: #{B} does not answer/) }
    assert_equal %w[one-80], images('one-80')
  end

  def test_live_migration_with_mixed_datastores_and_a_node_killed
    image = deploy(90)
    on A, "cp /x/pattern2 #{folder}/disk.3; vm start #{disk} 0" # the context disk
    migrate('pre', A, B)
    migrate('fail', A, B, interrupt: true)
    on B, "test ! -e #{folder}"
    assert_equal [A], attached(image)

    migrate('pre', A, B, interrupt: true)
    signal('KILL', 'n3/pid')
    on B, "cmp /x/pattern2 #{folder}/disk.3; vm start #{disk} #{on A, 'vm progress; vm stop'}"
    migrate('post', A, B, interrupt: true)
    assert_equal [B], attached(image)

    @vm[:TEMPLATE][:DISK].unshift({ DISK_ID: 1, TM_MAD: 'ssh', SOURCE: '/file' }, { DISK_ID: 2, TYPE: 'swap' })
    migrate('pre', B, A, refused: 'volatile disk 2')
    migrate('pre', B, A, 'ssh')
    assert_equal 'disk.0', on(A, "ls #{folder}; vm start #{disk} #{on B, 'vm progress; vm stop'}")
    migrate('post', B, A, 'ssh')
    on A, "vm progress; count=$(vm stop); vm verify #{disk} $count"
    assert_equal [A], attached(image)
  end
end
