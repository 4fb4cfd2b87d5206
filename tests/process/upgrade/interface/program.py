"""Runs a program: its commands, a demo of three nodes, and other processes, all of which end with it."""

import http.client
import json
import os
import pathlib
import re
import shlex
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from typing import Any, Optional

from interface.facts import Facts, error_fields

PATIENCE = 60.0


def wait_until(condition: Callable[[], object], what: str, pause: float = 0.2) -> None:
    end = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(pause)


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path: str) -> None:
        super().__init__("skerry", timeout=PATIENCE)
        self.path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(PATIENCE)
        self.sock.connect(self.path)


def ask(connection: http.client.HTTPConnection, method: str, target: str, body: object = None,
        headers: Optional[dict[str, str]] = None) -> tuple[http.client.HTTPResponse, bytes]:
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    connection.request(method, target, data, headers or {})
    response = connection.getresponse()
    content = response.read()
    connection.close()
    return response, content


class Program:
    def __init__(self, path: str, directory: pathlib.Path, facts: Facts, nodes: str = "", disk_tools: str = "") -> None:
        """`nodes` and `disk_tools`: the programs of the nodes and of the offline commands, if they are other ones."""
        self.disk_tools = disk_tools or path
        self.path, self.directory, self.facts, self.nodes = path, directory, facts, nodes or path
        self.founder = os.environ.get("FOUNDER", self.nodes)  # creates the clusters
        self.processes: list[subprocess.Popen[str]] = []
        self.names: dict[str, str] = {"DIR": str(directory)}  # what stands for a word that is another one each time
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("SKERRY_")}
        self.environment["SKERRY_ADMIN"] = str(directory / "nobody.sock")
        self.options = self.read_reference()
        self.demo: dict[str, Any] = {}

    def __enter__(self) -> "Program":
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.processes:
            if process.poll() is None:
                process.terminate()
        for process in self.processes:
            try:
                process.wait(PATIENCE)
            except subprocess.TimeoutExpired:
                process.kill()

    # ---- Processes ----

    def start(self, *words: str, log: str = "log", program: str = "", **environment: str) -> "subprocess.Popen[str]":
        with open(self.directory / log, "a") as output:
            process = subprocess.Popen([program or self.nodes, *words], stdout=output, stderr=output, stdin=subprocess.DEVNULL,
                                       text=True, env={**self.environment, **environment}, cwd=self.directory)
        self.processes.append(process)
        return process

    def stop(self, process: "subprocess.Popen[str]", by: signal.Signals = signal.SIGTERM) -> int:
        process.send_signal(by)
        return process.wait(PATIENCE)

    def output(self, *words: str) -> str:
        return subprocess.run([self.path, *words], capture_output=True, text=True, env=self.environment, check=True).stdout

    def exit_code(self, *words: str) -> int:
        return subprocess.run([self.path, *words], capture_output=True, env=self.environment, cwd=self.directory,
                              timeout=PATIENCE).returncode

    def run_demo(self, program: str) -> "subprocess.Popen[str]":
        directory, output = self.directory / "demo", self.directory / "demo.out"
        output.unlink(missing_ok=True)
        process = self.start("demo", "--dir", str(directory), "--nodes", "3", "--size", "1G", "--io", "auto", "--keep-data",
                             log="demo.out", program=program)
        wait_until(lambda: "\nready\n" in output.read_text() or process.poll() is not None, "the demo is not ready")
        if process.poll() is not None:
            raise RuntimeError(output.read_text())
        self.demo = json.loads((directory / "demo.json").read_text())
        self.environment["SKERRY_ADMIN"] = self.demo["nodes"][0]["admin"]
        return process

    def start_demo(self) -> None:
        process = self.run_demo(self.founder)
        if self.founder != self.nodes:
            self.stop(process)
            self.processes.remove(process)
            self.upgrade_demo()
        wait_until(lambda: self.status()["health"] == "ok", "the demo is not well")
        wait_until(self.knows_space, "the disks have not reported their space")

    def knows_space(self) -> bool:
        return all(osd.get("free_bytes", 0) is not None for osd in json.loads(self.output("-o", "json", "osd", "list")))

    def upgrade_demo(self) -> None:
        self.run_demo(self.nodes)
        wait_until(lambda: self.status()["upgrade"] is None, "the demo is not upgraded")

    def status(self) -> Any:
        return json.loads(self.output("-o", "json", "status"))

    # ---- Commands ----

    def read_reference(self) -> dict[str, set[str]]:
        """Each command with its options; those of every command are with the name ""."""
        parts = re.split("^## skerry ", self.output("help", "--reference"), flags=re.MULTILINE)
        found = {}
        for number, part in enumerate(parts):
            name = re.match(r"[-a-z0-9]+( [-a-z0-9]+(?=\s))*", part) if number > 0 else None
            found[name.group() if name else ""] = set(re.findall("^\\| `(-[-a-z0-9]+)", part, re.MULTILINE))
        return found

    def command_of(self, words: list[str]) -> str:
        """The longest that they begin with."""
        return max((name for name in self.options if words[:len(name.split())] == name.split()), key=len)

    def run(self, line: str, text: str = "", **environment: str) -> Any:
        """Record what a command does and prints as JSON; {NAME} in it is what self.names has."""
        words = shlex.split(line.format(**self.names))
        command = self.command_of(words)
        if not command or not {w for w in words if w.startswith("--")} <= self.options[command] | self.options[""]:
            return None  # a newer program's
        done = subprocess.run([self.path, "-o", "json", *words], input=text, capture_output=True, text=True, timeout=PATIENCE,
                              env={**self.environment, **environment}, cwd=self.directory)
        decoder, rest, answers = json.JSONDecoder(), done.stdout.strip(), []
        while rest.startswith(("{", "[")):  # help is text
            answer, end = decoder.raw_decode(rest)
            answers.append(answer)
            rest = rest[end:].strip()
        group = "command " + command
        result = f"exit {done.returncode}"
        if done.returncode != 0 and answers and "error" in answers[0]:
            result += " " + answers[0]["error"]["code"]
            self.facts.add("command (any)", *error_fields(answers[0]))
        else:
            for answer in answers:
                self.facts.add_json(group, answer)
        self.facts.add(group, f"{result}: {re.sub('[{}]', '', line)}")
        return answers[0] if answers else None
