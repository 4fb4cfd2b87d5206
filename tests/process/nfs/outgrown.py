"""The scenarios of outgrown.sh."""

import contextlib
import http.client
import json
import os
import pathlib
import random
import re
import struct
import subprocess
import sys
import threading
import time

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError
from nfs_load import CREATE, GUARDED, MODE_ONLY, NFS, READ, SETATTR, Call, Client, opaque

SKERRY, DIR, NFS_PORT, S3_PORT, HTTP_PORT = sys.argv[1:]
WORN = pathlib.Path(DIR, "worn")
FILES, NOSPC = 2000, 28


def cli(command):
    run = subprocess.run([SKERRY, "--admin", f"{DIR}/sock", "-o", "json", *command.split()], capture_output=True, text=True)
    assert run.returncode == 0 or command == "status", run
    return json.loads(run.stdout)


def until(condition, seconds=30):
    end = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < end, cli("status")["checks"]
        time.sleep(0.5)
    return result


def checks():
    return {check["code"]: check for check in cli("status")["checks"] if check["code"].startswith("VOLUME_")}


def metric(name, volume):
    connection = http.client.HTTPConnection("127.0.0.1", int(HTTP_PORT))
    connection.request("GET", "/metrics")
    match = re.search(rf'^skerry_volume_{name}{{.*volume="{volume}".* (\d+)$', connection.getresponse().read().decode(), re.M)
    return match and int(match[1])


def mount(volume):
    cli(f"export add {volume} 127.0.0.1 --squash none --any-port")
    time.sleep(0.5)
    client = Client([int(NFS_PORT)])
    return client, client.mount(volume)


@contextlib.contextmanager
def load(procedure, arguments, connections=1, depth=1, pause_s=0):
    """Keeps at least `depth` calls in flight on each connection."""
    def run():
        def send():
            client.socket.sendall(b"".join(Call(NFS, procedure, arguments()).record for _ in range(depth)))

        client = Client([int(NFS_PORT)])
        client.connect()
        with client.socket, client.socket.makefile("rb") as replies:
            send()
            while not done.wait(pause_s):
                send()
                for _ in range(depth):
                    replies.read(struct.unpack(">I", replies.read(4))[0] & 0x7FFFFFFF)

    done, threads = threading.Event(), [threading.Thread(target=run, daemon=True) for _ in range(connections)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


def cache():
    client, root = mount("home")
    until(lambda: metric("database_bytes", "home"))
    misses = metric("page_misses_total", "home")
    files = [client.make(CREATE, root, f"f{n}", GUARDED) for n in range(FILES)]
    for file in files:
        client.write(file, os.urandom(4000))
    until(lambda: metric("database_bytes", "home") > FILES * 4000)
    assert metric("database_bytes", "home") < FILES * 5000 and metric("page_misses_total", "home") == misses
    cli("config set volume.cache 1%")
    with load(READ, lambda: opaque(random.choice(files)) + struct.pack(">QI", 0, 4096), pause_s=0.002):
        action = until(lambda: checks().get("VOLUME_CACHE_LOW"))["action"]
        assert metric("page_misses_total", "home") > 100
        cli(re.search(r"skerry (config set volume.cache \d+%)", action)[1])
        until(lambda: not checks())
    for _ in range(2):
        misses = metric("page_misses_total", "home")
        assert all(len(client.read(file)) == 4000 for file in files)
    assert metric("page_misses_total", "home") == misses, "the advised cache does not hold the database"
    return files


def owner(files):
    with load(SETATTR, lambda: opaque(random.choice(files)) + MODE_ONLY + bytes(4), connections=6, depth=128):
        assert "home" in until(lambda: checks().get("VOLUME_BUSY"))["message"]
    until(lambda: not checks())


def ids_of_files():
    WORN.touch()
    cli("volume create scratch")
    until(lambda: metric("ids_left", "scratch") == 3)
    WORN.unlink()
    assert "scratch" in until(lambda: checks().get("VOLUME_IDS_LOW"))["message"]
    client, root = mount("scratch")
    for name in "abc":
        client.write(client.make(CREATE, root, name, GUARDED), name.encode() * 9000)
    client.remove(root, "c")
    create = opaque(root) + opaque(b"d") + GUARDED + MODE_ONLY
    # JUKEBOX until the removed file is freed. The status follows the six words of the RPC reply.
    until(lambda: struct.unpack_from(">I", client.exchange(Call(NFS, CREATE, create).record), 24)[0] == NOSPC)
    cli("snapshot create volume:scratch@s")
    cli("volume clone scratch@s clone")
    until(lambda: metric("ids_left", "clone") == 0)
    cli("volume delete clone --yes")
    cli("snapshot delete volume:scratch@s")

    cli("volume create scratch-new")
    copy, new_root = mount("scratch-new")
    for name in client.names(root):
        copy.write(copy.make(CREATE, new_root, name, GUARDED), client.read(client.lookup(root, name)))
    cli("volume rename scratch scratch-old")
    cli("volume rename scratch-new scratch")
    cli("volume delete scratch-old --yes")
    client, root = mount("scratch")
    client.make(CREATE, root, "d", GUARDED)
    assert client.read(client.lookup(root, "b")) == b"b" * 9000
    until(lambda: not checks())


def ids_of_buckets():
    def succeeds(call, **arguments):
        try:
            return call(**arguments)
        except ClientError:
            return False

    def move(source, target):
        for row in s3.list_objects_v2(Bucket=source)["Contents"]:
            s3.copy_object(Bucket=target, Key=row["Key"], CopySource=f"{source}/{row['Key']}")
            s3.delete_object(Bucket=source, Key=row["Key"])
        s3.delete_bucket(Bucket=source)

    WORN.touch()
    key = cli("s3 key create ann")
    until(lambda: metric("ids_left", "s3") == 128)
    WORN.unlink()
    s3 = boto3.client("s3", endpoint_url=f"http://127.0.0.1:{S3_PORT}", region_name="us-east-1", aws_access_key_id=key["id"],
                      aws_secret_access_key=key["secret"], config=Config(retries={"total_max_attempts": 1}))
    until(lambda: succeeds(s3.create_bucket, Bucket="logs"))
    until(lambda: checks().get("VOLUME_IDS_LOW"))
    data = os.urandom(9000)
    for n in range(128):
        s3.put_object(Bucket="logs", Key="abc"[n % 3], Body=data)
    assert not succeeds(s3.put_object, Bucket="logs", Key="d", Body=data)
    until(lambda: metric("ids_left", "s3") == 0)
    s3.put_object(Bucket="logs", Key="small", Body=b"needs no ID")

    cli("config set s3.shards 2")
    until(lambda: metric("ids_left", "s3/2"))
    for source, target in ("logs", "logs-new"), ("logs-new", "logs"):
        s3.create_bucket(Bucket=target)
        assert cli(f"bucket show {target}")["volume"] != "s3"
        move(source, target)
    s3.put_object(Bucket="logs", Key="d", Body=data)
    assert all(s3.get_object(Bucket="logs", Key=name)["Body"].read() == data for name in "abcd")
    until(lambda: not checks())


cli("config set health.volume_load 5s")
owner(cache())
ids_of_files()
ids_of_buckets()
