# shellcheck shell=bash
# Damages blocks on the disks of a demo cluster with three nodes. Source it after lib.sh.

# flip START_IN_HEX TEXT: one bit of each block, on any disk, that begins so and has the text.
flip() {
    python3 - "$@" "$(disk_of 0)" "$(disk_of 1)" "$(disk_of 2)" <<'PYTHON' || fail "no block has $2"
import os, sys
start, text, flipped = bytes.fromhex(sys.argv[1]), sys.argv[2].encode(), 0
for path in sys.argv[3:]:
    f, at = os.open(path, os.O_RDWR), 0
    while True:
        try:
            at = os.lseek(f, at, os.SEEK_DATA) // 4096 * 4096
        except OSError:
            break
        data = os.pread(f, 1 << 20, at)
        for k in range(0, len(data), 4096):
            if data.startswith(start, k) and text in data[k:k + 4096]:
                os.pwrite(f, bytes([data[k + 2000] ^ 1]), at + k + 2000)
                flipped += 1
        at += len(data)
    os.fsync(f)
sys.exit(flipped == 0)
PYTHON
}
