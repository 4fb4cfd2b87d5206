# frozen_string_literal: true

require 'minitest/autorun'
require 'front_end'

FrontEnd.install

# One step of a release's OpenNebula drivers during an upgrade. It imports an image, which the next step uses.
class ReleasedTest < Minitest::Test
  include FrontEnd

  STEP = Integer(ENV.fetch('STEP'))

  def pattern(step) = step.chr * (1 << 18)

  def image(action, id, **fields)
    ds(action, id, { SOURCE: "load-one-#{id}", **fields }, { SKERRY_PREFIX: 'load-one' })
  end

  def test_an_image_is_imported
    File.binwrite(file = "#{DIR}/files/image", pattern(STEP))
    assert_equal "load-one-#{STEP} raw", image('cp', STEP, PATH: file)
    assert_match(/^FREE_MB=[1-9]/, ds('monitor', 100))
  end

  def test_the_last_steps_image_is_cloned_exported_and_removed
    skip 'this is the first step' if STEP == 1
    image('clone', 100 + STEP, PATH: "load-one-#{STEP - 1}")
    image('rm', STEP - 1)
    assert pattern(STEP - 1) == File.binread(image('export', 100 + STEP)[/<IMPORT_SOURCE><!\[CDATA\[(.*?)\]\]>/, 1])
    image('rm', 100 + STEP)
  end
end
