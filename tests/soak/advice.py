"""Waits for the cluster as an operator would: by reading what health says, and doing it."""

import collections
import contextlib
import re

from monitor import progress_of
from space import DISK_SIZE, MIB
from workloads.images import purge_trash

PATIENCE_TICKS = 60  # without progress, after the last advice that could be followed
# The workloads and the tenants' actions cause these on purpose.
INTENDED = {"NEARFULL", "LIFECYCLE_DAY_SHORT", "NVME_ONE_PATH", "VOLUME_QUOTA", "OSD_SLOW"}
TENANT_JOBS = {"merge", "flatten", "copy", "move", "deletion", "schedule"}


def run_command(soak, match):
    soak.admin.cli(match[1])
    return True


def start_nodes(soak, _):
    if not soak.weather.left_down:
        return False
    soak.nodes.bring_back(soak.weather.left_down.pop())
    return True


def raise_quota(soak, match):
    soak.admin.cli(f"{match[1]} 1G")
    return True


def keep_disk(soak, match):
    if not soak.advice.optional_drains:
        return False
    soak.admin.cli(f"{match[1]} {soak.advice.optional_drains.pop()}")
    return True


def add_disk(soak, _):
    disks = [osd for osd in soak.monitor.osds if osd["free_bytes"] is not None and int(osd["node"][1]) in soak.nodes.running()]
    staying = {node["name"] for node in soak.admin.get("nodes") if not node["leaving"]}
    fullest = min((osd for osd in disks if osd["node"] in staying), key=lambda osd: osd["free_bytes"])
    soak.ballast.target = 0.72
    return soak.admin.add_disk(int(fullest["node"][1]), DISK_SIZE)


# What health may say, how often that is worth doing, and how to do it; the cheapest first. A remedy returns whether it applied.
REMEDIES = (
    (r"skerry (jobs resume [a-z_]+|config unset [\w.]+\w)", 1, run_command),
    (r"\b[Ss]tart (it|the nodes?|what|any)", 1, start_nodes),
    (r"skerry (pool set \w+ --quota) SIZE", 1, raise_quota),
    (r"skerry (osd in) osd\.\d+", 1, keep_disk),
    (r"empty the trash|trash purge", 2, lambda soak, _: purge_trash(soak)),
    (r"\b[Dd]elete (images|an image|data|something)|\b[Ff]ree (some )?space", 6, lambda soak, _: soak.ballast.shed(12 * MIB)),
    (r"\b[Aa]dd (disks|a disk(?! on another)|another disk)", 3, add_disk),
)


class Advice:
    def __init__(self, soak):
        self.soak, self.monitor = soak, soak.monitor
        self.intended, self.optional_drains = set(INTENDED), []

    @contextlib.contextmanager
    def intending(self, code):
        self.intended.add(code)
        try:
            yield
        finally:
            self.intended.remove(code)

    @contextlib.contextmanager
    def heeding(self, *codes):
        self.intended.difference_update(codes)
        try:
            yield
        finally:
            self.intended.update(codes)

    def complaints(self):
        return {code: check for code, check in self.monitor.checks.items() if code not in self.intended}

    def jobs(self):
        return [job for job in self.monitor.jobs if job["kind"] not in TENANT_JOBS]

    def follow(self, followed, without):
        texts = {code: check["action"] for code, check in self.complaints().items()}
        for code, text in texts.items():
            if f"health explain {code}" in text:
                texts[code] += str(self.soak.admin.cli(f"health explain {code}"))
        for pattern, limit, remedy in REMEDIES:
            for code, text in texts.items():
                match = remedy is not without and re.search(pattern, text)
                if match and followed[label := f"{code}: {match[0]}"] < limit and remedy(self.soak, match):
                    followed[label] += 1
                    self.soak.journal.note(f"followed the advice of {label}", show=True)
                    self.soak.journal.count("advice followed", label)
                    return True
        return False

    def pursue(self, goal, is_reached, without=None):
        """Progress is a state not seen before. Faults pause if this takes long, since their repair would look like progress."""
        seen, followed, idle, begin = set(), collections.Counter(), 0, self.monitor.ticks
        with contextlib.ExitStack() as calm:
            while not is_reached():
                if self.monitor.ticks > begin + 25:
                    calm.enter_context(self.soak.weather.lock)
                state = tuple(map(progress_of, self.jobs()))
                idle = idle + 1 if state in seen else 0
                seen.add(state)
                if idle % 5 == 4 and self.follow(followed, without):
                    idle = 0
                assert idle < PATIENCE_TICKS, (
                    f"waited in vain until {goal}; advice followed: {dict(followed)}; jobs: {[job['text'] for job in self.jobs()]}; "
                    f"health: {[(code, check['message'], check['action']) for code, check in self.complaints().items()]}")
                self.monitor.sleep(1)

    def settle(self):
        self.monitor.sleep(2)
        self.pursue("the cluster is healthy", lambda: not self.complaints() and not self.jobs())
