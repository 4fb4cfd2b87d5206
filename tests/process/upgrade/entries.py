#!/usr/bin/env python3
"""Entries for the Raft log, one command in each, that change nothing: the same request again and again.

    entries.py ADMIN_SOCKET COUNT
"""
import http.client
import socket
import sys


class Admin(http.client.HTTPConnection):
    def __init__(self, path):
        super().__init__("node")
        self.path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.connect(self.path)


def main():
    admin = Admin(sys.argv[1])
    for _ in range(int(sys.argv[2])):
        admin.request("DELETE", "/api/v1/volumes/none", headers={"Idempotency-Key": "0" * 31 + "1"})
        reply = admin.getresponse()
        reply.read()
        if reply.status != 404:
            sys.exit(f"status {reply.status}")


if __name__ == "__main__":
    main()
