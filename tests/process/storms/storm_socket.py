"""What the storms of NBD and NFS share: a gateway over memory, and clients that send it requests at random, cut
anywhere, several at once, and that stop reading, or leave.

A seed gives the same lives of the same clients; how they meet is up to the machine.
"""

import argparse
import json
import os
import random
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
import traceback

PATIENCE = 60  # seconds without a byte from a server that owes one
CHUNKS = (1, 3, 16, 28, 100, 1000, 4096, 65536, 1 << 20)


class Wrong(Exception):
    """The server did something that it must not."""


class Calm:
    """The dice of an ordinary client: no surprises."""

    def random(self):
        return 1

    def choice(self, values):
        return values[-1]


class Line:
    """A connection: sends what it is told to, in pieces, while it reads what comes."""

    def __init__(self, port, dice):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE)
        self.socket.setblocking(False)
        self.dice = dice
        self.inbox = bytearray()
        self.is_open = True

    def talk(self, out, reader=None, leave=False):
        """Send `out`, and hand what comes to `reader`, a generator that yields how many bytes it wants next.

        True: the reader has all it wanted. False: the server ended the connection before. `leave`: go when all
        is sent, whatever is still to come.
        """
        out, wanted, deaf_until, last = memoryview(out), next(reader, None) if reader else None, 0.0, time.monotonic()
        chunk = self.dice.choice(CHUNKS)
        while out or (wanted is not None and not leave):
            while wanted is not None and len(self.inbox) >= wanted:
                data = bytes(self.inbox[:wanted])
                del self.inbox[:wanted]
                try:
                    wanted = reader.send(data)
                except StopIteration:
                    wanted = None
            if not out and (wanted is None or leave):
                break
            now = time.monotonic()
            readable, writable, _ = select.select(
                [self.socket] if now >= deaf_until else [], [self.socket] if out else [], [], 0.1)
            if now - last > PATIENCE:
                raise Wrong(f"no answer for {PATIENCE} s, {wanted} bytes are wanted")
            try:
                if writable:
                    out = out[self.socket.send(out[:chunk]):]
                    last = now
                    if self.dice.random() < 0.1:
                        chunk = self.dice.choice(CHUNKS)
                if readable:
                    data = self.socket.recv(1 << 20)
                    if not data:
                        self.is_open = False
                        return False
                    self.inbox += data
                    last = now
                    if self.dice.random() < 0.002:
                        deaf_until = now + self.dice.random() * 2
            except (ConnectionResetError, BrokenPipeError):
                self.is_open = False
                return False
        return wanted is None

    def ends(self):
        """Nothing more comes but the end."""
        end = time.monotonic() + PATIENCE
        while self.is_open and time.monotonic() < end:
            if self.inbox:
                raise Wrong(f"{len(self.inbox)} bytes that nobody asked for: {bytes(self.inbox[:64]).hex()}")
            if select.select([self.socket], [], [], 0.1)[0]:
                try:
                    self.inbox += self.socket.recv(1 << 16)
                    self.is_open = bool(self.inbox)
                except ConnectionResetError:
                    self.is_open = False
        if self.is_open:
            raise Wrong("the server does not end the connection")

    def close(self):
        if self.dice.random() < 0.3:  # no FIN: a reset
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.socket.close()


class Server:
    """A gateway of bench/, as a child."""

    def __init__(self, command):
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        line = self.process.stdout.readline()
        if not line.startswith("port "):
            sys.exit(f"the server does not listen: {line!r}")
        self.port = int(line.split()[1])
        self.sockets_at_rest = self.sockets()

    def sockets(self):
        folder = f"/proc/{self.process.pid}/fd"
        links = []
        for name in os.listdir(folder):
            try:
                links.append(os.readlink(f"{folder}/{name}"))
            except FileNotFoundError:
                pass
        return sum(link.startswith("socket:") for link in links)

    def lives(self):
        return self.process.poll() is None

    def rest(self):
        """Wait until it has closed what its clients have left."""
        end = time.monotonic() + PATIENCE
        while self.sockets() > self.sockets_at_rest:
            if time.monotonic() > end:
                raise Wrong(f"{self.sockets() - self.sockets_at_rest} connections are held that nobody has")
            time.sleep(0.1)
        time.sleep(0.5)  # and has forgotten them

    def stop(self):
        """Its figures at the end."""
        self.process.send_signal(signal.SIGTERM)
        out, _ = self.process.communicate(timeout=PATIENCE)
        if self.process.returncode != 0:
            raise Wrong(f"the server ended with {self.process.returncode}")
        return json.loads(out.splitlines()[-1])


def around(*limits):
    """The limits, and what is one beside them."""
    return [value + step for value in limits for step in (-1, 0, 1) if value + step >= 0]


def options():
    parser = argparse.ArgumentParser()
    parser.add_argument("build")
    parser.add_argument("--seconds", type=float, default=30)
    parser.add_argument("--seed", type=int, default=random.SystemRandom().randrange(1 << 32))
    parser.add_argument("--clients", type=int, default=8)
    return parser.parse_args()


def run(opts, server, live, check):
    """`live(port, dice)` is one life of a client, and gives what it did; `check()` is asked now and then, and at the end."""
    print(f"--seed {opts.seed}", flush=True)
    end, faults, lives, done = time.monotonic() + opts.seconds, [], [0] * opts.clients, {}
    lock = threading.Lock()

    def client(number):
        while time.monotonic() < end and not faults and server.lives():
            lives[number] += 1
            try:
                for what, count in live(server.port, random.Random(f"{opts.seed} {number} {lives[number]}")).items():
                    with lock:
                        done[what] = done.get(what, 0) + count
            except Exception:  # whatever it is, the seed is what is needed
                if server.lives():
                    faults.append(f"client {number}, life {lives[number]}: {traceback.format_exc()}")

    threads = [threading.Thread(target=client, args=(number,)) for number in range(opts.clients)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    try:
        if not server.lives():
            raise Wrong(f"the server is gone: {server.process.returncode}")
        check()
        server.rest()
        figures = server.stop()
        left = {name: value for name, value in figures.items() if name.endswith("_now") and value != 0}
        if left:
            raise Wrong(f"held by nobody: {left}")
    except Exception:
        faults.append(traceback.format_exc())
    finally:
        server.process.kill()
    for fault in faults:
        print(f"FAILED: {fault}", file=sys.stderr)
    if faults:
        sys.exit(f"FAILED with --seed {opts.seed}")
    print(json.dumps({"lives": sum(lives), **done, **figures}))
