#!/usr/bin/env python3
"""What the S3 keys and the NVMe secret of feature level 4 allow. stored_level4.sh creates them.

    stored_access.py fill|show DEMO_DIR NODE
"""
import json
import pathlib
import sys

import nvme_host
from nvme_dhchap import Dhchap

import stored_buckets
from stored_tenant import PATIENT, outcome

WHAT, DEMO = sys.argv[1], pathlib.Path(sys.argv[2])
NODE = json.loads((DEMO / "demo.json").read_text())["nodes"][int(sys.argv[3])]


def s3_client(name):
    key = json.loads((DEMO / f"{name}.key").read_text())
    return stored_buckets.client(NODE["s3"], key.get("id") or key["accessKey"], key.get("secret") or key["secretKey"], PATIENT)


def namespace(authenticate):
    """Fails unless the node asks for the secret."""
    portal = ("127.0.0.1", int(NODE["nvme"].split(":")[1]))
    return nvme_host.Controller(portal, (DEMO / "dhchap.subsystem").read_text().strip(), authenticate=authenticate).promoted()


def fill(secret):
    assert namespace(secret).write(b"s" * 4096) == 0
    s3_client("tenant").put_bucket_encryption(Bucket="moved", ServerSideEncryptionConfiguration={"Rules": [
        {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}, "BucketKeyEnabled": True}]})


def show(secret):
    path = namespace(secret)
    print("authenticated", bytes(path.read(512)[:8]), "granularity", path.identify(0)[64:74].hex())
    print(s3_client("tenant").get_bucket_encryption(Bucket="moved")["ServerSideEncryptionConfiguration"])
    for name in "preset", "snapshot", "imported":
        s3 = s3_client(name)
        for bucket, key in ("ruled", "open"), ("versioned", "key"):
            print(name, "key", bucket, "get:", outcome(s3.get_object, Bucket=bucket, Key=key),
                  "delete:", outcome(s3.delete_object, Bucket=bucket, Key=key), "list:", outcome(s3.list_objects_v2, Bucket=bucket))


{"fill": fill, "show": show}[WHAT](Dhchap((DEMO / "dhchap.key").read_text().strip()))
