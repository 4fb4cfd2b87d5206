"""The admin API and the command line, with the retries that a fault explains."""

import contextlib
import errno
import http.client
import itertools
import json
import os
import re
import subprocess
import threading
import time
import uuid

from admin_api import Api
from journal import Skip

BROKEN = (OSError, http.client.HTTPException, json.JSONDecodeError)
TRY_AGAIN = {"busy", "snapshot_busy", "snapshot_in_progress", "shrink_in_progress"}
UNREACHABLE, PARTIAL, TIMED_OUT = 7, 8, 9  # exit codes


class Refused(AssertionError):
    """A finding, unless the caller knows a cause and catches it."""

    def __init__(self, what, status, error):
        super().__init__(f"{what} is refused with {status}: {error}")
        self.status, self.code, self.error = status, error.get("code"), error


def route_of(method, path):
    return f"{method} " + "/".join("{name}" if i == 1 else part for i, part in enumerate(path.split("?")[0].split("/")))


class Admin:
    def __init__(self, soak):
        self.soak, self.nodes, self.journal = soak, soak.nodes, soak.journal
        self.apis, self.succeeded, self.children = {}, {}, set()
        self.send(1, "GET", "status")  # opens self.apis[1]
        self.routes = {" ".join(route) for route in self.apis[1].operations()}

    def send(self, node, *request):
        if node not in self.apis:
            self.apis[node] = Api(f"{self.soak.folder}/n{node}.sock")
        return self.apis[node].send(*request)

    def routes_used(self):
        """Those on which this thread has had success."""
        return self.succeeded.setdefault(threading.get_ident(), set())

    def revision(self, node):
        try:
            return self.send(node, "GET", "status")[1].get("revision", 0)
        except BROKEN:
            return 0

    def get(self, path, node=None):
        return self("GET", path, node=node)

    def __call__(self, method, path, body=None, node=None):
        what, key, first = f"{method} {path} {body or ''}", str(uuid.uuid4()), self.soak.monitor.calm_ticks
        while True:
            asked, begin = node or (self.nodes.pick_current if method == "GET" else self.nodes.pick)(), time.monotonic()
            try:
                status, answer = self.send(asked, method, path, body, None if method == "GET" else key)
            except BROKEN as error:
                assert self.nodes.disturbed(begin, asked), f"n{asked} drops {what}: {error!r}"
                status, answer = 504, {"error": {"code": repr(error)}}
            if method != "GET" or status >= 300:
                self.journal.note(f"n{asked}: {what}: {status} {answer if status >= 300 else ''}")
            if status < 300:
                self.routes_used().add(route_of(method, path))
                return answer
            error = answer["error"]
            reason = error.get("reason", error["code"])
            is_fault = (status in (503, 504) or reason == "name_reused") and self.nodes.disturbed(begin)
            if not (is_fault or reason in TRY_AGAIN) or self.soak.monitor.calm_ticks > first + 60:
                self.refuse(what, status, error)
            if reason in TRY_AGAIN:
                key = str(uuid.uuid4())
            time.sleep(0.5)

    def refuse(self, what, status, error, size=0):
        if error.get("code") == "no_room" or os.strerror(errno.ENOSPC) in error.get("message", ""):
            self.soak.space.refused(what, size)
            raise Skip(f"no space for {what}")
        raise Refused(what, status, error)

    def must_refuse(self, status, *request):
        try:
            self(*request)
        except Refused as refusal:
            if refusal.status != status:
                raise
        else:
            raise AssertionError(f"{request} is not refused")

    def cli(self, command, node=None, size=0, advised=False, repeatable=True):
        """`size`: the space that it needs. `advised`: it waits for a job, so health's advice is followed meanwhile."""
        for attempt in itertools.count():
            begin = time.monotonic()
            with self.nodes.spare(node) as host:
                status, output, errors = self.run(command, host, advised)
            self.journal.note(f"n{host}: skerry {command}: exit {status} {' '.join(output.split())[:900]} {errors[-500:]}")
            assert status >= 0, f"skerry {command} has crashed: {errors[-500:]}"
            answer = json.loads(output) if output.startswith(("{", "[")) else {}
            if status == 0:
                return answer
            if status not in (UNREACHABLE, TIMED_OUT) or not self.nodes.disturbed(begin) or attempt == 10:
                self.refuse(f"skerry {command}", status, answer.get("error", answer), size)
            if not repeatable:
                raise Skip(f"a fault has interrupted skerry {command}")
            self.soak.monitor.sleep(2)

    def argv(self, command, node):
        home = self.soak.folder / f"n{node}"
        directory = [] if "--dir" in command.split() else ["--dir", home]
        return [self.soak.binary, "--admin", f"{home}.sock", *directory, "-o", "json", *command.split()]

    def interrupt(self, command, seconds):
        self.journal.note(f"skerry {command}, to be killed after {seconds:.1f} s")
        try:
            subprocess.run(self.argv(command, self.nodes.pick()), capture_output=True, timeout=seconds)
        except subprocess.TimeoutExpired:
            self.journal.count("faults", "killed command")

    def run(self, command, node, advised):
        name = self.soak.folder / self.soak.name("command")
        output, errors = name.with_suffix(".stdout"), name.with_suffix(".stderr")
        self.journal.note(f"n{node}: skerry {command}")
        with output.open("w") as out, errors.open("w") as err:
            child = subprocess.Popen(self.argv(command, node), stdin=subprocess.DEVNULL, stdout=out, stderr=err)
        self.children.add(child)
        try:
            with contextlib.suppress(subprocess.TimeoutExpired):
                child.wait(1)
            if advised:
                self.soak.advice.pursue(f"skerry {command} ends", lambda: child.poll() is not None)
            self.soak.monitor.until(lambda: child.poll() is not None, f"skerry {command} hangs", 120)
        finally:
            child.kill()
            self.children.remove(child)
        return child.wait(), output.read_text(), errors.read_text()

    def new_disk_path(self):
        return str(self.soak.folder / self.soak.name("disk"))

    def add_disk(self, node, size):
        path = self.new_disk_path()
        body = {"path": path, "size_bytes": size, "sparse": True, **self.soak.encryption.options_for(path)}
        with self.nodes.spare(node):
            try:
                return self("POST", "disks", body, node)["name"]
            except Refused as refusal:
                if refusal.code != "disk_in_use_here":  # the documented answer to a retry after a timeout
                    raise
                return re.search(r"osd\.\d+", refusal.error["message"])[0]

    def capture(self):
        state = {"down": dict(self.nodes.down)}
        with contextlib.suppress(*BROKEN):
            for node in sorted(self.nodes.running(), key=self.nodes.back_at.get)[:1]:
                for path in "status", "jobs", "pools", "osds", "operations", "clients", "events", "meta", "metrics":
                    state[path] = self.send(node, "GET", path)[1]
        return state
