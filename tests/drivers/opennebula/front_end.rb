# frozen_string_literal: true

require 'fileutils'
require 'json'
require 'open3'

# Stands in for OpenNebula, which Debian does not have: its records, its folders, and the way it calls drivers.
module FrontEnd
  DIR = ENV.fetch('TEST_DIR')
  ONE = "#{DIR}/one".freeze
  REMOTES = "#{ONE}/var/remotes".freeze
  DATASTORE = { ID: 100, DS_MAD: 'skerry', TYPE: 0,
                TEMPLATE: { RESTRICTED_DIRS: '/', SAFE_DIRS: "#{DIR}/files", STAGING_DIR: "#{ONE}/staging" } }.freeze
  SHOW = "for id; do :; done; cat #{ONE}/records/${0##*/one}-$id".freeze
  STOCK = 'echo "stock ${0##*/} $*"'
  PROGRAMS = {
    'bin/onevm' => SHOW, 'bin/oneimage' => SHOW, 'bin/onedatastore' => SHOW,
    'var/remotes/datastore/downloader.sh' => 'while [ "$1" != -- ]; do shift; done; cat "$2"',
    'var/remotes/datastore/archive/ls' => "cat #{ONE}/records/increment$2",
    'var/remotes/datastore/fs/stat' => STOCK,
    **%w[context mkimage mkswap monitor resize].to_h { |action| ["var/remotes/tm/shared/#{action}", STOCK] }
  }.freeze

  def self.install
    FileUtils.mkdir_p(%w[records staging var/remotes/tm/skerry var/remotes/datastore/skerry].map { "#{ONE}/#{_1}" })
    Dir.glob('*/skerry/*', base: "#{DIR}/root/var/lib/one/remotes") do |action|
      File.symlink("#{DIR}/root#{File.readlink("#{DIR}/root/var/lib/one/remotes/#{action}")}", "#{REMOTES}/#{action}")
    end
    PROGRAMS.each do |path, script|
      FileUtils.mkdir_p(File.dirname("#{ONE}/#{path}"))
      File.write("#{ONE}/#{path}", "#!/bin/sh\n#{script}\n", perm: 0o755)
    end
    ENV.update('ONE_LOCATION' => ONE, 'PATH' => "#{ONE}/bin:#{ENV.fetch('PATH')}")
  end

  def xml(value)
    return "<![CDATA[#{value}]]>" unless value.is_a?(Hash)

    value.map { |tag, items| [items].flatten.map { |item| "<#{tag}>#{xml(item)}</#{tag}>" } }.join
  end

  def record(kind, fields) = File.write("#{ONE}/records/#{kind}-#{fields[:ID]}", xml(kind.upcase => fields))

  # Returns the action's output, its errors, and :ok, :failed or :killed. It is killed after `steps` changes.
  def execute(action, args, input, steps)
    File.write("#{DIR}/steps", "#{steps}\n")
    output, errors, status = Open3.capture3('sh', '-c', 'export TEST_DRIVER_PID=$$; exec "$@"', 'sh',
                                            "#{REMOTES}/#{action}", *args.map(&:to_s), stdin_data: input)
    [output.chomp, errors, { true => :ok, false => :failed, nil => :killed }[status.success?]]
  end

  # With `interrupt`, the action is killed after its first change, its repetition after the second, and so on.
  def act(action, args, input, interrupt: false, refused: nil, log: /\A\z/)
    steps = interrupt ? 1 : 0
    steps += 1 while (result = execute(action, args, input, steps)).last == :killed
    output, errors, outcome = result
    assert_equal refused ? :failed : :ok, outcome, "#{action}: #{errors}"
    assert_match refused ? /\Askerry \w+: .*#{refused}.*\n\z/ : log, errors
    refute_equal 1, steps, "#{action} was never interrupted"
    output
  end

  def ds(action, id, image = {}, template = {}, **options)
    datastore = DATASTORE.merge(TEMPLATE: DATASTORE[:TEMPLATE].merge(template))
    request = xml(DS_DRIVER_ACTION_DATA: { IMAGE: { ID: id, REGTIME: 1, SOURCE: "one-#{id}", **image },
                                           DATASTORE: datastore })
    act("datastore/skerry/#{action}", [id], [request].pack('m0'), **options)
  end

  def tm(action, *args, input: '', **options) = act("tm/skerry/#{action}", args, input, **options)

  def output(*command, **options)
    text, status = Open3.capture2e(*command, binmode: true, **options)
    assert status.success?, "#{command.join(' ')}: #{text}"
    text
  end

  def on(host, command) = output('ssh', '--', host, "set -e; #{command}").chomp
  def skerry(*args) = JSON.parse(output('skerry', *args, '-o', 'json'))
  def signal(name, pid_file) = Process.kill(name, Integer(File.read("#{DIR}/#{pid_file}")))
end
