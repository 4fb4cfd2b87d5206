"""Buckets on several volumes: placement, lists, copies, snapshots of all, conversion, and a shard that is down."""

import os
import signal
import subprocess
import threading
import time

from s3_clients import DEMO, cli, client, eventually, outcome, read, refused

s3, other = client(), client(1)
DATA = os.urandom(1100000)
NEW = [f"bucket-{n}" for n in range(9)]


def shown(bucket, what="volume"):
    return cli("bucket", "show", bucket)[what]


def names():
    listed = [b["Name"] for b in other.list_buckets()["Buckets"]]
    assert listed == sorted(listed) == [b["name"] for b in cli("bucket", "list")]
    return listed


def write(bucket, data):
    s3.put_object(Bucket=bucket, Key="k", Body=data)


def spread():
    s3.create_bucket(Bucket="old")
    write("old", DATA)
    cli("snapshot", "create", "volume:s3@unspread")
    cli("config", "set", "s3.shards", "3")
    eventually(lambda: len([v for v in cli("volume", "list") if v["owner"]]) == 4)
    assert len({v["owner"] for v in cli("volume", "list")}) == 3
    for bucket in NEW + ["old"]:
        s3.create_bucket(Bucket=bucket)
    assert {shown(b) for b in NEW} == {"s3/1", "s3/2", "s3/3"} and shown("old") == "s3" and names() == NEW + ["old"]
    cli("bucket", "create", NEW[0], fails="exists")


def copies():
    """Through a gateway that knows none of the new buckets."""
    assert "Errors" not in other.delete_objects(Bucket=NEW[0], Delete={"Objects": [{"Key": "a"}, {"Key": "b"}]})
    for source, bucket in zip(["old"] + NEW, NEW):
        other.copy_object(Bucket=bucket, Key="k", CopySource=f"{source}/k")
        assert read(s3, Bucket=bucket, Key="k") == DATA
    at = {"Bucket": NEW[0], "Key": "part"}
    upload = dict(at, UploadId=s3.create_multipart_upload(**at)["UploadId"])
    part = client(2).upload_part_copy(**upload, PartNumber=1, CopySource="old/k", CopySourceRange="bytes=3-9000")["CopyPartResult"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})
    assert read(s3, **at) == DATA[3:9001]


def snapshots():
    stop = threading.Event()

    def count():
        n = 0
        while not stop.is_set():
            n += 1
            for bucket in NEW:
                write(bucket, b"%d" % n)
    writer = threading.Thread(target=count, daemon=True)
    writer.start()
    eventually(lambda: read(other, Bucket=NEW[-1], Key="k") != DATA)
    cli("snapshot", "create", "volume:s3@moment")
    stop.set()
    writer.join()
    cli("snapshot", "create", "volume:s3/1@alone", fails="all buckets")
    cli("snapshot", "delete", "volume:s3/1@moment", fails="all buckets")
    cli("snapshot", "rollback", "volume:s3@unspread", "--yes")
    assert names() == ["old"]
    refused("NoSuchBucket", s3.get_object, Bucket=NEW[0], Key="k")
    cli("snapshot", "rollback", "volume:s3@moment", "--yes")
    counts = [int(read(other, Bucket=bucket, Key="k")) for bucket in NEW]
    assert counts == sorted(counts, reverse=True) and counts[0] - counts[-1] <= 1, counts
    for name in "unspread", "moment":
        cli("snapshot", "delete", f"volume:s3@{name}")
    for volume in cli("volume", "list"):
        cli("volume", "check", volume["name"])


def scheduled_snapshots_survive_conversion():
    for bucket in NEW:
        write(bucket, DATA[:9000])
    cli("snapshot", "schedule", "volume:s3/1", "--every", "1d", "--keep", "2", fails="all buckets")
    cli("snapshot", "schedule", "volume:s3", "--every", "1d", "--keep", "2")
    eventually(lambda: cli("snapshot", "list", "volume:s3/3"))
    name = cli("snapshot", "list", "volume:s3")[0]["name"].split("@")[-1]
    cli("snapshot", "schedule", "volume:s3", "--every", "none")
    for bucket in NEW:
        write(bucket, DATA[-9000:])
    cli("pool", "convert", "default", "--ec", "2+1")
    assert all(read(other, Bucket=bucket, Key="k") == DATA[-9000:] for bucket in NEW)
    cli("snapshot", "rollback", f"volume:s3@{name}", "--yes")
    assert all(read(other, Bucket=bucket, Key="k") == DATA[:9000] for bucket in NEW)
    cli("snapshot", "delete", f"volume:s3@{name}")
    assert cli("snapshot", "list") == []
    cli("pool", "set", "default", "--min-size", "2")


def pools():
    cli("pool", "create", "frail", "--replicas", "3", "--min-size", "3")
    cli("bucket", "create", "cold", "--pool", "frail", fails="no shard")
    cli("volume", "create", "s3/frail", "--buckets", "--pool", "frail")
    s3.create_bucket(Bucket="cold")
    cli("bucket", "delete", "cold")
    cli("bucket", "create", "cold", "--pool", "frail")
    write("cold", DATA)
    assert shown("cold", "pool") == "frail" and read(other, Bucket="cold", Key="k") == DATA
    cli("volume", "delete", "s3/frail", "--yes", fails="all buckets")


def isolation():
    """Without a node, the pool `frail` stops."""
    cli("snapshot", "create", "volume:s3@whole")
    os.kill(DEMO["nodes"][2]["pid"], signal.SIGKILL)
    waiting = [threading.Thread(target=outcome, args=[call], kwargs={"Bucket": "cold", "Key": "k"}, daemon=True)
               for call in [s3.put_object] + [s3.get_object] * 40]
    for thread in waiting:
        thread.start()
    time.sleep(2)
    start = time.monotonic()
    for bucket in NEW + ["old"]:
        write(bucket, b"alive")
        assert read(s3, Bucket=bucket, Key="k") == b"alive"
    assert time.monotonic() - start < 30 and waiting[0].is_alive()


def in_background(*words):
    process = subprocess.Popen([os.environ["SKERRY"], "--admin", DEMO["nodes"][0]["admin"], *words])
    time.sleep(1)
    return process


def rollback_leaves_no_orphan():
    """The catalog forwards a name, and is rolled back while the API and a gateway wait for the stopped shard."""
    create = in_background("bucket", "create", "orphan", "--pool", "frail")
    by_s3 = threading.Thread(target=outcome, args=[client(attempts=1).create_bucket], kwargs={"Bucket": "orphan"})
    by_s3.start()
    time.sleep(1)
    rollback = in_background("snapshot", "rollback", "volume:s3@whole", "--yes")
    cli("pool", "set", "frail", "--min-size", "2")
    assert rollback.wait() == 0
    create.wait()
    by_s3.join()
    assert all(shown(bucket) for bucket in names())
    cli("snapshot", "delete", "volume:s3@whole")


for step in spread, copies, snapshots, scheduled_snapshots_survive_conversion, pools, isolation, rollback_leaves_no_orphan:
    step()
    print(step.__name__, flush=True)
cli("volume", "delete", "s3", "--yes")
assert cli("volume", "list") == []
