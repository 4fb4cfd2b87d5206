# frozen_string_literal: true

require 'rexml/document'
require_relative 'command'

module Skerry
  # An element of OpenNebula's XML.
  class Record
    def self.parse(text) = new(REXML::Document.new(text).root || raise(Error, 'OpenNebula sent no XML'))

    def initialize(element)
      @element = element
    end

    # The text at an XPath, or nil if there is none.
    def [](path)
      text = @element.elements[path]&.texts&.map(&:value)&.join
      text unless text&.empty?
    end

    def fetch(path) = self[path] || raise(Error, "#{@element.name}/#{path} is missing from OpenNebula's XML")
    def number(path) = Integer(fetch(path), 10)
    def yes?(path) = self[path]&.upcase == 'YES'
    def all(path) = @element.get_elements(path).map { |element| Record.new(element) }
    def to_s = @element.to_s
  end

  # OpenNebula's installation on the front end.
  module One
    ACTION = File.expand_path($PROGRAM_NAME)
    REMOTES = File.dirname(ACTION, 3)
    ETC = ENV['ONE_LOCATION'] ? "#{ENV.fetch('ONE_LOCATION')}/etc" : '/etc/one'

    module_function

    def show(kind, id, *options) = Record.parse(Command.run("one#{kind}", 'show', '-x', *options, Integer(id).to_s))

    # A variable from one of the shell-style files in remotes/etc.
    def setting(file, name)
      path = "#{REMOTES}/etc/#{file}"
      return unless File.exist?(path)

      File.read(path).scan(/^(?:export +)?#{Regexp.escape(name)}=["']?([^"'\n]+)/).dig(-1, 0)
    end

    # Hands the current action over to OpenNebula's own driver for files.
    def stock_action
      driver = ACTION.start_with?("#{REMOTES}/tm/") ? 'tm/shared' : 'datastore/fs'
      exec("#{REMOTES}/#{driver}/#{File.basename(ACTION)}", *ARGV)
    end
  end
end
