#!/bin/bash
# Images of release 0.3, and their snapshots and clones, keep their physical block size over NVMe, while new ones get 4 KiB.
# An attachment of that release can be given a secret.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
release_start cd3ead54 --size 256M

expect_block_size() { # BYTES IMAGE...
    python3 - "$dir/demo" "$@" <<'END' || fail "expected: $*"
import sys
from nvme_host import Controller, Demo
demo = Demo(sys.argv[1])
for name in sys.argv[3:]:
    c = Controller(demo.portals[0], demo.attach(name))
    assert (c.identify(0)[36] + 1) * 512 == int(sys.argv[2]), name
END
}
attach() { cli image attach attached nqn.2014-08.org.example:host --from 127.0.0.1 "$@" >/dev/null; }

cli image create old 8M >/dev/null
cli image create attached 8M >/dev/null
attach

upgrade
python3 -c 'import nvme_dhchap; print(nvme_dhchap.new_secret())' >"$dir/secret"
attach --dhchap-secret-file "$dir/secret"
cli image create new 8M >/dev/null
for image in old new; do
    cli snapshot create $image@s >/dev/null
    cli image clone $image@s $image-clone >/dev/null
done
restart 0 # the sizes and the secret are read back from disk
expect_block_size 512 old old@s old-clone
expect_block_size 4096 new new@s new-clone
python3 - "$dir/demo" "$(cat "$dir/secret")" <<'END' || fail "no connection with the secret"
import sys
from nvme_dhchap import Dhchap
from nvme_host import Controller, Demo
demo = Demo(sys.argv[1])
for portal in demo.portals:
    Controller(portal, demo.attach("attached"), authenticate=Dhchap(sys.argv[2]))
END
