"""Runs scripts of this folder in forks of one process that has loaded boto3 and its model of S3, which costs more than most scripts.

    with_boto3.py SOCKET                        is that process
    with_boto3.py SOCKET SCRIPT ARGUMENT...     runs one, with the caller's output, and fails if it does
"""
import gc
import os
import socket
import sys


def load_boto3():
    import boto3
    s3 = boto3.client("s3", endpoint_url="http://127.0.0.1:1", aws_access_key_id="-", aws_secret_access_key="-",
                      region_name="us-east-1")
    s3.get_paginator("list_objects_v2")
    gc.freeze()


def run_script(caller):
    import runpy
    words, outputs, _, _ = socket.recv_fds(caller, 1 << 16, 2)
    for number, output in enumerate(outputs, 1):
        os.dup2(output, number)
    sys.argv = words.decode().split("\0")
    try:
        runpy.run_path(sys.argv[0], run_name="__main__")
        sys.stdout.flush()
        caller.send(b"ok")
    except BaseException:
        sys.excepthook(*sys.exc_info())
        sys.stdout.flush()


def serve(path):
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    listener.bind(path + ".new")
    listener.listen()
    os.rename(path + ".new", path)
    while True:
        with listener.accept()[0] as caller:
            if "boto3" not in sys.modules:
                load_boto3()
            if os.fork() == 0:
                try:
                    run_script(caller)
                finally:
                    os._exit(0)
        os.wait()  # so that its time counts as the test's


def ask(path, *words):
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as server:
        server.connect(path)
        socket.send_fds(server, ["\0".join(words).encode()], [1, 2])
        sys.exit(server.recv(2) != b"ok")


if len(sys.argv) == 2:
    serve(sys.argv[1])
else:
    ask(*sys.argv[1:])
