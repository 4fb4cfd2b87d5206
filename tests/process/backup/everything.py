"""A cluster is destroyed under load, and restored from S3 onto another with other pools."""

import datetime
import subprocess
import threading
import time

import nbd
from botocore.exceptions import ClientError
from nfs_tree import Volume
from sites import DIR, KIB, MIB, Site, Store, noise, step, until

KEY = DIR / "key"
FILES = {"small": noise(1, 100), "medium": noise(2, 70 * KIB), "large": noise(3, 3 * MIB + 1)}
XATTRS = {b"": {b"of the root": b""}, b"small": {b"one": b"1", b"two": b"2"}, b"large": {b"longest": noise(6, 4 * KIB)}}
store = Store()
store.s3.create_bucket(Bucket="backups", ObjectLockEnabledForBucket=True)
options = store.options()
old = Site("old")


def is_refused(call, **arguments):
    """MinIO reports a lock as an invalid request."""
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"] == 403 or "WORM" in error.response["Error"]["Message"]
    return False


def xattrs_of(site, name):
    volume = Volume(site, name)
    return {path: volume.xattrs(path) for path in XATTRS}


def load():
    try:
        with old.disk("busy") as disk:
            while True:
                disk.pwrite(b"x" * 4096, 0)
                threading.Event().wait(0.02)
    except nbd.Error:
        pass


step("images, files, buckets on two shards, keys, users and settings")
old("pool", "create", "fast", "--replicas", "1", "--object-size", "64K")
old("pool", "create", "kept", "--replicas", "1", "--teams", "off", "--lead", "n1")
old("osd", "set", "osd.1", "--tag", "near")
old("pool", "create", "led", "--replicas", "1", "--lead", "tag:near")  # the new cluster has no such disk
old("image", "create", "small", "1M", "--pool", "led")
old("image", "create", "vm", "4M", "--pool", "fast")
old("image", "create", "busy", "1M", "--pool", "kept")
old.write("vm", (MIB, noise(4, MIB)))
old("image", "set", "vm", "--iops", "500", "--protect", "on")
old.share("home", "--pool", "fast", "--size", "1G")
old.put_file("home/gone", noise(5, MIB))
old("volume", "create", "s3/fast", "--buckets", "--pool", "fast")
key = old("s3", "key", "create", "ann")
old("bucket", "create", "sharded", "--user", "ann", "--pool", "fast")
s3 = old.s3(key)
s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
token = old("user", "create", "backupper", "--role", "viewer")["token"]
old("config", "set", "trash.keep", "3h")
threading.Thread(target=load, daemon=True).start()

old("backup", "target", "add", "off", "s3://backups/site", "--new-key", KEY, *options)
old("backup", "schedule", "off", "--all", "--every", "365d", "--keep", "last=1", "--lock", "1d", "--yes")
first = until(lambda: old("backup", "list", "off"))[0]
for name, data in FILES.items():
    old.put_file(f"home/{name}", data)
    s3.put_object(Bucket="sharded", Key=name, Body=data, ServerSideEncryption="AES256")
home = Volume(old, "home")
for path, xattrs in XATTRS.items():
    for name, value in xattrs.items():
        home.set_xattr(path, name, value)
tomorrow = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=1)
versions = [s3.put_object(Bucket="locked", Key="k", Body=noise(n, 100 * KIB), ObjectLockMode="COMPLIANCE",
                          ObjectLockRetainUntilDate=tomorrow)["VersionId"] for n in range(2)]
until(lambda: time.strftime("%FT%TZ", time.gmtime()) > first["time"])
old("backup", "run", "off")
packs = store.s3.list_object_versions(Bucket="backups", Prefix="site/packs/")["Versions"]
assert packs and all(is_refused(store.s3.delete_object, Bucket="backups", Key=row["Key"], VersionId=row["VersionId"]) for row in packs)
assert "match their source: 6" in old("backup", "verify", "off", "--source")["result"]
assert store.key["secret"] not in str(old("meta", "dump")) + str(old("backup", "target", "list"))

if store.site:
    step("a full target fails the run, and leaves its points")
    points = old("backup", "list", "off")
    store.site("bucket", "set", "backups", "--quota", "1M")
    old.refuses(1, "add space", "backup", "run", "off")
    store.site("bucket", "set", "backups", "--quota", "none")
    assert old("backup", "list", "off", "--refresh") == points

step("a volume is restored beside its original; buckets are not")
old("backup", "restore", "off", "volume:home", "--as", "home-old")
assert old("volume", "show", "home-old")["exports"] == []
old("export", "add", "home-old", "127.0.0.1", "--squash", "none", "--any-port")
assert old.get_file("home-old/large") == FILES["large"] and xattrs_of(old, "home-old") == XATTRS
old.refuses(4, "one set of buckets", "backup", "restore", "off", "volume:s3")
master, exports, image = old("s3", "master-key")["key"], old("volume", "show", "home")["exports"], old.read("vm")
ids = {row["id"] for row in old.state("volume") if row["name"] != "home-old"}
old.destroy()

step("everything comes back from the URL, the credentials and the key")
new = Site("new", nodes=3, empty=True)
new("pool", "create", "coded", "--ec", "2+1")
new("backup", "target", "add", "off", "s3://backups/site", "--key", KEY, *options)
new.refuses(5, "another cluster", "backup", "run", "off")
point = new("backup", "list", "off")[-1]["point"]
assert {row["name"] for row in new("backup", "list", "off", "--point", point)} == {
    "vm", "busy", "small", "volume:home", "volume:s3", "volume:s3/fast"}
new("backup", "restore", "off", "--all", "--pool", "fast=coded")
shown = new("image", "show", "vm")
assert new.read("vm") == image and (shown["pool"], shown["iops"], shown["protected"]) == ("coded", 500, True)
assert new("image", "show", "busy")["pool"] == "kept"
assert [new("pool", "show", "kept")[key] for key in ("teams", "lead")] == ["off", "n1"]
assert [new("pool", "show", "led")[key] for key in ("teams", "lead")] == ["auto", ""]
assert not ids & {row["id"] for row in new.state("volume")}
(export,) = new("volume", "show", "home")["exports"]
assert all(export[option] == exports[0][option] for option in ("network", "squash", "any_port"))
api = new.demo["console"].split("#")[0] + "api/v1/images"
assert b'"vm"' in subprocess.check_output(["curl", "-sf", "-H", f"Authorization: Bearer {token}", api])
assert new("s3", "master-key")["key"] == master and new("config", "get", "trash.keep")["value"] == "3h"
s3 = new.s3(key)
for name, data in FILES.items():
    assert new.get_file(f"home/{name}") == data == s3.get_object(Bucket="sharded", Key=name)["Body"].read()
assert xattrs_of(new, "home") == XATTRS
for n, version in enumerate(versions):
    assert s3.get_object(Bucket="locked", Key="k", VersionId=version)["Body"].read() == noise(n, 100 * KIB)
    assert is_refused(s3.delete_object, Bucket="locked", Key="k", VersionId=version)
new.refuses(5, "compliance", "volume", "delete", "s3", "--yes")

step("and it can be written to")
new.put_file("home/new", b"new")
s3.put_object(Bucket="sharded", Key="large", Body=b"overwritten")
assert s3.get_object(Bucket="sharded", Key="large")["Body"].read() == b"overwritten"
new("bucket", "create", "later", "--user", "ann", "--pool", "coded")
s3.put_object(Bucket="later", Key="k", Body=b"later")
for volume in "home", "s3", "s3/fast":
    new("volume", "check", volume)

step("a point that has expired can be restored for as long as it is locked")
assert first["point"] not in [row["point"] for row in new("backup", "list", "off")]
job = new("backup", "restore", "off", "vm", "--as", "expired", "--at", first["time"], "--unlisted", "--pool", "coded")
assert job["point"] == first["point"] and new.read("expired") == image

step("an unreachable target is an error")
store.stop()
new.refuses(7, "", "backup", "list", "off", "--refresh")
assert new("backup", "list", "off")[-1]["point"] == point
