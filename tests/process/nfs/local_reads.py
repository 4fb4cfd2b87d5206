"""local_reads.py SKERRY DEMO_JSON: see local_reads.sh."""
import json
import os
import re
import signal
import subprocess
import sys
import time
import urllib.request

from nfs_load import Client, CREATE, GUARDED

SIZE = (1 << 20) - 1000  # eight objects, and the last ends within a block
with open(sys.argv[2], encoding="utf-8") as f:
    demo = json.load(f)
_, HOME, OTHER = demo["nodes"]


def cli(*words):
    subprocess.run([sys.argv[1], "--admin", OTHER["admin"], *words], check=True, stdout=subprocess.DEVNULL)


def until(condition, failure):
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end, failure
        time.sleep(0.05)


def local_reads():
    with urllib.request.urlopen(HOME["metrics"], timeout=10) as answer:
        return sum(int(n) for n in re.findall(r"^skerry_client_near_reads_total\S* (\d+)", answer.read().decode(), re.M))


def is_local(read, expected):
    before = local_reads()
    assert read() == expected, "other data was read"
    return local_reads() > before


def s3(node, method, data=None):
    body = [] if data is None else ["--data-binary", "@-"]
    return subprocess.run(["curl", "-sSf", "--retry", "5", "-X", method, "--aws-sigv4", "aws:amz:us-east-1:s3",
                           "-u", f"{demo['s3_key']}:{demo['s3_secret']}", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD",
                           *body, f"{node['s3']}/bucket/key"], input=data, check=True, stdout=subprocess.PIPE).stdout


def mounts(client):
    try:
        return client.mount("files")
    except RuntimeError:
        return None


def replace_both():
    data = os.urandom(SIZE)
    writer.write(file, data)
    s3(OTHER, "PUT", data)
    return data


def expect_local(data, when):
    until(lambda: is_local(lambda: reader.read(file), data), f"NFS does not read locally {when}")
    until(lambda: is_local(lambda: s3(HOME, "GET"), data), f"S3 does not read locally {when}")


cli("volume", "create", "files")
cli("export", "add", "files", "127.0.0.1", "--squash", "none", "--any-port")
cli("bucket", "create", "bucket")
reader, writer = Client([HOME["nfs"]["port"]]), Client([OTHER["nfs"]["port"]])
until(lambda: mounts(reader) and mounts(writer), "the volume is not exported")
file = writer.make(CREATE, writer.mount("files"), "large", GUARDED)
first = replace_both()
expect_local(first, "at first")

small = writer.make(CREATE, writer.mount("files"), "small", GUARDED)
writer.write(small, first[:32768])
assert not is_local(lambda: reader.read(small), first[:32768]), "a small read asks two OSDs"

cli("snapshot", "create", "volume:files@before")
writer.write(file, b"new" * 2000, 300000)
patched = first[:300000] + b"new" * 2000 + first[306000:]
until(lambda: is_local(lambda: reader.read(file), patched), "a file in two layers is not read locally")

writer.cut(file, 200000)
writer.cut(file, SIZE)
assert reader.read(file) == first[:200000].ljust(SIZE, b"\0"), "what was truncated is read"

# The replica misses these writes, and its node hears of that only after it goes on.
os.kill(HOME["pid"], signal.SIGSTOP)
try:
    second = replace_both()
finally:
    os.kill(HOME["pid"], signal.SIGCONT)
expect_local(second, "after its node has caught up")

cli("config", "set", "read.near_max", "off")
until(lambda: not is_local(lambda: reader.read(file), second), "local reads cannot be turned off")
