"""An NBD client on another host, which is one of this machine's addresses.

    nbd_visit.py SOURCE PORT IMAGE          prints its right, or why it is refused
    nbd_visit.py SOURCE PORT                prints the images that it may see
    nbd_visit.py SOURCE PORT IMAGE FILE     writes and reads back until the file exists, and reconnects if it has to
"""
import os
import socket
import sys
import time

import nbd


def negotiate(source, port):
    handle = nbd.NBD()
    handle.set_opt_mode(True)
    handle.connect_socket(socket.create_connection(("127.0.0.1", port), source_address=(source, 0)).detach())
    return handle


def connect(source, port, image):
    handle = negotiate(source, port)
    handle.set_export_name(image)
    handle.opt_go()
    return handle


def is_refusal(error):
    return "ENOTSUP" in str(error) or "policy" in str(error)  # it depends on the version of libnbd


def keep_writing(source, port, image, until):
    handle, rounds = None, 0
    offset = int(source.split(".")[-1]) * 4096  # hosts that share an image each have a block
    while not os.path.exists(until) or handle is None:
        data = rounds.to_bytes(8, "little") * 512
        try:
            handle = handle or connect(source, port, image)
            handle.pwrite(data, offset)
            assert handle.pread(len(data), offset) == data
            rounds += 1
        except (ConnectionError, nbd.Error) as error:
            assert not is_refusal(error) and (handle is None or not handle.aio_is_ready()), error
            handle = None
        time.sleep(0.1)
    handle.shutdown()


def main(source, port, image=None, until=None):
    if until is not None:
        keep_writing(source, int(port), image, until)
    elif image is None:
        negotiate(source, int(port)).opt_list(lambda name, _: print(name) or 0)
    else:
        try:
            handle = connect(source, int(port), image)
            print("read" if handle.is_read_only() else "write")
            handle.shutdown()
        except nbd.Error as error:
            print("refused" if is_refusal(error) else error)


if __name__ == "__main__":
    main(*sys.argv[1:])
