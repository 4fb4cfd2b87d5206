#!/usr/bin/env python3
"""S3 objects with SHA-512 and MD5 checksums, in the bucket `sums`.

    stored_sums.py fill|show DEMO_DIR NODE
"""
import json
import pathlib
import sys

import stored_buckets

DEMO = json.loads(pathlib.Path(sys.argv[2], "demo.json").read_text())
ALGORITHMS = "md5", "sha512"
s3 = stored_buckets.client(DEMO["nodes"][int(sys.argv[3])]["s3"], DEMO["s3_key"], DEMO["s3_secret"])


def fill():
    s3.create_bucket(Bucket="sums")
    s3.put_object(Bucket="sums", Key="source", Body=b"summed" * 1000)
    for name in ALGORITHMS:
        s3.copy_object(Bucket="sums", Key=name, CopySource="sums/source", ChecksumAlgorithm=name.upper())


def show():
    for name in ALGORITHMS:
        headers = s3.head_object(Bucket="sums", Key=name, ChecksumMode="ENABLED")["ResponseMetadata"]["HTTPHeaders"]
        print("checksum", name, headers["x-amz-checksum-" + name])


{"fill": fill, "show": show}[sys.argv[1]]()
