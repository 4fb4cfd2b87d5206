"""Adds a set to the table `inet kubernetes` as nft 1.1.2 would, for pods.py. Older versions crash when they read it."""

import socket
import struct

NETLINK_NETFILTER, NFTABLES, INET = 12, 10, 1
BATCH_BEGIN, BATCH_END, NEW_SET = 16, 17, NFTABLES << 8 | 9
REQUEST, ACK, CREATE = 1, 4, 0x400
TABLE, NAME, KEY_TYPE, KEY_LEN, ID, USER_DATA = 1, 2, 4, 5, 10, 13
IPV4_ADDRESS = 7
KEY_TYPEOF, EXPRESSION, DATA, VALUE = 3, 0, 1, 4  # in the user data


def message(kind, flags, family, resource, attributes):
    body = struct.pack("!BBH", family, 0, resource) + b"".join(
        struct.pack("HH", 4 + len(value), key) + value + bytes(-len(value) % 4) for key, value in attributes.items())
    return struct.pack("IHHII", 16 + len(body), kind, REQUEST | flags, 0, 0) + body


def note(kind, value):
    return bytes([kind, len(value)]) + value


numbers = {key: struct.pack("!I", value) for key, value in {KEY_TYPE: IPV4_ADDRESS, KEY_LEN: 4, ID: 1}.items()}
typeof = note(KEY_TYPEOF, note(EXPRESSION, struct.pack("I", VALUE)) + note(DATA, b""))
with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER) as kernel:
    kernel.send(message(BATCH_BEGIN, 0, 0, NFTABLES, {})
                + message(NEW_SET, ACK | CREATE, INET, 0, {TABLE: b"kubernetes\0", NAME: b"newer\0", USER_DATA: typeof, **numbers})
                + message(BATCH_END, 0, 0, NFTABLES, {}))
    assert struct.unpack_from("i", kernel.recv(4096), 16) == (0,)
