"""What all workloads share. A subject is something stored, with its model and its client: an image, a volume, a bucket."""

import contextlib
import threading
import time

from journal import Skip
from monitor import WAIT_TICKS

SECTOR = 512


class Busy(Exception):
    """The server asks the client to try again, which counts as waiting."""


class NoSpace(AssertionError):
    """A finding, unless the operation may allocate and its caller catches this."""


def agree(what, found, *allowed):
    """Each sector must be as in one of the allowed contents."""
    if found in allowed:
        return
    assert len(found) == len(allowed[0]), f"wrong length in {what}: {len(found)} instead of {len(allowed[0])}"
    wrong = [at for at in range(0, len(found), SECTOR) if all(found[at:at + SECTOR] != data[at:at + SECTOR] for data in allowed)]
    assert not wrong, (f"wrong bytes in {what}: {len(wrong)} sectors from {wrong[0]} to {wrong[-1]}; the first is "
                       f"{bytes(found[wrong[0]:][:40])} instead of {[bytes(data[wrong[0]:][:40]) for data in allowed]}")


class Subject:
    """A subclass has create(), step(), verify(), extents(), disconnect() and delete()."""

    def __init__(self, soak, prefix, pool, role):
        self.soak, self.admin, self.name, self.pool = soak, soak.admin, soak.name(prefix), pool
        self.role = role  # the workload that runs its steps
        self.dice, self.lock = soak.dice(self.name), threading.RLock()
        self.gateway, self.connected_at = soak.nodes.pick(), time.monotonic()
        self.repeats, self.lost_answers = 0, 0

    @property
    def address(self):
        return self.soak.nodes.addresses[self.gateway]

    def enlist(self):
        self.soak.subjects.append(self)
        return self

    def retire(self):
        self.soak.subjects.remove(self)
        self.disconnect()

    @contextlib.contextmanager
    def use(self):
        """Exclusive use. After a finding the model cannot be trusted, so the subject is left alone."""
        if not self.lock.acquire(timeout=180):
            raise Skip(f"{self.name} is busy")
        try:
            if self not in self.soak.subjects:
                raise Skip(f"{self.name} is gone")
            yield self
        except Skip:
            raise
        except Exception:
            if self in self.soak.subjects:
                self.soak.space.abandoned += self.extents()
                self.retire()
            raise
        finally:
            self.lock.release()

    def payload(self, size):
        """Random bytes, in which each sector names its write for the journal's reader."""
        label, data = self.soak.name("w"), bytearray(self.dice.randbytes(size + 32))
        for at in range(0, size, SECTOR):
            stamp = f"<{label}+{at}>".encode()
            data[at:at + len(stamp)] = stamp
        self.soak.journal.note(f"{self.name}: {label} has {size} bytes")
        return bytes(data[:size])

    def move(self, gateway=None):
        self.disconnect()
        self.gateway, self.connected_at = gateway or self.soak.nodes.pick(), time.monotonic()

    def explains_disconnect(self):
        return self.soak.nodes.disturbed(self.connected_at, self.gateway)

    def request(self, what, send):
        """Repeats `send` until it has an answer, as real clients do. The monitor judges how long that takes."""
        journal, nodes = self.soak.journal, self.soak.nodes
        if nodes.disturbed(self.connected_at, self.gateway) and not nodes.disturbed(node=self.gateway):
            self.move(self.gateway if self.gateway in nodes.pids else None)  # an old fault must not excuse a new error
        with self.soak.monitor.waiting(self, what) as wait:
            while True:
                journal.note(f"{self.name} at n{self.gateway}: {what}")
                try:
                    return send()
                except Busy as answer:
                    wait.last_answer = repr(answer)
                    journal.count("explained errors", "try again")
                except OSError as error:
                    wait.last_answer = repr(error)
                    is_blocked = isinstance(error, TimeoutError) and self.soak.monitor.is_blocked(self.pool)
                    assert is_blocked or self.explains_disconnect(), f"{self.name} loses n{self.gateway} at {what}: {error!r}"
                    journal.count("explained errors", "lost connection")
                    self.lost_answers += 1
                    self.move()
                journal.note(f"{self.name}: {wait.last_answer}")
                assert wait.ticks <= WAIT_TICKS, f"{self.name} gives up on {what}: {wait.last_answer}"
                self.repeats += 1
                time.sleep(0.4)

    def no_space(self, what, size=0):
        self.soak.space.refused(f"{what} of {self.name} in pool {self.pool}", size, self.pool)


class Workload:
    """Steps through the subjects of its role, and creates one if there is none."""

    def __init__(self, soak, role, pause, kind, pool, **options):
        self.soak, self.role, self.pause, self.dice = soak, role, pause, soak.dice(role)
        self.create = lambda: kind(soak, pool, role, **options).create()

    def step(self):
        time.sleep(self.dice.uniform(0, 2 * self.pause))
        if self.soak.clients_pause:
            return
        if not (subjects := [subject for subject in self.soak.subjects if subject.role == self.role]):
            self.soak.monitor.sleep(3)
            with self.soak.tenants:
                subjects = [self.create()]
        with self.dice.choice(subjects).use() as subject:
            if self.dice.random() < 0.02:
                subject.move()
            subject.step()
        self.soak.journal.count("steps", self.role)
