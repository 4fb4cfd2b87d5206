"""`ca rotate` rewraps encrypted objects. Snapshots, uploads, restore points and a standby from before stay readable."""

import contextlib
import pathlib
import re

from cryptography.hazmat.primitives.keywrap import InvalidUnwrap, aes_key_unwrap, aes_key_wrap
from sites import DIR, Site, noise, step, until

KEY, REPOSITORY, SSE = DIR / "key", DIR / "repository", {"ServerSideEncryption": "AES256"}
OBJECTS = {"small": noise(1, 100), "large": noise(2, 200_000)}
a, b = Site("a", size="128M"), Site("b", size="128M", empty=True)
s3 = a.s3()


def master(site):
    return site("s3", "master-key")["key"]


def objects(site, bucket="safe"):
    client = site.s3(a.s3_key)
    return {row["Key"]: client.get_object(Bucket=bucket, Key=row["Key"])["Body"].read()
            for row in client.list_objects_v2(Bucket=bucket)["Contents"]}


def disk(site):
    return (pathlib.Path(site.node["dir"]) / "disk").read_bytes()


def object_keys(stored, key):
    """Those on the disk that this master key opens. In a row, one follows its length and its mode."""
    found = set()
    for match in re.finditer(rb"\x29\x00\x01(?=(.{40}))", stored, re.DOTALL):
        with contextlib.suppress(InvalidUnwrap):
            found.add(aes_key_unwrap(bytes.fromhex(key), match[1]))
    return found


def count_under(stored, key, keys):
    """The log of a database stores only the bytes that have changed, so a piece of each is enough."""
    wrapped = [aes_key_wrap(bytes.fromhex(key), each) for each in keys]
    return sum(any(each[at:at + 8] in stored for at in range(0, 40, 8)) for each in wrapped)


def rewrapped_epoch():
    (volume,) = a.state("volume")
    return volume["rewrapped_epoch"]


def is_rewrapped(site):
    return all(job["kind"] != "rewrap" for job in site("jobs"))


step("a disk that is filled after a rotation gets no old wrapping")
c = Site("c", size="128M")
c.s3().create_bucket(Bucket="safe")
for name, data in OBJECTS.items():
    c.s3().put_object(Bucket="safe", Key=name, Body=data, **SSE)
first = master(c)
keys = object_keys(disk(c), first)
assert len(keys) == len(OBJECTS) and c("ca", "rotate")["old_keys"]["volumes"] == []
c("osd", "replace", "osd.1", DIR / "new-disk", "--size", "128M")
filled = (DIR / "new-disk").read_bytes()
assert count_under(filled, master(c), keys) == len(keys)
assert count_under(filled, first, keys) == 0, "the former master key opens objects on the new disk"
c.stop()

s3.create_bucket(Bucket="safe")
for name, data in OBJECTS.items():
    s3.put_object(Bucket="safe", Key=name, Body=data, **SSE)
upload = {"Bucket": "safe", "Key": "parts"}
upload["UploadId"] = s3.create_multipart_upload(**upload, **SSE)["UploadId"]
first = master(a)
keys = object_keys(disk(a), first)
assert len(keys) == len(OBJECTS) + 1, len(keys)
a("snapshot", "create", "volume:s3@before")
a("backup", "target", "add", "off", REPOSITORY, "--new-key", KEY)
a("backup", "run", "off", "--all")
b("backup", "target", "add", "off", REPOSITORY, "--key", KEY)
b("standby", "follow", "off", "--every", "1s")

step("a rotation rewraps objects and uploads")
rotation = a("ca", "rotate")
second = master(a)
assert second != first, "the master key is the same"
assert rotation["old_keys"] == {"disks": [], "volumes": []} and not rotation["recovery_key_is_backup_key"], rotation
assert count_under(disk(a), second, keys) == len(keys)
part = s3.upload_part(**upload, PartNumber=1, Body=b"part")
s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})
assert objects(a) == OBJECTS | {"parts": b"part"}

step("after another one, a rollback brings the first key back, and is rewrapped too")
a("recovery-key", "set", KEY)
assert a("ca", "rotate")["recovery_key_is_backup_key"]
third = master(a)
assert sorted(a("s3", "master-key")["other_keys"]) == sorted([first, second])
assert count_under(disk(a), third, keys) == len(keys)
last_pass = rewrapped_epoch()
a("snapshot", "rollback", "volume:s3@before", "--yes")
assert objects(a) == OBJECTS
until(lambda: rewrapped_epoch() > last_pass and is_rewrapped(a))

step("a standby follows across the rotations")
a("backup", "run", "off", "--all")
b("standby", "promote", "off")
assert master(b) == third and set(b("s3", "master-key")["other_keys"]) > {first, second}  # and its own
assert objects(b) == OBJECTS
a("backup", "extract", REPOSITORY, "bucket:safe", DIR / "extracted", "--key", KEY)
assert {path.name: path.read_bytes() for path in (DIR / "extracted").iterdir()} == OBJECTS

step("a point from before is readable, and does not bring its key back")
a("backup", "restore", "off", "bucket:safe", "--as", "again", "--point", 1)
assert objects(a, "again") == OBJECTS
a("snapshot", "delete", "volume:s3@before")
a("volume", "delete", "s3", "--yes")
a("backup", "restore", "off", "volume:s3", "--point", 1)
assert master(a) == third and objects(a) == OBJECTS
until(lambda: is_rewrapped(a))
