"""Freezes the file system of hung_directory.sh, and watches a client of each node that uses it.

    hung_directory.py MOUNT PID_OF_HEALTHY_NODE PID_TO_STOP ITS_NBD_URI OTHER_NBD_URI
"""

import errno
import os
import select
import signal
import subprocess
import sys
import time

import nbd

MOUNT, HEALTHY, STOPPED, *URIS = sys.argv[1:]


def connect(uri):
    handle = nbd.NBD()
    handle.connect_uri(uri)
    handle.pread(4096, 0)
    return handle


def expect_drop(handle, uri, seconds):
    assert select.select([handle.aio_get_fd()], [], [], seconds)[0], f"{uri} keeps its client"
    print(f"{uri} dropped its client {time.monotonic() - begin:.1f} s after the freeze")
    try:
        connect(uri)
    except nbd.Error as error:
        assert error.errnum == errno.ECONNREFUSED, error
    else:
        sys.exit(f"{uri} takes new clients")


assert os.path.ismount(MOUNT)
signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))  # so that the file system is thawed
handles = [connect(uri) for uri in URIS]
subprocess.run(["fsfreeze", "--freeze", MOUNT], check=True)
try:
    begin = time.monotonic()
    os.kill(int(HEALTHY), signal.SIGKILL)  # now the others have to write: a vote, or a log entry
    time.sleep(7)
    os.kill(int(STOPPED), signal.SIGTERM)
    expect_drop(handles[0], URIS[0], 40)
    expect_drop(handles[1], URIS[1], 40)
finally:
    subprocess.run(["fsfreeze", "--unfreeze", MOUNT], check=True)
