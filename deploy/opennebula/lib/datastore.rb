# frozen_string_literal: true

require_relative 'image'
require_relative 'staging'

module Skerry
  # The datastore driver: each public method is an action. The request comes on standard input.
  class Datastore
    class Foreign < Error; end

    def initialize
      @encoded = $stdin.read
      @request = Record.parse(@encoded.unpack1('m'))
      @datastore = @request.all('DATASTORE').first
    end

    def cp(id)
      source = permitted(@request.fetch('IMAGE/PATH'))
      image = create(id) do |target|
        import(target) { |staging| staging.download_raw(source, *download_options, env: { 'DRV_ACTION' => @encoded }) }
      end
      puts "#{image} raw"
    end

    def mkfs(id)
      size = @request.number('IMAGE/SIZE') * MIB
      image = create(id) do |target|
        next if @request['IMAGE/FORMAT'] == 'save_as' # cpds creates it
        next import(target) { |staging| staging.make_file_system(@request['IMAGE/FS'], size) } if @request['IMAGE/FS']

        Cluster.run('image', 'create', target, size, '--pool', pool, '--closed', '--labels', label)
      end
      puts image
    end

    def clone(id)
      source = Image.new(@request.fetch('IMAGE/PATH'))
      image = create(id) do |target|
        next target.clone_from(source, '--labels', label) if source.info['pool'] == pool

        publish(target) { |copy| Cluster.run('image', 'copy', source, copy, '--pool', pool) }
      end
      puts "#{image} raw"
    end

    # Another installation can have the name only if this image is gone, or was never made.
    def rm(_id)
      image.delete('--if-unused') if @request['IMAGE/SOURCE']
    rescue Foreign => e
      warn "WARN: nothing was deleted: #{e.message}"
    end

    def monitor(_id)
      used, free = Cluster.run('pool', 'show', pool).values_at('stored_bytes', 'free_bytes').map { |n| n.to_i / MIB }
      puts "USED_MB=#{used}", "FREE_MB=#{free}", "TOTAL_MB=#{used + free}"
    end

    # For a marketplace, which removes the file once it has uploaded it.
    def export(_id)
      folder = Dir.mktmpdir('skerry-', Staging.parent(@datastore))
      image.export(file = "#{folder}/image")
      fields = { IMPORT_SOURCE: file, MD5: Command.run('md5sum', file)[/\h{32}/], SIZE: File.size(file).fdiv(MIB).ceil,
                 FORMAT: 'raw', DISPOSE: 'YES', DISPOSE_CMD: ['rm', '-r', folder].shelljoin }
      puts "<IMPORT_INFO>#{fields.map { |tag, text| "<#{tag}><![CDATA[#{text}]]></#{tag}>" }.join}</IMPORT_INFO>"
    ensure
      FileUtils.rm_rf(folder) if folder && !fields
    end

    def snap_delete(_id) = image.delete_snapshot(snapshot)
    def snap_revert(_id) = image.rollback(snapshot)

    # The chosen snapshot is deleted last, so that an interrupted run can start over.
    def snap_flatten(_id)
      numbered = image.snapshots.grep(/\A\d+\z/)
      return if numbered.empty?

      image.rollback(snapshot)
      (numbered - [snapshot] + [snapshot]).each { |name| image.delete_snapshot(name) }
    end

    private

    def pool = @datastore['TEMPLATE/SKERRY_POOL'] || 'default'
    def snapshot = @request.number('IMAGE/TARGET_SNAPSHOT').to_s

    # Tells the result of an earlier attempt from somebody else's image of the same name.
    def label = Image.owner_label(@request.all('IMAGE').first)

    # Release 0.5 left saved and restored images without a label.
    def image
      @image ||= Image.new(@request.fetch('IMAGE/SOURCE')).tap do |source|
        next if [nil, label].include?(source.owner_label)

        raise Foreign, "#{source} belongs to another OpenNebula; if it is this one's, give it the label #{label}"
      end
    end

    # Two installations may be creating an image of this name at once, so each has its own staging image.
    def publish(target, &) = Image.new("#{target}.#{@request.number('IMAGE/REGTIME')}").stage(label, &).rename(target)

    def create(id)
      target = Image.new("#{@datastore['TEMPLATE/SKERRY_PREFIX'] || 'one'}-#{Integer(id)}")
      existing = target.find
      if existing && target.owner_label != label
        raise Error, "#{target} already exists in Skerry; another OpenNebula may own it; set a different SKERRY_PREFIX"
      end

      yield target unless existing
      target
    end

    def import(target)
      Staging.open(@datastore) do |staging|
        file = yield staging
        publish(target) { |copy| copy.import(file, pool) }
      end
    end

    def download_options
      options = { '--md5' => @request['IMAGE/TEMPLATE/MD5'], '--sha1' => @request['IMAGE/TEMPLATE/SHA1'],
                  '--limit' => @datastore['TEMPLATE/LIMIT_TRANSFER_BW'] }.compact.flatten
      @datastore.yes?('TEMPLATE/NO_DECOMPRESS') ? [*options, '--nodecomp'] : options
    end

    # Applies RESTRICTED_DIRS and SAFE_DIRS, with the defaults of OpenNebula's own drivers.
    def permitted(source)
      return source if source.match?(Staging::URL) && !File.exist?(source)
      raise Error, "cannot read #{source} on the front end; check the image's PATH" unless File.readable?(source)

      path = File.realpath(source)
      safe, restricted = %w[SAFE_DIRS RESTRICTED_DIRS].map { |key| @datastore["TEMPLATE/#{key}"].to_s.split }
      restricted += [File.dirname(One::REMOTES), One::ETC, Dir.home].map { |folder| "#{folder}/" }
      return path if path.start_with?(*safe) || !path.start_with?(*restricted)

      raise Error, "cannot import #{source}; it is in a restricted folder; move it to one of the datastore's SAFE_DIRS"
    end
  end
end
