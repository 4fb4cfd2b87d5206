"""Buckets are browsed, restored as new buckets, here and on another cluster, and extracted without a cluster."""

import json
import os
import signal
import subprocess

from botocore.exceptions import ClientError
from sites import DIR, KIB, MIB, SKERRY, Site, noise, step, until

KEY, REPO, OUT = DIR / "key", DIR / "repo", DIR / "out"
SSE_S3, SSE_C = {"ServerSideEncryption": "AES256"}, {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
PATHS = {"empty": b"", "inline": noise(1, 100), "a/b/c": noise(2, 70 * KIB), "a/b.x": noise(3, 2049), "a/zeros": bytes(200 * KIB),
         "both/child": b"child", "marked/": b"", "\x1b[2J\\ <b>": b"odd", "p/" * 500 + "deep": b"deep"}
NO_PATHS = {"../escaped": b"up", "/absolute": b"root", "a//b": b"twice", "a/./b": b"dot", "n" * 256: b"long", "both": b"parent",
            "filled/": b"data"}
site = Site("site")
OUT.mkdir()


def options_of(key):
    return SSE_C if key.startswith("customer") else {}


def keys_of(s3, bucket):
    return [row["Key"] for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket) for row in page.get("Contents", [])]


def describe(s3, bucket):
    found = {}
    for key in keys_of(s3, bucket):
        got = s3.get_object(Bucket=bucket, Key=key, **options_of(key))
        found[key] = {"Body": got["Body"].read(), "Tags": s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]}
        for name in "ETag", "ContentType", "CacheControl", "Metadata", "StorageClass", "ServerSideEncryption":
            found[key][name] = got.get(name)
        if "-" in got["ETag"]:
            found[key]["Part"] = s3.get_object(Bucket=bucket, Key=key, PartNumber=2, **options_of(key))["ContentRange"]
    return found


def upload(key, parts, **options):
    """Each of the two parts is bytes, or a range of the object `parts`."""
    common = {"Bucket": "photos", "Key": key, **options_of(key)}
    common["UploadId"] = s3.create_multipart_upload(**common, **options, Metadata={"parts": "yes"})["UploadId"]
    sent = []
    for number, part in zip((1, 3), parts):
        if isinstance(part, bytes):
            reply = s3.upload_part(**common, PartNumber=number, Body=part)
        else:
            reply = s3.upload_part_copy(**common, PartNumber=number, CopySource="photos/parts", CopySourceRange=part)["CopyPartResult"]
        sent.append({"PartNumber": number, "ETag": reply["ETag"]})
    s3.complete_multipart_upload(Bucket="photos", Key=key, UploadId=common["UploadId"], MultipartUpload={"Parts": sent})


def status_of(call, **arguments):
    try:
        return call(**arguments)["ResponseMetadata"]["HTTPStatusCode"]
    except ClientError as error:
        return error.response["ResponseMetadata"]["HTTPStatusCode"]


def code_of(exit_code, *words):
    done = site.run("-o", "json", "backup", *words, text=True)
    assert done.returncode == exit_code, done
    return json.loads(done.stdout)["error"]["code"]


def extract(*words, exit_code=0):
    done = subprocess.run([SKERRY, "backup", "extract", REPO, "--key", KEY, *map(str, words)], capture_output=True, timeout=120)
    assert done.returncode == exit_code, done
    return done.stdout


step("a versioned bucket on a shard, with every kind of object, and odd keys")
site("pool", "create", "fast", "--replicas", "1")
site("volume", "create", "s3/fast", "--buckets", "--pool", "fast")
key = site("s3", "key", "create", "ann")
site("bucket", "create", "photos", "--user", "ann", "--pool", "fast")
s3 = site.s3(key)
s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
s3.put_bucket_tagging(Bucket="photos", Tagging={"TagSet": [{"Key": "team", "Value": "web"}]})
s3.put_object(Bucket="photos", Key="inline", Body=b"an older version")
s3.put_object(Bucket="photos", Key="deleted", Body=b"behind a marker")
s3.delete_object(Bucket="photos", Key="deleted")
for name, data in (PATHS | NO_PATHS).items():
    s3.put_object(Bucket="photos", Key=name, Body=data)
s3.put_object(Bucket="photos", Key="described", Body=b"text", ContentType="text/x-odd", CacheControl="no-cache",
              Metadata={"by": "ann"}, Tagging="a=b", StorageClass="STANDARD_IA")
upload("parts", [noise(4, 5 * MIB), b"tail"])
upload("copied", [f"bytes=3-{5 * MIB + 2}", "bytes=70001-170000"])
for prefix, options in ("server", SSE_S3), ("customer", SSE_C):
    for size in 10, 64 * KIB + 1:
        s3.put_object(Bucket="photos", Key=f"{prefix}-{size}", Body=noise(size, size), **options)
    upload(f"{prefix}-parts", [noise(5, 5 * MIB), noise(6, 3000)], **(SSE_S3 if prefix == "server" else {}))
s3.create_bucket(Bucket="many")
for number in range(1100):
    s3.put_object(Bucket="many", Key=f"{number:04}", Body=b"x")
photos = describe(s3, "photos")
site("backup", "target", "add", "off", REPO, "--new-key", KEY)
first = site("backup", "run", "off", "--all")["point"]
s3.delete_object(Bucket="photos", Key="described")
site("backup", "run", "off", "--all")

step("browsing and finding")
assert {"bucket:photos", "bucket:many"} <= {row["name"] for row in site("backup", "browse", "off")["entries"]}
assert [row["name"] for row in site("backup", "browse", "off", "volume:s3/fast")["entries"]] == ["bucket:photos"]
assert [(row["name"], row["kind"], row["size_bytes"]) for row in site("backup", "browse", "off", "bucket:photos", "a")["entries"]] == [
    ("./", "prefix", None), ("/", "prefix", None), ("b.x", "object", 2049), ("b/", "prefix", None), ("zeros", "object", 200 * KIB)]
assert [row["name"] for row in site("backup", "browse", "off", "bucket:many")["entries"]] == keys_of(s3, "many")
shown = site.run("backup", "browse", "off", "bucket:photos").stdout.decode()
assert r"\x1b[2J\\ <b>" in shown and "\x1b" not in shown and "deleted" not in shown
assert [row["point"] for row in site("backup", "find", "off", "bucket:photos", "described")] == [first]
assert len(site("backup", "find", "off", "bucket:photos")) == 2
assert code_of(3, "find", "off", "bucket:photos", "deleted") == code_of(3, "restore", "off", "bucket:never") == "not_in_backup"

step("a bucket, a prefix and an object come back as new buckets")
assert code_of(4, "restore", "off", "bucket:photos") == code_of(4, "restore", "off", "bucket:photos", "--as", "many") == "exists"
for words in ["--as", "No_Bucket"], ["vm"], ["--salvage"]:
    assert code_of(2, "restore", "off", "bucket:photos", *words) == "invalid_value"
site("backup", "restore", "off", "bucket:photos", "--as", "photos-old", "--point", first)
assert describe(s3, "photos-old") == photos
assert s3.get_bucket_versioning(Bucket="photos-old")["Status"] == "Enabled"
assert status_of(s3.get_bucket_policy, Bucket="photos-old") == 404
assert s3.get_bucket_tagging(Bucket="photos-old")["TagSet"] == [{"Key": "team", "Value": "web"}]
assert site("bucket", "show", "photos-old")["pool"] == "fast" and status_of(site.s3().list_objects_v2, Bucket="photos-old") == 403
site("backup", "restore", "off", "bucket:photos", "--path", "a/b", "--as", "prefix")
assert describe(s3, "prefix") == {"a/b/c": photos["a/b/c"]}
job = site("backup", "restore", "off", "bucket:photos", "--path", "both", "--as", "single")
assert describe(s3, "single") == {"both": photos["both"]} and job["counters"]["received_bytes"] < 4 * MIB, job

step("no client can use a bucket before it is complete: after a killed worker, and after a cancellation")
site("backup", "target", "set", "off", "--rate", "5M")


def begin(name):
    job = site("backup", "restore", "off", "bucket:photos", "--as", name, "--point", first, "--background")["name"]
    until(lambda: any(row["name"] == name and row["objects"] > 5 for row in site("bucket", "list")))
    assert status_of(s3.list_objects_v2, Bucket=name) == status_of(s3.put_object, Bucket=name, Key="k") == 403
    assert status_of(s3.get_object, Bucket=name, Key="a/b/c") == 403
    return job


job = begin("killed")
os.kill(int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(site.pid(0))])), signal.SIGKILL)
until(lambda: int(site.job(job)["due_ms"]) == 0, 30)
assert site.job(job)["turn"] == 2 and describe(s3, "killed") == photos and "Uploads" not in s3.list_multipart_uploads(Bucket="killed")
site("jobs", "cancel", begin("cancelled"))
until(lambda: status_of(s3.head_bucket, Bucket="cancelled") == 404, 30)
job = begin("frozen")
site.freeze_worker()
site("jobs", "cancel", job)
site("backup", "target", "set", "off", "--rate", "none")
site("backup", "restore", "off", "bucket:photos", "--path", "inline", "--as", "frozen")
assert keys_of(s3, "frozen") == ["inline"]
for volume in "s3", "s3/fast":
    site("volume", "check", volume)
site.stop()

step("on a cluster that has its own buckets and master key")
other = Site("other")
other("backup", "target", "add", "old", REPO, "--key", KEY)
other("backup", "restore", "old", "bucket:photos", "--point", first)
assert describe(other.s3(other("s3", "key", "create", "ann", "--existing-user")), "photos") == photos
other.stop()

step("without a cluster, keys that are no paths are skipped, and can be had singly")
report = json.loads(extract("bucket:photos", OUT / "photos", "--point", first, "-o", "json", exit_code=8))
skipped = {row["path"] for row in report["skipped"]}
assert skipped == NO_PATHS.keys() | {key for key in photos if options_of(key)}
files = {os.path.relpath(os.path.join(folder, name), OUT / "photos") for folder, _, names in os.walk(OUT) for name in names}
assert files == photos.keys() - skipped - {"marked/"} and (OUT / "photos/marked").is_dir()
assert all((OUT / "photos" / name).read_bytes() == photos[name]["Body"] for name in files)
assert [(OUT / "photos" / name).stat().st_mode & 0o777 for name in ("", "a", "server-10")] == [0o700, 0o700, 0o600]
try:
    os.setxattr(OUT, "user.supported", b"yes")
except OSError:
    step("this file system has no extended attributes")
else:
    assert os.getxattr(OUT / "photos/described", "user.s3.x-amz-meta-by") == b"ann"
for name, data in NO_PATHS.items():
    assert extract("bucket:photos", "-", "--path", name) == data
extract("bucket:photos", OUT / "one", "--path", "server-parts")
assert (OUT / "one").read_bytes() == photos["server-parts"]["Body"]
extract("bucket:photos", OUT / "locked", "--path", "customer-10", exit_code=5)
extract("volume:s3", OUT / "shard", exit_code=2)
assert sorted(os.listdir(OUT)) == ["one", "photos"]
assert len(json.loads(extract("bucket:many", "--list", "-o", "json"))["entries"]) == 1100
