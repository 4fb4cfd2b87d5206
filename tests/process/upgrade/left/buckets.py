"""The S3 side of buckets.sh, a step at a time."""

import json
import sys

from s3_clients import cli, client, outcome, read, refused, user

s3 = client()
DATA = bytes(range(256)) * 400
BUCKETS = "warm", "cold"
RULES = {"Rules": [{"ID": f"{n:036}", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 9}} for n in range(300)]}
READS = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::warm/*"}
NEW_POLICIES = [json.dumps({"Statement": dict(READS, **more)}) for more in (
    {"Action": "s3:InitiateReplication"}, {"Condition": {"Null": {"s3:TlsVersion": True}}},
    {"Condition": {"ForAnyValue:StringLike": {"aws:Referer": "a"}}}, {"Condition": {"NumericEquals": {"aws:EpochTime": 1.5}}})]


def store():
    s3.create_bucket(Bucket="warm")
    for bucket in BUCKETS:
        cli("bucket", "set", bucket, "--versioning", "enabled", "--object-lock", "compliance:1d")
        s3.put_object(Bucket=bucket, Key="k", Body=DATA)
    s3.put_bucket_policy(Bucket="warm", Policy=json.dumps({"Statement": [
        READS, dict(READS, Effect="Deny", Action="s3:ListBucket"), dict(READS, Principal={"AWS": "arn:aws:iam::t:user/bob"})]}))


def upgraded():
    for node in range(3):
        assert read(client(node, key=None), Bucket="warm", Key="k") == DATA
    assert [w.split(":")[0] for w in cli("bucket", "show", "warm")["policy_warnings"]] == ["Statement 2", "Statement 3"]
    for bucket in BUCKETS:
        assert read(s3, Bucket=bucket, Key="k") == DATA
        s3.copy_object(Bucket=bucket, Key="copy", CopySource="warm/k")
        version = s3.head_object(Bucket=bucket, Key="k")["VersionId"]
        refused("AccessDenied", s3.delete_object, Bucket=bucket, Key="k", VersionId=version)
    for policy in NEW_POLICIES:
        assert outcome(s3.put_bucket_policy, Bucket="warm", Policy=policy) == "OK"
        cli("bucket", "set", "warm", "--policy", policy)
    assert outcome(s3.put_bucket_lifecycle_configuration, Bucket="warm", LifecycleConfiguration=RULES) == "OK"
    cli("bucket", "set", "warm", "--lifecycle", json.dumps(RULES))
    s3.put_bucket_encryption(Bucket="warm", ServerSideEncryptionConfiguration={"Rules": [
        {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}, "BucketKeyEnabled": True}]})
    assert client(1).get_bucket_encryption(Bucket="warm")["ServerSideEncryptionConfiguration"]["Rules"] == [
        {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}, "BucketKeyEnabled": True}]

    past = user(cli("bucket", "show", "warm")["user"], "--bucket", "*@old")
    for bucket in BUCKETS:
        assert read(past, Bucket=bucket, Key="k") == DATA
        refused("NoSuchKey", past.get_object, Bucket=bucket, Key="copy")


{"store": store, "upgraded": upgraded}[sys.argv[1]]()
