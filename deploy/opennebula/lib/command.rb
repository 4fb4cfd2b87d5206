# frozen_string_literal: true

require 'open3'

module Skerry
  # A failure for OpenNebula's log: what, why, and what to do.
  class Error < StandardError
    attr_reader :status

    def initialize(message, status = nil)
      super(message)
      @status = status
    end
  end

  # Programs on the front end. None is run through a shell, and none writes to OpenNebula's log.
  module Command
    module_function

    # Returns the program's output. `input` is a string.
    def run(*words, input: '', env: {})
      output, errors, status = Open3.capture3(env, *words, stdin_data: input)
      check(words, status, errors)
      output
    end

    # Runs a pipeline. `redirections` are those of Process.spawn.
    def pipe(*commands, **redirections)
      IO.pipe do |reader, writer|
        waiters = Open3.pipeline_start(*commands, in: File::NULL, out: File::NULL, err: writer, **redirections)
        writer.close
        errors = reader.read
        commands.zip(waiters) { |words, waiter| check(words, waiter.value, errors) }
      end
    end

    def check(words, status, errors)
      return if status.success?

      lines = errors.scrub.lines.map { |line| line.strip.delete_prefix('error: ') }.reject(&:empty?)
      lines << "#{words.grep(String).join(' ')} failed (#{status})" if lines.empty?
      raise Error.new(lines.join('; '), status.exitstatus)
    end
  end
end
