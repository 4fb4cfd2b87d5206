"""Runs commands side by side, in queues that each have a number of lanes."""

import os
import signal
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path


@dataclass(eq=False)
class Job:
    name: str
    command: list[str]
    log: Path
    limit: int  # in seconds; 0 is none
    done: Callable[["Job"], None]
    lock: str = ""
    pid: int = 0
    began: float = 0
    seconds: float = 0
    cpu_seconds: float = 0
    status: int | None = None

    def start(self) -> None:
        # timeout(1) starts a process group, and passes signals on to all of it.
        command = ["timeout", "-k", "10", str(self.limit), *self.command]
        self.began = time.monotonic()
        with open(os.devnull, "rb") as null, self.log.open("wb") as log:
            files = [(os.POSIX_SPAWN_DUP2, file.fileno(), fd) for fd, file in enumerate((null, log, log))]
            ignored_by_python = (signal.SIGPIPE, signal.SIGXFSZ)
            self.pid = os.posix_spawnp(command[0], command, os.environ, file_actions=files, setsigdef=ignored_by_python)

    def has_ended(self) -> bool:
        pid, status, usage = os.wait4(self.pid, os.WNOHANG)
        self.seconds = time.monotonic() - self.began
        if pid != 0:
            self.status = os.waitstatus_to_exitcode(status)
            self.cpu_seconds = usage.ru_utime + usage.ru_stime
        return pid != 0

    def output(self) -> list[str]:
        return self.log.read_text(encoding="utf-8", errors="replace").splitlines() or [""]


@dataclass
class Queue:
    lanes: int = 1
    pending: list[Job] = field(default_factory=list)
    running: list[Job] = field(default_factory=list)

    def step(self) -> None:
        for job in list(self.running):
            if job.has_ended():
                self.running.remove(job)
                job.done(job)
        for job in list(self.pending):
            if len(self.running) >= self.lanes:
                break
            if not job.lock or all(job.lock != other.lock for other in self.running):
                job.start()
                self.running.append(job)
                self.pending.remove(job)

    def stop(self) -> None:
        for job in self.running:
            os.kill(job.pid, signal.SIGTERM)
        for job in self.running:
            os.waitpid(job.pid, 0)
