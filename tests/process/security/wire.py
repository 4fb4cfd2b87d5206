"""Listens to every interface of its network namespace until SIGTERM, then says in a line of JSON what it could read.

TCP packets of each host's connections between nodes, and of all other ones, are counted: all of them, those with
the data that tests write (0x5a), and those with the header of a frame.
"""

import collections
import json
import signal
import socket
import struct

EVERY_PROTOCOL = 3
NODE_PORT = 7400
ETHERNET = 14
FRAME = b"SKFR\x01\x00"  # with its version: four bytes would occur by chance


def counts():
    return {"packets": 0, "data": 0, "frames": 0}


def main():
    nodes, clients = collections.defaultdict(counts), counts()
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(EVERY_PROTOCOL))
    wire.settimeout(0.1)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    print("listens", flush=True)
    while not signal.sigpending():
        try:
            packet = wire.recv(70000)
        except socket.timeout:
            continue
        if packet[12:ETHERNET] != b"\x08\x00" or packet[ETHERNET + 9] != socket.IPPROTO_TCP:
            continue
        ports = struct.unpack_from("!HH", packet, ETHERNET + (packet[ETHERNET] & 15) * 4)
        sender = socket.inet_ntoa(packet[ETHERNET + 12:ETHERNET + 16])
        heard = nodes[sender] if NODE_PORT in ports else clients
        heard["packets"] += 1
        heard["data"] += b"Z" * 256 in packet
        heard["frames"] += FRAME in packet
    print(json.dumps({"nodes": nodes, "clients": clients}))


main()
