#!/usr/bin/env python3
"""Buckets with something of everything, over S3, and a listing of all that a client sees of them.

    stored_buckets.py fill|late|versions|more|show URL KEY SECRET OTHER_KEY OTHER_SECRET

`fill` makes them, of two users; `late` and `versions` add what the first releases lack; `more` changes them
here and there, and completes the upload that `fill` has begun; `show` prints a line for each bucket, object and part, with its
headers and what its bytes hash to. Two programs that hold the same buckets show the same.
"""
import hashlib
import json
import sys
from datetime import datetime, timezone

import boto3
from botocore.exceptions import ClientError

from stored_files import data_of

KEYS = ["a", "a/", "a/b", "a//b", "a b+c%2F&?=", "雪だるま☃", "x" * 1024, "\x01", "z.txt"]
SIZES = [0, 1, 100, 4096, 131073]
PART = 5 << 20
PAGES = {"CORSRules": [{"AllowedOrigins": ["https://page.example"], "AllowedMethods": ["GET", "PUT"], "MaxAgeSeconds": 60}]}
SOMETIMES = ["date", "x-amz-request-id", "connection", "server"]


def client(url, key, secret, config=None):
    return boto3.client("s3", endpoint_url=url, aws_access_key_id=key, aws_secret_access_key=secret, region_name="us-east-1",
                        config=config)


def put_parts(s3, key, sizes):
    upload = {"Bucket": "full", "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload, ContentType="text/parts", Metadata={"a": "b"})["UploadId"]
    for i, size in enumerate(sizes):
        s3.upload_part(**upload, PartNumber=2 * i + 1, Body=data_of(b"part %d" % i, size))
    return upload


def complete(s3, upload):
    parts = s3.list_parts(**upload)["Parts"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{name: part[name] for name in ("PartNumber", "ETag")}
                                                                      for part in parts]})


def fill(s3, other):
    for bucket in "full", "empty", "gone":
        s3.create_bucket(Bucket=bucket)
    s3.delete_bucket(Bucket="gone")
    for key in KEYS:
        s3.put_object(Bucket="full", Key=key, Body=key.encode())
    for size in SIZES:
        s3.put_object(Bucket="full", Key=f"size/{size}", Body=data_of(b"%d" % size, size))
    s3.put_object(Bucket="full", Key="headers", Body=b"headers", ContentType="text/x", CacheControl="no-cache", ContentEncoding="none",
                  ContentDisposition="attachment; filename=\"a b\"", ContentLanguage="de", Expires="Thu, 01 Jan 2099 00:00:00 GMT",
                  Metadata={"one": "1", "long": "x" * 1500, "signs": "a,b; c=\"d\""})
    complete(s3, put_parts(s3, "parts", [PART, PART + 1, 100]))
    put_parts(s3, "begun", [PART, 70000])
    s3.abort_multipart_upload(**put_parts(s3, "given up", [100]))
    s3.copy_object(Bucket="full", Key="copy", CopySource={"Bucket": "full", "Key": "parts"})
    for key in "replaced", "deleted":
        s3.put_object(Bucket="full", Key=key, Body=b"before")
    s3.put_object(Bucket="full", Key="replaced", Body=b"after")
    s3.delete_object(Bucket="full", Key="deleted")
    other.create_bucket(Bucket="other")
    other.put_object(Bucket="other", Key="mine", Body=b"mine")


def more(s3, other):
    for upload in s3.list_multipart_uploads(Bucket="full")["Uploads"]:
        complete(s3, {"Bucket": "full", "Key": upload["Key"], "UploadId": upload["UploadId"]})
    s3.put_object(Bucket="full", Key="replaced", Body=b"once more")
    s3.put_object(Bucket="full", Key="deleted", Body=b"back")
    s3.delete_object(Bucket="full", Key="parts")  # its copy stays
    s3.delete_object(Bucket="full", Key="size/100")
    s3.copy_object(Bucket="empty", Key="from there", CopySource={"Bucket": "full", "Key": "headers"})
    other.put_object(Bucket="other", Key="new", Body=b"new")


def late(s3, other):
    """What the first release does not know."""
    other.put_object(Bucket="other", Key="public", Body=b"public", ACL="public-read")
    other.put_bucket_cors(Bucket="other", CORSConfiguration=PAGES)


def versions(s3, other):
    """An object of a release becomes the null version, below an encrypted one."""
    at = {"Bucket": "other", "Key": "mine"}
    other.put_bucket_versioning(Bucket="other", VersioningConfiguration={"Status": "Enabled"})
    other.put_object(**at, Body=b"newer", ServerSideEncryption="AES256")
    assert [other.get_object(**at, **which)["Body"].read() for which in ({}, {"VersionId": "null"})] == [b"newer", b"mine"]


def told(item, *names):
    """What a client is told, in words that no version of boto3 changes."""
    return " ".join(value.astimezone(timezone.utc).isoformat() if isinstance(value, datetime) else ascii(value)
                    for value in (item.get(name) for name in names))


def show_object(s3, bucket, listed):
    reply = s3.get_object(Bucket=bucket, Key=listed["Key"], ChecksumMode="ENABLED")
    headers = {name.lower(): value for name, value in reply["ResponseMetadata"]["HTTPHeaders"].items()}
    for name in SOMETIMES:
        headers.pop(name, None)
    print("object", told(listed, "Key", "Size", "ETag", "LastModified"), hashlib.md5(reply["Body"].read()).hexdigest())
    for name, value in sorted(headers.items()):
        print("header", told(listed, "Key"), name, value)
    for grant in s3.get_object_acl(Bucket=bucket, Key=listed["Key"])["Grants"]:
        if grant["Permission"] != "FULL_CONTROL":
            print("grant", told(listed, "Key"), grant["Permission"])


def show_rules(s3, bucket):
    try:
        print("rules", bucket, json.dumps(s3.get_bucket_cors(Bucket=bucket)["CORSRules"], sort_keys=True))
    except ClientError as error:
        if error.response["Error"]["Code"] != "NoSuchCORSConfiguration":
            raise


def show(s3):
    print("user", s3.list_buckets()["Owner"]["ID"])
    for bucket in s3.list_buckets()["Buckets"]:
        print("bucket", told(bucket, "Name", "CreationDate"))
        name = bucket["Name"]
        show_rules(s3, name)
        for page in s3.get_paginator("list_objects_v2").paginate(Bucket=name, PaginationConfig={"PageSize": 7}):
            for listed in page.get("Contents", []):
                show_object(s3, name, listed)
        for upload in s3.list_multipart_uploads(Bucket=name).get("Uploads", []):
            print("upload", told(upload, "Key", "UploadId", "Initiated"))
            for part in s3.list_parts(Bucket=name, Key=upload["Key"], UploadId=upload["UploadId"])["Parts"]:
                print("part", told(part, "PartNumber", "Size", "ETag", "LastModified"))


def show_rights(s3, other):
    """Each has his own buckets, and nothing of the other's."""
    for user, bucket in (s3, "other"), (other, "full"):
        try:
            user.list_objects_v2(Bucket=bucket)
            print("may list", bucket)
        except ClientError as error:
            print("may not list", bucket, error.response["Error"]["Code"])


def main():
    what, url, *keys = sys.argv[1:]
    s3, other = client(url, *keys[:2]), client(url, *keys[2:])
    if what == "show":
        show(s3)
        show(other)
        show_rights(s3, other)
    else:
        {"fill": fill, "late": late, "versions": versions, "more": more}[what](s3, other)


if __name__ == "__main__":
    main()
