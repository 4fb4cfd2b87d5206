"""Prints progress, each result as it arrives, and the summary."""

import re
import time

from .jobs import Job

SKIPPED, TIMED_OUT = 77, 124
QUIET_SECONDS = 30


def excerpt(lines: list[str]) -> list[str]:
    """The ends of the nodes' logs, which a failed process test appends, and then the end of the test's own output."""
    lines = [line for line in lines if not re.match(r"\[ RUN |\[       OK", line)]
    logs = next((i for i, line in enumerate(lines) if line.startswith("==> ")), len(lines))
    shown = lines[logs:][-40:] + lines[:logs][-40:]
    return shown + [line for line in lines if re.search("^FAILED|: not so: ", line) and line not in shown[-12:]]


class Report:
    def __init__(self, total: int) -> None:
        self.total = total
        self.passed = self.failed = self.finished = 0
        self.recap: list[str] = []
        self.began = self.last_line = time.monotonic()

    def line(self, text: str) -> None:
        self.last_line = time.monotonic()
        minutes, seconds = divmod(int(self.last_line - self.began), 60)
        print(f"[{minutes:2}:{seconds:02} {self.finished:3}/{self.total}] {text}", flush=True)

    def progress(self, running: list[Job]) -> None:
        if not running or time.monotonic() - self.last_line < QUIET_SECONDS:
            return
        words = []
        for job in running:
            ninja = re.match(r"\[(\d+/\d+)\]", job.output()[-1])
            words.append(f"{job.name} ({ninja[1]})" if ninja else f"{job.name} ({job.seconds:.0f} s)")
        self.line("running  " + ", ".join(words))

    def failure(self, what: str, evidence: list[str]) -> None:
        self.failed += 1
        self.line("\n    ".join([f"FAILED   {what}", *evidence]))
        self.recap += [f"FAILED   {what}", *(f"    {line[:200]}" for line in evidence[-12:])]

    def build_done(self, job: Job) -> None:
        if job.status == 0:
            self.line(f"built    {job.name} ({job.seconds:.0f} s, CPU {job.cpu_seconds:.0f} s)")
            job.log.unlink()
            return
        errors = [line for line in job.output() if re.search("error:|warning:|undefined", line)]
        self.failure(f"{job.name}, so its tests do not run; log: {job.log}", errors[:30] or job.output()[-30:])

    def test_done(self, job: Job) -> None:
        self.finished += 1
        lines = job.output()
        if job.status == 0:
            self.passed += 1
            figures = f" {lines[-1]}" if re.search(r"kills;|ready after|^\{", lines[-1]) else ""
            self.line(f"pass     {job.name} ({job.seconds:.0f} s, CPU {job.cpu_seconds:.0f} s){figures}")
            job.log.unlink()
        elif job.status == SKIPPED:
            self.recap.append(f"not run  {job.name}: {lines[-1]}")
            self.line(self.recap[-1])
        else:
            reason = "timed out" if job.status == TIMED_OUT else f"exit {job.status}"
            self.failure(f"{job.name} ({reason} after {job.seconds:.0f} s); log: {job.log}", excerpt(lines))

    def summary(self) -> int:
        print("", *self.recap, f"{self.passed} passed, {self.failed} failed", sep="\n")
        return 0 if self.passed > 0 and self.failed == 0 else 1
