"""A repository's whole life on rclone, SeaweedFS or MinIO: backups, pruning, verification, restores and locks."""

import subprocess

from botocore.exceptions import ClientError
from sites import DIR, MIB, SERVER, SKERRY, Site, Store, noise, step

KEY = DIR / "key"
store, site = Store(), Site("a", empty=True)
site("image", "create", "vm", "20M")  # With two packs, a restore reads from the middle of one.


def add_target(bucket):
    site("backup", "target", "add", bucket, f"s3://{bucket}/site", *store.options(),
         *(["--key", KEY, "--create"] if KEY.exists() else ["--new-key", KEY]))
    assert flaws(bucket) == []


def flaws(target):
    (trial,) = site.target(target)["trials"]
    assert trial["state"] != "pending"
    return [flaw["code"] for flaw in trial["flaws"]]


def rewrite(seed):
    site.write("vm", (0, data := noise(seed, 20 * MIB)))
    return data


def schedule(target, *options):
    site("backup", "schedule", target, "vm", "--every", "365d", *options)


def assert_whole(target, data):
    site("backup", "verify", target)
    assert site.restored(target, "vm") == data
    command = [SKERRY, "backup", "extract", f"s3://{target}/site", "vm", "-", "--key", KEY, *store.options()]
    assert subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout == data


step("the target passes its trial, and pruning leaves one point's data")
store.s3.create_bucket(Bucket="plain")
add_target("plain")
rewrite(1)
site("backup", "run", "plain")
data = rewrite(2)
schedule("plain", "--keep", "last=1", "--yes")
site("backup", "run", "plain")
assert len(site("backup", "list", "plain")) == 1
assert 20 * MIB < sum(row["Size"] for row in store.files("plain", "site/packs/")) < 21 * MIB
assert_whole("plain", data)

step("a bucket without object lock refuses --lock, and keeps its points")
schedule("plain", "--keep", "last=9", "--lock", "14d")
site.refuses(5, "object lock", "backup", "run", "plain")
assert flaws("plain") == ["lock"] and "BACKUP_TARGET_FLAWED" in site.checks()
site("backup", "schedule", "plain", "--every", "none")
assert_whole("plain", data)
assert store.files("plain", "site/skerry-trial") == []

if SERVER != "rclone":
    step("in a bucket with object lock, old and new packs are locked, and restore from behind delete markers")
    store.s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    add_target("locked")
    site("backup", "run", "locked")
    site.write("vm", (0, noise(3, MIB)))
    schedule("locked", "--keep", "last=9", "--lock", "14d")
    site("backup", "run", "locked")
    assert flaws("locked") == []
    site("backup", "schedule", "locked", "--every", "none")
    refused = 0
    for row in store.s3.list_object_versions(Bucket="locked", Prefix="site/packs/")["Versions"]:
        if row["Size"] > MIB:
            try:
                store.s3.delete_object(Bucket="locked", Key=row["Key"], VersionId=row["VersionId"])
            except ClientError:
                refused += 1
        store.s3.delete_object(Bucket="locked", Key=row["Key"])
    assert refused == 3, refused
    assert_whole("locked", noise(3, MIB) + data[MIB:])
