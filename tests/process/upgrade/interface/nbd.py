"""NBD: options of the handshake, exports with their flags, and how requests are answered."""

import json
import socket
import struct

from interface.facts import SIZE, Facts
from interface.program import PATIENCE, Program

EXPORT_NAME, LIST, INFO, GO = 1, 3, 6, 7
REPLIES = {1: "ACK", 2: "SERVER", 3: "INFO", 1 + (1 << 31): "UNSUP", 6 + (1 << 31): "UNKNOWN"}
INFOS = {0: "EXPORT", 1: "NAME", 2: "DESCRIPTION", 3: "BLOCK_SIZE"}
FLAGS = ["HAS_FLAGS", "READ_ONLY", "SEND_FLUSH", "SEND_FUA", "ROTATIONAL", "SEND_TRIM", "SEND_WRITE_ZEROES", "SEND_DF",
         "CAN_MULTI_CONN", "SEND_RESIZE", "SEND_CACHE", "SEND_FAST_ZERO"]
COMMANDS = {0: "READ", 1: "WRITE", 3: "FLUSH", 4: "TRIM", 6: "WRITE_ZEROES"}
ERRORS = {0: "done", 1: "EPERM", 5: "EIO", 22: "EINVAL", 28: "ENOSPC"}
FUA = 1


def flags_of(bits: int, names: list[str]) -> list[str]:
    return [name for number, name in enumerate(names) if bits >> number & 1]


class Client:
    def __init__(self, connection: socket.socket) -> None:
        self.socket = connection
        self.socket.settimeout(PATIENCE)
        self.greeting = self.read(18)
        self.socket.sendall(struct.pack(">I", 3))  # fixed newstyle, no zeroes

    def read(self, size: int) -> bytes:
        data = self.socket.recv(size, socket.MSG_WAITALL)
        if len(data) != size:
            raise EOFError(f"{len(data)} bytes of {size}")
        return data

    def option(self, number: int, payload: bytes = b"") -> list[tuple[str, bytes]]:
        """All answers to it, by their names."""
        self.socket.sendall(b"IHAVEOPT" + struct.pack(">II", number, len(payload)) + payload)
        answers: list[tuple[str, bytes]] = []
        while not answers or answers[-1][0] in ("SERVER", "INFO"):
            _, _, kind, size = struct.unpack(">QIII", self.read(20))
            answers.append((REPLIES.get(kind, f"{kind:#x}"), self.read(size)))
        return answers

    def request(self, command: int, offset: int, size: int, flags: int = 0) -> str:
        data = b"x" * size if command == 1 else b""
        self.socket.sendall(struct.pack(">IHHQQI", 0x25609513, flags, command, 7, offset, size) + data)
        _, error, _ = struct.unpack(">IIQ", self.read(16))
        if command == 0 and error == 0:
            self.read(size)
        return ERRORS.get(error, str(error))


def wanted(name: bytes) -> bytes:
    """What INFO and GO ask for: all there is to know of an export."""
    return struct.pack(">I", len(name)) + name + struct.pack(">H3H", 3, 1, 2, 3)


def record_options(facts: Facts, client: Client) -> None:
    facts.add("nbd handshake", *flags_of(struct.unpack(">H", client.greeting[16:])[0], ["FIXED_NEWSTYLE", "NO_ZEROES"]))
    exports = [data[4:4 + struct.unpack(">I", data[:4])[0]].decode()
               for kind, data in client.option(LIST) if kind == "SERVER"]
    facts.add("nbd exports", *(f"{name}: an image of this name" for name in exports if name.startswith("nbd-")))
    facts.add("nbd exports", "none: " + client.option(INFO, wanted(b"none"))[-1][0])


def record_export(facts: Facts, client: Client) -> None:
    for option, name in ((INFO, "INFO"), (GO, "GO")):
        for kind, data in client.option(option, wanted(b"nbd-disk")):
            info = struct.unpack(">H", data[:2])[0] if kind == "INFO" else -1
            said = f"{name}: {kind} {INFOS.get(info, '')}".strip()
            if info == 0:
                size, flags = struct.unpack(">QH", data[2:])
                facts.add("nbd exports", *(f"nbd-disk has {flag}" for flag in flags_of(flags, FLAGS)))
                said += " with its size" if size == SIZE else " with another size"
            elif info == 3:
                said += ": %d, %d, %d" % struct.unpack(">III", data[2:])
            facts.add("nbd handshake", said)


def record_requests(facts: Facts, client: Client) -> None:
    for command, name in COMMANDS.items():
        facts.add("nbd requests", f"{name}: {client.request(command, 0, 0 if name == 'FLUSH' else 4096)}")
    facts.add("nbd requests", f"WRITE with FUA: {client.request(1, 0, 4096, FUA)}",
              f"WRITE of 1 byte at 1: {client.request(1, 1, 1)}",
              f"READ behind the end: {client.request(0, SIZE, 4096)}",
              f"WRITE behind the end: {client.request(1, SIZE, 4096)}",
              f"READ of more than 32 MiB: {client.request(0, 0, (32 << 20) + 1)}",
              f"an unknown one: {client.request(99, 0, 0)}")


def record_two_clients(facts: Facts, client: Client, other: Client) -> None:
    """The other one is a client of another node."""
    other.socket.sendall(b"IHAVEOPT" + struct.pack(">II", EXPORT_NAME, 8) + b"nbd-disk")
    size, _ = struct.unpack(">QH", other.read(10))
    facts.add("nbd handshake", f"EXPORT_NAME: {'its size' if size == SIZE else size}")
    facts.add("nbd requests", f"WRITE when a client of another node has written: {other.request(1, 0, 4096)}")
    try:
        result = client.request(1, 0, 4096)
    except (EOFError, ConnectionError):
        result = "the connection ends"
    facts.add("nbd requests", f"WRITE when one of another node has written since: {result}")


def record(program: Program) -> None:
    program.output("image", "create", "nbd-disk", "67M")
    addresses = [node["nbd"].removeprefix("nbd://").split(":") for node in program.demo["nodes"]]
    with (socket.create_connection(addresses[0], PATIENCE) as connection,
          socket.create_connection(addresses[1], PATIENCE) as other):
        client = Client(connection)
        record_options(program.facts, client)
        record_export(program.facts, client)
        record_requests(program.facts, client)
        record_two_clients(program.facts, client, Client(other))
    image = json.loads(program.output("-o", "json", "image", "show", "nbd-disk"))
    program.facts.add("nbd exports", f"the URL of an image: {image['nbd'].replace(':'.join(addresses[0]), 'IP:PORT')}",
                      f"the epoch of an image that was written and never fenced: {image['epoch']}")
