"""The node processes, and the record of when the harness disturbed them."""

import collections
import contextlib
import math
import os
import re
import signal
import threading
import time
from pathlib import Path

RETURN_TICKS = 90
AFTERMATH_S = 6  # elections, leases and reconnections go on for this long after a fault
REPLACEABLE = {5, 6}  # one of these hosts is a member at a time


class Nodes:
    def __init__(self, soak):
        self.folder, self.journal, self.dice = soak.folder, soak.journal, soak.dice("nodes")
        self.lock = threading.RLock()
        self.calls, self.replies = (self.folder / "calls").open("w", buffering=1), (self.folder / "replies").open()
        self.addresses = {k: self.shell("address_of", k) for k in range(1, 7)}
        self.pids = {k: int(self.shell("process_of", k)) for k in range(1, 6)}
        self.down, self.spared, self.starved_at = {}, collections.Counter(), -math.inf
        self.back_at = dict.fromkeys(self.addresses, -math.inf)
        self.handover_end = -math.inf
        self.soak, self.owners, self.moved_at = soak, {}, -math.inf
        self.returning = {}  # nodes that run again but do not serve yet, each with the ticks that this has taken
        # Only an early shutdown restarts the veteran, so its leaks add up.
        # The other has the only replica of the pool `frail`.
        self.veteran, self.frail = self.dice.sample(range(1, 5), 2)

    def shell(self, *words):
        """Calls a function of run.sh or tests/chaos/cluster.sh."""
        with self.lock:
            print(*words, file=self.calls)
            reply = self.replies.readline().strip()
        assert reply != "failed", f"{words[0]} fails for n{words[1]}"
        return reply

    def running(self):
        return [k for k in list(self.pids) if k not in self.down]

    def absent(self):
        return {*self.down, *self.returning}

    def pick(self):
        while not (running := self.running()):  # the whole cluster is shut down
            time.sleep(0.2)
        return self.dice.choice(running)

    def pick_current(self):
        """A node that has just returned may show an old state."""
        return self.dice.choice([node for node in self.running() if node not in self.returning] or [self.pick()])

    def disturbed(self, since=None, node=None):
        """Is this node, or any, out of service or just back? With `since`: was it at any time since then?"""
        ends = [math.inf if k in self.absent() else self.back_at[k] for k in ([node] if node else self.addresses)]
        return max(self.starved_at, *ends) + AFTERMATH_S > (since or time.monotonic())

    @contextlib.contextmanager
    def handover(self):
        """An action restarts the owners of volumes, or moves them to other nodes."""
        self.handover_end = math.inf
        try:
            yield
        finally:
            self.handover_end = time.monotonic()

    def note_owners(self, volumes):
        """The leader also moves volumes by itself, to even them out."""
        before, self.owners = self.owners, {volume["id"]: volume["owner"] for volume in volumes if volume["owner"]}
        if any(before.get(volume, owner) != owner for volume, owner in self.owners.items()):
            self.moved_at = time.monotonic()

    def owners_changed(self, since):
        if self.disturbed(since) or self.handover_end + AFTERMATH_S > since:
            return True
        self.note_owners(self.soak.admin.get("volumes"))
        return self.moved_at + AFTERMATH_S > since

    @contextlib.contextmanager
    def spare(self, node=None):
        """Keeps faults away from a node, for commands that must run on it."""
        node = node or self.pick_current()
        with self.lock:
            self.spared[node] += 1
        try:
            while node in self.down:
                time.sleep(0.2)
            yield node
        finally:
            with self.lock:
                self.spared[node] -= 1

    def take_down(self, how, candidates):
        """Kills, stops or freezes the first candidate that is available, and returns it."""
        with self.lock:
            for node in candidates:
                if node in self.running() and not self.spared[node] and (node != self.veteran or how == "freeze"):
                    break
            else:
                return None
            self.down[node] = how
            self.returning.pop(node, None)
            self.journal.note(f"{how} n{node}", show=True)
            self.journal.count("faults", how)
            os.kill(self.pids[node], {"kill": signal.SIGKILL, "stop": signal.SIGTERM, "freeze": signal.SIGSTOP}[how])
            if how != "freeze" and (status := self.shell("exit_status_of", node)) != {"kill": "137", "stop": "0"}[how]:
                self.journal.finding(f"n{node} exits with {status} at a {how}")
            return node

    def exits_within(self, node, seconds):
        end = time.monotonic() + seconds
        while Path(f"/proc/{self.pids[node]}").exists():
            if time.monotonic() >= end:
                return False
            time.sleep(0.1)
        return True

    def stop(self, node):
        """Part of a shutdown of all nodes, so it spares none. The node may have exited already."""
        with self.lock:
            self.down[node] = "stop"
            self.returning.pop(node, None)
            self.journal.note(f"shut down n{node}", show=True)
            status = self.shell("terminate", node)
        if status != "0":
            self.journal.finding(f"n{node} exits with {status} at a shutdown")

    def power_on(self, dice):
        """Nodes answer only once they have a quorum, so all are started first."""
        order = dice.sample(list(self.down), len(self.down))
        for node in order:
            self.shell("start", node)
            time.sleep(dice.uniform(0, 1))
        for node in order:
            self.bring_back(node, "await_status")

    def bring_back(self, node, how="back"):
        with self.lock:
            if self.down.setdefault(node, "new") == "freeze":
                os.kill(self.pids[node], signal.SIGCONT)
            else:
                self.shell(how, node)
                self.pids[node] = int(self.shell("process_of", node))
            self.back_at[node], self.returning[node] = time.monotonic(), 0
            del self.down[node]
        self.journal.note(f"n{node} is back", show=True)

    def check_returns(self, is_serving):
        """A node replays its Raft log first, which takes long on a starved machine."""
        with self.lock:
            for node in list(self.returning):
                self.back_at[node], self.returning[node] = time.monotonic(), self.returning[node] + 1
                if self.returning[node] == RETURN_TICKS:
                    self.journal.finding(f"n{node} runs again, but it or its disks stay down")
                if self.returning[node] == RETURN_TICKS or (self.returning[node] > 1 and is_serving(node)):
                    del self.returning[node]

    def forget(self, node):
        with self.lock:
            self.back_at[node] = time.monotonic()
            del self.pids[node], self.down[node]

    def check_alive(self):
        with self.lock:
            for node in self.running():
                if not Path(f"/proc/{self.pids[node]}").exists():
                    self.down[node] = "crash"
                    last = (self.folder / f"n{node}.log").read_text(errors="replace").splitlines()[-3:]
                    self.journal.finding(f"n{node} has crashed with status {self.shell('exit_status_of', node)}: {last}")
                    self.bring_back(node)

    def check_logs(self):
        """Also finds the crashes of a node's worker processes."""
        for log in self.folder.glob("n?.log"):
            for line in re.findall("(?:check failed|Sanitizer|runtime error).*", log.read_text(errors="replace")):
                self.journal.finding(f"{log.name}: {line}")
