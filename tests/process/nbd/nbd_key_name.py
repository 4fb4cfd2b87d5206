#!/usr/bin/env python3
"""Shakes hands with an NBD server under a name that no usual client can send.

    nbd_key_name.py HOST PORT NAME_IN_HEX KEY_IN_HEX

Exits with 0 if the server accepts it.
"""

import ctypes
import socket
import struct
import sys

CLIENT, PSK, RAW, STARTTLS = 2, 4, 0, 5


class Datum(ctypes.Structure):
    _fields_ = [("data", ctypes.c_char_p), ("size", ctypes.c_uint)]


def datum(text):
    data = bytes.fromhex(text)
    return ctypes.byref(Datum(data, len(data)))


def main():
    host, port, name, key = sys.argv[1:]
    server = socket.create_connection((host, int(port)))
    server.recv(18, socket.MSG_WAITALL)
    server.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", STARTTLS, 0))
    server.recv(20, socket.MSG_WAITALL)

    tls = ctypes.CDLL("libgnutls.so.30")
    session, keys = ctypes.c_void_p(), ctypes.c_void_p()
    tls.gnutls_init(ctypes.byref(session), CLIENT)
    tls.gnutls_psk_allocate_client_credentials(ctypes.byref(keys))
    tls.gnutls_psk_set_client_credentials2(keys, datum(name), datum(key), RAW)
    tls.gnutls_credentials_set(session, PSK, keys)
    tls.gnutls_priority_set_direct(session, b"NORMAL:+ECDHE-PSK", None)
    tls.gnutls_transport_set_int2(session, server.fileno(), server.fileno())
    sys.exit(tls.gnutls_handshake(session) != 0)


if __name__ == "__main__":
    main()
