"""What random_faults.py knows about a repository's restore points, and the rules by which it judges them.

1. A point that is listed `ok` at the end of a successful run restores whole.
2. An intact point stays listed, and restores whole, until it is forgotten or its time has come.
3. A restore or an extraction that reports success has delivered the point that was asked for, byte for byte.

The test also damages stored files between commands. What can be demanded then:

- A lost file excuses nothing under rule 1, because a run can see the loss in a listing.
- A flipped bit shows only when it is read. It excuses a failed restore under rule 1 if that restore has downloaded the bit, and
  Skerry has not *seen* it before. Skerry has seen it once a verification has passed or has reported damage after downloading it,
  once it has failed a restore, or once a run has read the head that it is in. The record of that may be in a head, so damage to
  any head makes all flips unseen again.
- A point is *intact* if it has restored whole, and neither its own file nor a pack which that restore read was ever damaged.
  Damage to the marker or to another point's file leaves it intact, and so does a delete marker.
- Under `--keep last=N`, a point's time has come when N newer points have been stored, even by runs that failed, and one of those
  is a *successor*: it restores whole, fails only on an unseen flip, or is listed as `partial`.
"""

import dataclasses
import re
import time


class Violation(Exception):
    pass


def demand(is_true, rule, text):
    if not is_true:
        raise Violation(f"{rule}: {text}")


@dataclasses.dataclass
class Point:
    number: int
    contents: dict  # of each image and volume, by name
    time: float  # after it was made, and before the next one
    was_ok: bool = False  # otherwise it may be partial, with other contents
    is_successor: bool = False
    is_harmed: bool = False
    is_released: bool = False  # it may go: its time has come, or `backup forget` was tried, and not refused for its lock
    is_forgotten: bool = False
    packs: set | None = None  # those that a restore reads; None until it has restored whole

    @property
    def is_protected(self):
        return self.packs is not None and not self.is_harmed and not self.is_released


@dataclasses.dataclass
class Damage:
    """The file `key` was lost, or one bit of it was flipped."""

    key: str
    versions: list  # all that were lost, or the one that was flipped
    offset: int | None = None  # of the flip
    is_seen: bool = False
    is_recent: bool = True  # no run has succeeded since

    def toggle_bit(self):
        data = bytearray(self.versions[0].data)
        data[self.offset] ^= 1
        self.versions[0].data = bytes(data)


class Ledger:
    def __init__(self, server, prefix, restore):
        """restore(number) returns the contents of the images and volumes that restore, and the error of another one or None."""
        self.server, self.prefix, self.restore = server, prefix, restore
        self.points, self.damages = {}, []
        self.restores = self.excused = 0

    def key_of(self, number):
        return f"{self.prefix}runs/{number:016x}-ffffffff.point"

    def is_pack(self, key):
        return key.startswith(f"{self.prefix}packs/")

    def note_points(self, listed, contents):
        """Registers the points that a command has stored or listed. Returns whether a new one is not listed."""
        with self.server.mutex:
            stored = {int(match[1], 16) for key in self.server.uploaded if (match := re.search(r"/runs/(\w{16})-f{8}\.point$", key))}
        new = (stored | set(listed)) - set(self.points)
        self.points |= {number: Point(number, contents, time.time()) for number in new}
        for number, state in listed.items():
            self.points[number].was_ok |= state == "ok"
            self.points[number].is_successor |= state == "partial"
        return not new <= set(listed)

    # ---- Damage that the test inflicts ----

    def lose(self, key):
        self.note_damage(Damage(key, self.server.files.pop(key)))

    def flip(self, key, rng):
        """Flips a bit in the range that was downloaded last, since the rest of a pack may be garbage."""
        version = next(version for version in self.server.files[key] if version.data)
        parts = [range(len(version.data)), *(part for _, read, part in self.server.downloads if read is version)]
        damage = Damage(key, [version], parts[-1][int(rng.random() * len(parts[-1]))])
        damage.toggle_bit()
        self.note_damage(damage)

    def note_damage(self, damage):
        for earlier in self.damages:
            earlier.is_seen &= "/runs/" not in damage.key
        self.damages.append(damage)
        for point in self.points.values():
            self.note_harm(point)

    def note_harm(self, point):
        files = {self.key_of(point.number), *(point.packs or ())}
        point.is_harmed |= any(damage.key in files for damage in self.damages)

    def repair(self, damage):
        """Puts the file back as it was, as from a copy, unless Skerry has replaced it."""
        self.damages.remove(damage)
        with self.server.mutex:
            if damage.offset is None:
                self.server.files.setdefault(damage.key, damage.versions)
            else:
                damage.toggle_bit()

    def unseen_flips(self, downloads):
        return [damage for damage in self.damages if damage.offset is not None and not damage.is_seen and
                any(version is damage.versions[0] and damage.offset in part for _, version, part in downloads)]

    def note_verification(self, has_passed, downloads):
        for damage in self.damages if has_passed else self.unseen_flips(downloads):
            damage.is_seen = True

    def note_successful_run(self, downloads):
        for damage in self.unseen_flips(downloads):
            damage.is_seen |= not self.is_pack(damage.key)
        for damage in self.damages:
            damage.is_recent = False

    # ---- The rules. The server has no passing faults while they are checked. ----

    def check_contents(self, point, contents, how):
        wrong = [name for name in contents if contents[name] != point.contents[name]]
        demand(not wrong, "rule 3", f"{how} succeeded, but {wrong} is not as it was in point {point.number}")

    def try_point(self, point):
        """Restores it. Returns an error or None, and the unseen flips that the restore has downloaded."""
        first = len(self.server.downloads)
        contents, error = self.restore(point.number)
        downloads = self.server.downloads[first:]
        self.check_contents(point, contents, "a restore")
        flips = self.unseen_flips(downloads)
        point.is_successor |= error is None or bool(flips)
        if error is None:
            self.restores += 1
            point.packs = {key for key, _, _ in downloads if self.is_pack(key)}
            self.note_harm(point)
        return error, flips

    def check_listed(self, listed):
        """Rule 1. Returns the numbers of the points that have restored whole."""
        whole, seen = set(), []
        for number in (number for number, state in listed.items() if state == "ok"):
            error, flips = self.try_point(self.points[number])
            if error is None:
                whole.add(number)
                continue
            demand(flips, "rule 1", f"point {number} is listed ok after a successful run, but does not restore: {error}")
            self.excused += 1
            seen += flips if len(flips) == 1 else []  # of several flips, any may be the cause
        for damage in seen:
            damage.is_seen = True
        return whole

    def check_kept(self, listed, keep, whole):
        """Rule 2. `keep` is the N of the last command's `last=N`, or None. The points in `whole` have just been restored."""
        for number, point in sorted(self.points.items(), reverse=True):
            newer = [other for other in self.points.values() if other.number > number and not other.is_forgotten]
            point.is_released |= keep is not None and len(newer) >= keep and any(other.is_successor for other in newer)
            if point.is_protected and number not in whole:
                error = self.try_point(point)[0] or (None if number in listed else "it restores, but is not listed")
                demand(error is None, "rule 2", f"the intact point {number} is lost, under last={keep}, with {listed}: {error}")
            elif listed.get(number) == "ok" and not point.is_successor:  # a run that has failed may have made a good point
                self.try_point(point)
