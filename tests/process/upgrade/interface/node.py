"""Nodes by hand: their files, their options, what node.conf accepts, and how they and a demo end."""

import json
import os
import pathlib
import signal
import socket
import stat
import threading

from interface.admin import send
from interface.program import Program, wait_until

ADDRESSES = ["127.0.0.1:0", "[::1]:0"]
# Values that the keys of node.conf may have; those that are accepted are recorded.
VALUES = {
    "node": {"dir": ["/var/lib/skerry"], "name": ["a", "a/b.c_d-e"], "location": ["a", "a/b.c_d-e"], "io": ["auto", "uring", "uv"],
             "busy_poll": ["auto", "off", "1us", "50us", "1000us"]},
    "disk": {"scrub_period": ["off", "1m", "36h", "14d", "366d"], "scrub_rate": ["1M", "1048576", "64M", "1G"],
             "discard": ["auto", "on", "off"]},
    "net": {"listen": ADDRESSES, "advertise": ADDRESSES, "tls": ["on", "always", "off"], "rdma": ["off", "auto", "mlx5_0"],
            "rdma_traffic_class": ["0", "255"], "contacts": ["127.0.0.1,[::1]:7400"]},
    "nvme": {"listen": [*ADDRESSES, "off"]},
    "nbd": {"listen": [*ADDRESSES, "off", "unix:/a/b", "127.0.0.1:0,unix:/a/b"], "tls": ["off", "on", "required"], "keys": ["/a/b"]},
    "nfs": {"listen": [*ADDRESSES, "off"], "portmapper": [*ADDRESSES, "auto", "off"], "hairpin": ["on", "off"]},
    "s3": {"listen": [*ADDRESSES, "off"], "tls": ["on", "off"], "public_read": ["on", "off"], "domain": ["a.test,b.test"]},
    "http": {"listen": [*ADDRESSES, "off"], "tls": ["on", "off"], "api": ["on", "off"]},
    "tls": {"certificate": ["/a/b"], "key": ["/a/b"], "names": ["a.test,127.0.0.2"]},
    "timers": {"silence": ["500ms", "3s", "60s"], "write": ["200ms", "1s", "60s"], "lease": ["500ms", "1s", "3s"],
               "election": ["200ms", "1s", "30s"], "refusal": ["dead", "ignore"]},
    "log": {"level": ["debug", "info", "warn", "error"]},
}
# One node that has all keys.
WHOLE = """
[node]
dir = {DIR}/a
name = a
location = rack-1
io = auto
busy_poll = off
[disk]
scrub_period = 7d
scrub_rate = 32M
discard = auto
[net]
listen = {LISTEN}
[nbd]
listen = 127.0.0.1:0,unix:{DIR}/nbd.sock
[nfs]
listen = 127.0.0.1:0
[s3]
listen = off
[http]
listen = 127.0.0.1:0
[timers]
silence = 3s
write = 1200ms
lease = 3s
election = 600ms
refusal = dead
[log]
level = info
"""
OPTIONS = ["--nbd", "127.0.0.1:0", "--nfs", "off", "--s3", "127.0.0.1:0", "--http", "off",
           "--log", "info", "--io", "auto"]
OF_ONE_NODE = """
    node list
    disk add {DIR}/a.disk --size 256M
    volume create objects --buckets
    volume list
    token show --dir {DIR}/a
    join {TOKEN} --dir {DIR}/b --name b --listen 127.0.0.1:0
    join {TOKEN} --dir {DIR}/c --name a --listen 127.0.0.1:0
    join none --dir {DIR}/c
    join --dir {DIR}/c
    join --token-file {DIR}/token --dir {DIR}/d --name d --listen 127.0.0.1:0
    node list
    osd list
"""


def record_keys(program: Program, sections: dict[str, dict[str, list[str]]]) -> None:
    """A key and value that are accepted get as far as to the missing node."""
    file = program.directory / "one.conf"
    for section, keys in sections.items():
        for key, values in keys.items():
            for value in values:
                file.write_text(f"[{section}]\n{key} = {value}\n")
                if program.exit_code("node", "--config", str(file), "--dir", str(program.directory / "none")) == 3:
                    program.facts.add("node.conf", f"[{section}] {key} = {value}")


def record_files(program: Program, group: str, directory: pathlib.Path) -> None:
    for path in directory.iterdir():
        mode = path.lstat().st_mode
        program.facts.add(group, f"{path.name}: {stat.filemode(mode)}")


def answers(program: Program, admin: str) -> bool:
    return program.exit_code("--admin", admin, "node", "list") == 0


def record_by_hand(program: Program) -> None:
    directory, admin = program.directory, str(program.directory / "a.sock")
    commands, program.path = program.path, program.founder
    program.names["LISTEN"] = program.run("init --dir {DIR}/a --name a --listen 127.0.0.1:0 --replicas 1")["listen"]
    program.path = commands
    program.run("init --dir {DIR}/a --name a --listen 127.0.0.1:0")
    program.run("init --dir {DIR} --name a --listen 127.0.0.1:0")
    program.run("init --dir {DIR}/e --listen none")
    (directory / "node.conf").write_text(WHOLE.format(**program.names))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(directory / "manager.sock"))
        node = program.start("node", "--config", str(directory / "node.conf"), SKERRY_ADMIN=admin, SKERRY_LOG="warn",
                             NOTIFY_SOCKET=str(directory / "manager.sock"))
        program.facts.add("environment", f"NOTIFY_SOCKET hears {manager.recv(100).decode()}")
        program.facts.add("command node", f"exit {program.stop(node)}: SIGTERM")
        program.facts.add("environment", f"NOTIFY_SOCKET hears {manager.recv(100).decode()}")
    program.facts.add_json("node directory, ports", json.loads((directory / "a/ports").read_text()))
    node = program.start("node", "--dir", str(directory / "a"), "--admin", admin, "--listen", program.names["LISTEN"], *OPTIONS)
    wait_until(lambda: answers(program, admin), "the node by hand does not answer")
    for line in OF_ONE_NODE.strip().splitlines():
        answer = program.run(line.strip(), SKERRY_ADMIN=admin)
        if "token show" in line:
            program.names["TOKEN"] = answer["token"]
            (directory / "token").write_text(answer["token"])
    program.facts.add("command node", f"exit {program.stop(node, signal.SIGINT)}: SIGINT")


def record_environment(program: Program) -> None:
    program.facts.add("environment", "SKERRY_ADMIN" if program.exit_code("status") == 0 else "")
    shown = program.output("version")
    program.environment["SKERRY_OUTPUT"] = "json"
    program.facts.add("environment", "SKERRY_OUTPUT" if json.loads(program.output("version")) and shown.startswith("skerry ") else "")
    del program.environment["SKERRY_OUTPUT"]


def record_demo(program: Program) -> None:
    directory = program.directory / "demo"
    node = program.demo["nodes"][2]
    program.facts.add_json("demo.json", program.demo)
    record_files(program, "demo directory", directory)
    wait_until(pathlib.Path(node["dir"], "peers").exists, "a node does not write its peers down")
    record_files(program, "node directory", pathlib.Path(node["dir"]))
    record_files(program, "node directory, osd", pathlib.Path(node["dir"], "osd"))


def health_codes(program: Program) -> set[str]:
    return {check["code"] for check in send(program, "GET", "status")[1]["checks"]}


def record_failures(program: Program) -> None:
    """Without two of three nodes; then one comes back, and the demo ends."""
    for node in program.demo["nodes"][1:]:
        os.kill(node["pid"], signal.SIGKILL)
    change = threading.Thread(target=program.run, args=["image create late 67M"])
    change.start()
    record_by_hand(program)  # meanwhile
    record_keys(program, VALUES)
    wait_until(lambda: {"NODE_DOWN", "NO_QUORUM"} <= health_codes(program), "nodes are gone, and nobody says so")
    program.facts.add_json("command status", {"checks": send(program, "GET", "status")[1]["checks"]})
    change.join()
    program.start(*program.demo["nodes"][2]["argv"][1:])
    wait_until(lambda: send(program, "GET", "status")[1]["writable"], "a node that is started by its argv does not help")
    program.facts.add("demo.json", "nodes[].argv: starts a node again")
    program.facts.add("command demo", f"exit {program.stop(program.processes[0], signal.SIGINT)}: SIGINT when it is ready")


def record_disk(program: Program) -> None:
    for line in ("store check {DISK}", "store verify {DISK}", "store dump {DISK}"):
        program.run(line)
    found = program.run("store dump {DISK} --objects")
    program.names["OBJECT"] = f"{found['image']}/{found['object']}"
    program.run("store dump {DISK} --object {OBJECT}")


def record(program: Program) -> None:
    program.names["DISK"] = str(program.directory / "demo/n1/disk")
    record_environment(program)
    record_demo(program)
    record_failures(program)
