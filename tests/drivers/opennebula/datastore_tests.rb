# frozen_string_literal: true

# The tests of drivers_test.rb that need no host.
class DriversTest < Minitest::Test
  def test_images_are_imported_cloned_exported_and_removed
    file = "#{DIR}/files/Zoë's $(touch ran).qcow2"
    output('qemu-img', 'convert', '-f', 'raw', '-O', 'qcow2', pattern(1), file)
    assert_equal 'one-10 raw', ds('cp', 10, { PATH: file }, interrupt: true)
    assert_equal 'one-11 raw', ds('clone', 11, { PATH: 'one-10' }, interrupt: true)
    output(ENV.fetch('TEST_SKERRY'), '--dir', "#{DIR}/n1", 'pool', 'create', 'second')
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

  # The drivers start their snapshots together, as they can on a front end with a core for each.
  def in_step(ids, &)
    gate = File.open(FileUtils.mkdir("#{DIR}/gate").first)
    gate.flock(File::LOCK_EX)
    threads = ids.map { |id| Thread.new(id, &) }
    eventually('all drivers are at the gate') { Dir.children(gate.path).size == ids.size }
    gate.close
    threads.each(&:join)
  ensure
    FileUtils.rm_r("#{DIR}/gate")
  end

  def test_one_image_is_cloned_many_times_at_once
    ds('cp', 200, { PATH: pattern(1) })
    in_step(201..210) { |id| ds('clone', id, { PATH: 'one-200' }) }
    (201..210).each { |id| assert_holds 1, "one-#{id}" }

    fields = { DISK_ID: 0, TYPE: 'BLOCK', TM_MAD: 'skerry', SOURCE: 'one-200', SIZE: 1, CLONE: 'YES' }
    in_step(211..220) do |id|
      record('vm', ID: id, TEMPLATE: { DISK: fields })
      # The clone is made before the host is needed. Ten mappings would take an emulated host minutes.
      tm('clone', 'front:one-200', "absent:/#{id}/disk.0", id, 100, refused: 'cannot reach absent')
    end
    (211..220).each { |id| assert_holds 1, "one-200-#{id}-0" }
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

  def test_another_installation_cannot_remove_or_change_an_image
    other = { REGTIME: 2, TARGET_SNAPSHOT: 0 }
    assert_equal 'one-25', ds('mkfs', 25, { FORMAT: 'save_as', SIZE: 1, **other }) # creates nothing yet
    ds('cp', 25, { PATH: pattern(1) })
    skerry('snapshot', 'create', 'one-25@0')
    %w[snap_delete snap_revert snap_flatten export].each { |action| ds(action, 25, other, refused: 'another') }
    ds('rm', 25, other, log: /\AWARN: /)
    assert_equal %w[0], snapshots('one-25')
    assert_holds 1, 'one-25'
  end

  def test_another_installation_finds_the_label_on_a_saved_image
    ds('cp', 26, { PATH: pattern(1) })
    record('image', ID: 27, REGTIME: 1)
    record('vm', ID: 26, TEMPLATE: { DISK: { DISK_ID: 0, TM_MAD: 'skerry', SOURCE: 'one-26', SAVE: 'YES' } })
    tm('cpds', 'absent:/26/disk.0', 'one-27', -1, 26, 100)
    ds('rm', 27, { REGTIME: 2 }, log: /\AWARN: /)
    assert_holds 1, 'one-27'
    ds('rm', 27)
    assert_empty images('one-27')
  end

  def test_another_installation_does_not_discard_an_import_in_progress
    request = xml(DS_DRIVER_ACTION_DATA: { IMAGE: { ID: 28, REGTIME: 1, PATH: pattern(1) }, DATASTORE: DATASTORE })
    assert_equal :killed, execute('datastore/skerry/cp', [28], [request].pack('m0'), 1).last
    unfinished = images('one-28')
    refute_empty unfinished
    ds('cp', 28, { PATH: pattern(2), REGTIME: 2 })
    assert_equal ['one-28', *unfinished], images('one-28')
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
end
