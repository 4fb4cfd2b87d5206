# frozen_string_literal: true

require 'minitest/autorun'
require_relative 'backup_tests'
require_relative 'datastore_tests'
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
  def deploy(id, persistent: false, mib: 4, pool: 'default', **options)
    ds('cp', id, { PATH: pattern(1) }, { SKERRY_POOL: pool })
    fields = { DISK_ID: 0, TYPE: 'BLOCK', TM_MAD: 'skerry', DATASTORE_ID: 100, SOURCE: "one-#{id}", SIZE: mib,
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

  def eventually(what)
    deadline = Time.now + 60
    sleep 1 until (holds = yield) || Time.now > deadline
    assert holds, what
  end

  def test_hosts_get_quoted_words_and_narrow_sudo_rules
    on A, "mkdir '/tmp/a;$(>ran)'"
    tm('delete', "#{A}:/tmp/a;$(>ran)", 31, 0)
    assert_empty on(A, 'ls /tmp').lines.grep(/ran/)
    on A, 'sudo -n -l -u skerry skerry image list; ! sudo -n -l skerry map one-31 --attach'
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
      record('image', ID: id, REGTIME: 1)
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

  def test_hosts_leave_the_lvm_and_raid_of_a_guest_alone
    image = deploy(74, mib: 16)
    on "root@#{A}", "vm format #{disk}"
    disk_action('snap_create', A, 0)
    disk_action('snap_revert', A, 0)
    back_up('', { MODE: 'FULL' })
    lose_and_boot(A, image)
    on "root@#{A}", "vm unprobed #{disk}"
    disk_action('delete', A)
  end

  def status = Open3.capture2e('skerry', 'status').first

  def test_running_mapping_learns_to_wait_for_space
    skerry('pool', 'create', 'small', '--pgs', '4')
    image = deploy(75, mib: 16, pool: 'small')
    # without the options that the driver adds
    on "root@#{A}", "skerry unmap #{image}; skerry map #{image} --attach --persist"
    on A, "dd if=/dev/urandom of=#{disk} bs=1M seek=14 count=2 oflag=direct; vm start #{disk} 2048"
    disk_action('resize', A, 17)
    on A, 'vm progress'

    skerry('pool', 'set', 'small', '--quota', '1M')
    disk_action('snap_create', A, 0) # now every write needs space
    eventually('status names the disk') { status.include?(image) }
    disk_action('delete', A, refused: 'waiting for space')
    skerry('pool', 'set', 'small', '--quota', 'none')
    last = on(A, 'vm progress; vm stop').to_i
    assert_equal [*2048...last], contents(image)[(8 * MIB)...(last * 4096)].split.map(&:to_i)
    disk_action('delete', A)
  end

  def while_frozen(host)
    signal('STOP', "#{host}.pid")
    yield
  ensure
    signal('CONT', "#{host}.pid")
  end

  def test_undeployment_fences_a_dead_host_which_later_cleans_up
    image = deploy(76)
    units = 'systemctl list-units --plain --no-legend "skerry-map@*"; find /var/lib/skerry/maps /etc/systemd/system'
    instance = on("root@#{A}", "systemd-escape #{skerry('image', 'show', image)['ref']}").sub(':', '\\\\x3a')
    assert_includes on("root@#{A}", units), "#{instance}.service"
    while_frozen(A) { move(:undeploying, A, 'front', log: /\AWARN: #{A} does not answer/) }
    assert_empty attached(image)
    eventually('the unit removes itself') { !on("root@#{A}", units).include?("#{instance}.") }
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

  def test_a_migration_fails_after_its_target_has_written
    deploy(91)
    on A, "vm write #{disk} 1"
    migrate('pre', A, B)
    on B, "vm write #{disk} 2"
    migrate('fail', A, B)
    on A, "vm write #{disk} 1"
  end

  def test_a_clone_keeps_the_rules_of_its_image_and_migrates_despite_writers_one
    ds('cp', 92, { PATH: pattern(1) })
    skerry('image', 'set', 'one-92', '--writers', 'one')
    skerry('image', 'allow', 'one-92', '10.77.0.101')
    image = deploy(92)
    on A, "vm start #{disk} 0"
    migrate('pre', A, B, refused: "skerry image allow #{image} 10.77.0.102")
    migrate('fail', A, B)
    assert_equal [A], attached(image)

    skerry('image', 'allow', image, '10.77.0.102')
    migrate('pre', A, B)
    on B, "vm start #{disk} #{on A, 'vm progress; vm stop'}"
    migrate('post', A, B)
    on B, "count=$(vm stop); vm verify #{disk} $count"
    disk_action('delete', B)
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
