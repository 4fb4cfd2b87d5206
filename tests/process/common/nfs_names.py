#!/usr/bin/env python3
"""Makes a folder in a volume, with many empty files in it: stay-0, stay-1 and so on.

    nfs_names.py VOLUME FOLDER COUNT PORT
"""
import sys
import threading

from nfs_load import CREATE, GUARDED, MKDIR, Client

CLIENTS = 16


def make(port, folder, numbers):
    client = Client([port])
    for number in numbers:
        client.make(CREATE, folder, f"stay-{number}", GUARDED)


def make_all(volume, name, count, port):
    client = Client([port])
    folder = client.make(MKDIR, client.mount(volume), name, b"")
    threads = [threading.Thread(target=make, args=(port, folder, range(i, count, CLIENTS))) for i in range(CLIENTS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def main():
    make_all(sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4]))


if __name__ == "__main__":
    main()
