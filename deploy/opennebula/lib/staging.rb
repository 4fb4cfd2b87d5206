# frozen_string_literal: true

require 'json'
require 'shellwords'
require 'tmpdir'
require_relative 'one'

module Skerry
  # A temporary folder on the front end, in which a file is prepared for import.
  class Staging
    URL = %r{\A[a-z][a-z0-9+]*://}
    # OpenNebula's downloader evaluates parts of all other URLs in a shell.
    SAFE_URL = %r{\Ahttps?://|#{URL}\w[\w.,:/@=?%+-]*\z|\Alxd://[\w.,:/=?&-]+\z}

    def self.parent(datastore) = datastore['TEMPLATE/STAGING_DIR'] || '/var/tmp'
    def self.open(datastore) = Dir.mktmpdir('skerry-', parent(datastore)) { |folder| yield new(folder) }

    def initialize(folder)
      @file = "#{folder}/image"
    end

    def download(source, *options, env: {})
      if source.match?(URL) && !source.match?(SAFE_URL)
        raise Error, "#{source.inspect} contains special characters; rename the file, or serve it over HTTP"
      end

      Command.pipe([env, "#{One::REMOTES}/datastore/downloader.sh", *options, '--', source, '-'], out: @file)
      @file
    end

    def download_raw(...)
      info = JSON.parse(Command.run('qemu-img', 'info', '--output=json', download(...)))
      return @file if %w[raw luks].include?(info['format'])
      raise Error, 'the image refers to other files; flatten it with qemu-img convert' unless self_contained?(info)

      Command.run('qemu-img', 'convert', '-f', info['format'], '-O', 'raw', @file, "#{@file}.raw")
      "#{@file}.raw"
    end

    def make_file_system(type, size)
      supported = (One.setting('datastore/datastore.conf', 'SUPPORTED_FS') || 'ext4').split(',')
      unless supported.include?(type)
        raise Error, "file system #{type.inspect} is not in SUPPORTED_FS; use one of #{supported.join(', ')}"
      end

      File.open(@file, 'w') { |file| file.truncate(size) }
      options = One.setting('datastore/datastore.conf', "FS_OPTS_#{type}").to_s.shellsplit
      Command.run("/sbin/mkfs.#{type}", *options, @file)
      @file
    end

    private

    # Converting any other image would copy files of the front end into a user's disk.
    def self_contained?(info)
      details = info.dig('format-specific', 'data') || {}
      return false if info['backing-filename'] || details['data-file']

      details.fetch('extents', []).all? { |extent| extent['filename'] == @file }
    end
  end
end
