"""Most disks are encrypted, and none of those may ever show what clients wrote."""

import itertools
import re
import secrets
from pathlib import Path

REWRAP = "POST osds/{name}/rewrap"
KEYS = "cluster", "first", "second"
# A sector's stamp (Subject.payload), a database, a block of a store's log, and an entry of a log device.
STAMP = rb"<w\d+\+\d{4,}>"
PLAINTEXT = STAMP, rb"SQLite format 3", rb"SKRB[\x04\x05]\0\0\0", rb"SKERRYLE"


def plaintext_in(path):
    """Two matches of a pattern, since gigabytes of ciphertext may have one by chance."""
    data = path.read_bytes()
    return [pattern for pattern in PLAINTEXT if any(itertools.islice(re.finditer(pattern, data), 1, None))]


class Encryption:
    def __init__(self, soak):
        self.soak, self.logs, self.plain = soak, soak.folder / "ssd", []
        self.soak.advice.intended.add("DISK_NOT_ENCRYPTED")  # one disk in five is the scan's control
        self.soak.advice.intended.add("DISK_KEY_OLD")  # a disk may be away during a rotation
        self.kinds = itertools.repeat({})

    def set_up(self):
        if REWRAP not in self.soak.admin.routes:
            return
        self.logs.mkdir()
        (self.soak.folder / "keys").mkdir()
        for name in KEYS[1:]:
            (self.soak.folder / "keys" / name).write_text(secrets.token_hex(32))
        self.soak.admin("PATCH", "settings/disk.encrypt", {"value": "on"})
        self.kinds = itertools.cycle(({}, {"log": str(self.logs)}, {"encrypt": False}, {"key_name": KEYS[1]}, {}))

    def options_for(self, path):
        options = next(self.kinds)
        if options.get("encrypt") is False:
            self.plain.append(Path(path))
        return options

    def check_control(self):
        """While the first unencrypted disk is full: it may be drained later."""
        if self.logs.exists():
            assert STAMP in plaintext_in(self.plain[0]), "the scan finds no client data on an unencrypted disk"
            self.soak.journal.count("scanned", "unencrypted disks with plaintext")

    def scan(self):
        """Removed disks too."""
        if not self.logs.exists():
            return
        for kind, paths in ("disks", set(self.soak.folder.glob("disk*")) - set(self.plain)), ("log devices", set(self.logs.iterdir())):
            assert paths, f"there are no encrypted {kind}"
            for path in paths:
                found = plaintext_in(path)
                assert not found, f"{path.name} has plaintext: {found}"
                self.soak.journal.count("scanned", f"encrypted {kind}")
