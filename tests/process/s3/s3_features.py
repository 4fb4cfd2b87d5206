"""Versions, parts, locks, access, forms, lifecycle, quotas and encryption, each in a bucket of its name."""

import base64
import hashlib
import itertools
import json
import os
import sys
import time
import traceback
import urllib.error
import urllib.request
from datetime import datetime, timedelta, timezone

from s3_clients import cli, client, eventually, outcome, read, refused, user

s3, anonymous, bob = client(), client(key=None), user("bob")
PART = os.urandom((5 << 20) + 3)
DENIED = "AccessDenied"


def later(seconds):
    return datetime.now(timezone.utc) + timedelta(seconds=seconds)


def history(bucket):
    """Listed one at a time."""
    pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket, PaginationConfig={"PageSize": 1})
    return [(v["Key"], v["VersionId"], v["IsLatest"]) for p in pages for v in p.get("Versions", []) + p.get("DeleteMarkers", [])]


def multipart(at, sources, who=s3, **options):
    """A source is bytes, or the arguments of a copy."""
    upload = dict(at, UploadId=who.create_multipart_upload(**at, **options)["UploadId"])
    key = {name: value for name, value in options.items() if name.startswith("SSECustomer")}
    done = [who.upload_part(**upload, **key, PartNumber=n, Body=source) if isinstance(source, bytes) else
            who.upload_part_copy(**upload, **key, PartNumber=n, **source)["CopyPartResult"] for n, source in enumerate(sources, 1)]
    who.complete_multipart_upload(**upload, MultipartUpload={
        "Parts": [{"PartNumber": n, "ETag": part["ETag"]} for n, part in enumerate(done, 1)]})


def versions(bucket, at):
    s3.put_object(**at, Body=b"old")
    assert cli("bucket", "set", bucket, "--versioning", "enabled")["versioning"] == "enabled"
    new = s3.put_object(**at, Body=b"new", Tagging="a=b", StorageClass="STANDARD_IA")["VersionId"]
    marker = s3.delete_object(**at)["VersionId"]
    assert history(bucket) == [("k", marker, True), ("k", new, False), ("k", "null", False)]
    assert read(s3, **at, VersionId="null") == b"old" and s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0
    refused("NoSuchKey", s3.get_object, **at)
    refused("MethodNotAllowed", s3.get_object, **at, VersionId=marker)
    s3.delete_object(**at, VersionId=marker)
    assert s3.list_objects_v2(Bucket=bucket)["Contents"][0]["StorageClass"] == "STANDARD_IA"
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    s3.copy_object(**at, CopySource=dict(at, VersionId=new))
    assert history(bucket) == [("k", "null", True), ("k", new, False)] and read(s3, **at) == b"new"
    assert s3.get_object_tagging(**at)["TagSet"] == [{"Key": "a", "Value": "b"}]
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k"}, {"Key": "k", "VersionId": new}]})
    refused("BucketNotEmpty", s3.delete_bucket, Bucket=bucket)
    s3.delete_object(**at, VersionId="null")
    s3.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket, CreateBucketConfiguration={"LocationConstraint": "eu-west-1"})
    assert s3.get_bucket_location(Bucket=bucket)["LocationConstraint"] == "eu-west-1"


def parts(bucket, at):
    multipart(at, [PART, b"tail"])
    assert [read(s3, **at, PartNumber=n) for n in (1, 2)] == [PART, b"tail"]
    assert s3.head_object(**at, PartNumber=2)["PartsCount"] == 2
    told = s3.get_object_attributes(**at, ObjectAttributes=["ObjectParts"], PartNumberMarker=1)["ObjectParts"]
    assert [(p["PartNumber"], p["Size"]) for p in told["Parts"]] == [(2, 4)]


def locks(bucket, at):
    refused("InvalidRequest", s3.put_object, **at, ObjectLockLegalHoldStatus="ON")
    cli("bucket", "set", bucket, "--object-lock", "on", fails="needs versioning")
    cli("bucket", "set", bucket, "--versioning", "enabled", "--object-lock", "governance:2d")
    cli("bucket", "set", bucket, "--object-lock", "off", fails="cannot be turned off")
    refused("InvalidBucketState", s3.put_bucket_versioning, Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    it = dict(at, VersionId=s3.put_object(**at, ObjectLockLegalHoldStatus="ON")["VersionId"])
    assert later(47 * 3600) < s3.head_object(**it)["ObjectLockRetainUntilDate"] < later(49 * 3600)
    refused(DENIED, s3.delete_object, **it, BypassGovernanceRetention=True)
    s3.put_object_legal_hold(**it, LegalHold={"Status": "OFF"})
    refused(DENIED, s3.delete_object, **it)
    for limit in "off", "1h":
        cli("config", "set", "s3.compliance_max", limit)
        eventually(lambda: outcome(s3.put_object, **at, ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=later(5)) ==
                   (DENIED if limit == "off" else "OK"))
    refused(DENIED, s3.put_object_retention, **it, Retention={"Mode": "COMPLIANCE", "RetainUntilDate": later(7200)},
            BypassGovernanceRetention=True)
    set_policy(bucket, statement(bucket + "/*", "s3:Delete*"))
    refused(DENIED, bob.delete_object, **it, BypassGovernanceRetention=True)
    end = later(8)
    s3.put_object_retention(**it, Retention={"Mode": "COMPLIANCE", "RetainUntilDate": end}, BypassGovernanceRetention=True)
    refused(DENIED, s3.put_object_retention, **it, Retention={}, BypassGovernanceRetention=True)
    eventually(lambda: outcome(s3.delete_object, **it, BypassGovernanceRetention=True) == "OK")
    assert later(1) > end


def statement(resource, action, who="arn:aws:iam:::user/bob", effect="Allow", **more):
    return {"Effect": effect, "Principal": {"AWS": who}, "Action": action, "Resource": "arn:aws:s3:::" + resource, **more}


def set_policy(bucket, *statements):
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": statements}))


def policies(bucket, at):
    s3.put_object(**at, Body=b"secret")
    home = dict(at, Key="bob/x")
    set_policy(bucket, statement(bucket + "/${aws:username}/*", ["s3:GetObject", "s3:PutObject"]),
               statement(bucket, "s3:ListBucket", Condition={"StringLike": {"s3:prefix": "bob/*"}}),
               statement(bucket + "/*", "s3:PutObject", "*", "Deny", Condition={"Null": {"s3:x-amz-server-side-encryption": True}}))
    refused(DENIED, s3.put_object, **at)
    multipart(home, [b"his"], bob, ServerSideEncryption="AES256")
    assert read(s3, **home) == b"his" and bob.list_objects_v2(Bucket=bucket, Prefix="bob/")["KeyCount"] == 1
    refused(DENIED, bob.put_object, **home, ServerSideEncryption="AES256", ACL="public-read")
    refused(DENIED, bob.copy_object, **home, ServerSideEncryption="AES256", CopySource=at)
    for call in bob.list_objects_v2, bob.delete_bucket_policy, bob.get_bucket_tagging:
        refused(DENIED, call, Bucket=bucket)
    for network, code in ("127.0.0.0/8", "OK"), ("192.0.2.0/24", DENIED):
        set_policy(bucket, statement(bucket + "/*", "s3:GetObject", "*", Condition={"IpAddress": {"aws:SourceIp": network}}))
        assert outcome(anonymous.get_object, **at) == code
    refused("MalformedPolicy", lambda: set_policy(bucket, statement(bucket, "s3:*", Unless=1)))
    for resource in bucket, bucket + "2/*", bucket[:-1] + "/*":
        useless = statement(resource, "s3:DeleteObject*", "*", "Deny")
        refused("MalformedPolicy", lambda: set_policy(bucket, useless))
        cli("bucket", "set", bucket, "--policy", json.dumps({"Statement": useless}), fails="resource")
    set_policy(bucket, statement(bucket, "s3:Delete*", "*", "Deny"), statement(bucket[:2] + "*", "s3:GetObject"))
    public = json.dumps({"Statement": statement(bucket + "/*", "s3:*", "*")})
    cli("bucket", "set", bucket, "--policy", public)
    anonymous.put_object(**home, Body=bytes(9000))
    cli("bucket", "set", bucket, "--block-public", "on")
    refused(DENIED, anonymous.get_object, **at)
    refused(DENIED, s3.put_bucket_policy, Bucket=bucket, Policy=public)
    refused(DENIED, s3.put_bucket_acl, Bucket=bucket, ACL="public-read-write")


def dropbox(bucket, at):
    set_policy(bucket, statement(bucket + "/*", "s3:PutObject"))
    bob.put_object(**at, Body=b"his")
    outcome(bob.put_object, **at, Body=b"his", GrantFullControl="id=bob")
    refused(DENIED, bob.get_object, **at)
    refused(DENIED, bob.put_object_acl, **at, ACL="public-read")
    refused(DENIED, bob.copy_object, Bucket=bucket, Key="copy", CopySource=at)
    assert read(s3, **at) == b"his"
    s3.put_bucket_acl(Bucket=bucket, GrantWrite="id=bob")
    assert read(bob, **at) == b"his"


def conditions(bucket, at):
    def put_unless(etag):
        writer = client()
        writer.meta.events.register("before-call.s3", lambda params, **_: params["headers"].update({"If-None-Match": etag}))
        return outcome(writer.put_object, **at)
    old = s3.put_object(**at, Body=b"old")["ETag"]
    assert [put_unless(etag) for etag in (old, '"x"', "*")] == ["NotImplemented", "NotImplemented", "PreconditionFailed"]
    set_policy(bucket, statement(bucket + "/*", "s3:PutObject", "*", "Deny", Condition={"Null": {"s3:if-none-match": True}}))
    refused(DENIED, s3.put_object, **at)
    assert [put_unless(etag) for etag in ('"x"', "*")] == ["NotImplemented", "PreconditionFailed"]


def grants(bucket, at):
    s3.put_object(**at, Body=b"shared", GrantRead="id=bob")
    assert read(bob, **at) == b"shared"
    for call in bob.put_object, bob.get_object_acl, anonymous.get_object:
        refused(DENIED, call, **at)
    s3.put_bucket_acl(Bucket=bucket, GrantWrite='id="bob"')
    cli("bucket", "set", bucket, "--ownership", "ObjectWriter")
    bob.put_object(**at)
    assert [outcome(who.get_object, **at) for who in (s3, bob)] == [DENIED, "OK"]
    cli("bucket", "set", bucket, "--ownership", "BucketOwnerEnforced")
    assert [outcome(who.get_object, **at) for who in (s3, bob)] == ["OK", DENIED]


def ownership(bucket, at):
    def created(name, **options):
        s3.create_bucket(Bucket=name, **options)
        return cli("bucket", "show", name)["ownership"]
    names = (f"owned-{n}" for n in itertools.count())
    owner = cli("bucket", "show", bucket)["user"]
    for rule in "BucketOwnerEnforced", "ObjectWriter", "BucketOwnerPreferred", None:
        cli("config", "set", "s3.ownership", rule or "off")
        eventually(lambda: created(next(names)) == rule)
        assert created(bucket, ACL="public-read") is None, "an existing bucket changed"
        assert created(next(names), ObjectOwnership="ObjectWriter") == "ObjectWriter"
        public = outcome(s3.create_bucket, Bucket=next(names), ACL="public-read")
        assert public == ("InvalidBucketAclWithObjectOwnership" if rule == "BucketOwnerEnforced" else "OK")
        name = cli("bucket", "create", next(names), "--user", owner)["name"]
        assert cli("bucket", "show", name)["ownership"] == rule
    for rule in "BucketOwnerEnforced", "ObjectWriter", "BucketOwnerPreferred":
        assert created(bucket, ObjectOwnership=rule) == rule


def limited(bucket, at):
    owner = cli("bucket", "show", bucket)["user"]
    reader, narrow = user(owner, "--read-only"), user(owner, "--bucket", "other,lim*")
    s3.create_bucket(Bucket="outside")
    s3.put_object(Bucket="outside", Key="k")
    narrow.put_object(**at, Body=b"x")
    assert read(reader, **at) == b"x" and [b["Name"] for b in narrow.list_buckets()["Buckets"]] == [bucket]
    for call in reader.put_object, reader.delete_object, reader.create_multipart_upload, reader.delete_object_tagging:
        refused(DENIED, call, **at)
    for who in reader, narrow:
        refused(DENIED, who.create_bucket, Bucket="new")
        refused(DENIED, who.delete_bucket_policy, Bucket="outside")
        refused(DENIED, who.copy_object, **at, CopySource="outside/k")
    cli("s3", "key", "create", owner, "--bucket", "A B", fails="not a list of buckets")


def signatures(bucket, at):
    client(signature="s3").put_object(**at, Body=b"version 2", Metadata={"a": "b"})
    assert client(signature="s3").get_bucket_acl(Bucket=bucket)["Grants"]
    refused("SignatureDoesNotMatch", client(signature="s3", secret="wrong").put_object, **at)
    assert read(s3, **at) == b"version 2"
    url = s3.generate_presigned_url("put_object", at)
    urllib.request.urlopen(urllib.request.Request(url, iter([b"no ", b"length"]), method="PUT"))
    assert read(s3, **at) == b"no length"


def forms(bucket, at):
    form = s3.generate_presigned_post(bucket, "in/${filename}", Conditions=[["content-length-range", 2, 600000]])

    def post(data, fields=form["fields"], end=b"\r\n--edge--\r\n", **more):
        head = "".join(f'--edge\r\nContent-Disposition: form-data; name="{k}"\r\n\r\n{v}\r\n' for k, v in {**fields, **more}.items())
        head += '--edge\r\nContent-Disposition: form-data; name="file"; filename="a;b"\r\n\r\n'
        try:
            return urllib.request.urlopen(urllib.request.Request(
                form["url"], head.encode() + data + end, {"Content-Type": "multipart/form-data; boundary=edge"})).status
        except urllib.error.HTTPError as error:
            return error.code
    data = b"\r\n--edg\r" * 999 + PART[:500000]
    assert post(data) == 204
    assert [post(b"x"), post(bytes(600001)), post(b"cut", end=b"")] == [400] * 3
    assert [post(b"xx", key="out"), post(b"xx", acl="public-read"), post(b"xx", {"key": "k"}),
            post(b"xx", **{"x-amz-signature": "0" * 64})] == [403] * 4
    assert len(history(bucket)) == 1 and read(s3, Bucket=bucket, Key="in/a;b") == data


def lifecycle(bucket, at):
    cli("bucket", "set", bucket, "--versioning", "enabled")
    soon = {"Expiration": {"Days": 1}}
    rules = [dict(soon, Filter={"Prefix": "tmp/"}), dict(soon, Filter={"Tag": {"Key": "a", "Value": "b"}}),
             dict(soon, Filter={"And": {"Prefix": "size", "ObjectSizeGreaterThan": 3}}), dict(soon, Filter={}, Status="Disabled"),
             {"Filter": {"Prefix": "date"}, "Expiration": {"Date": datetime(2020, 1, 1, tzinfo=timezone.utc)}},
             {"Filter": {}, "Expiration": {"ExpiredObjectDeleteMarker": True}, "NoncurrentVersionExpiration": {"NoncurrentDays": 1},
              "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 1}}]
    rules = [{"ID": f"r{n}", "Status": "Enabled", **rule} for n, rule in enumerate(rules)]
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": rules})
    assert s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"] == rules
    for key, size, tags in ("k", 0, ""), ("k", 9, "a=c"), ("tagged", 0, "a=b"), ("size3", 3, ""), ("size4", 4, ""), ("date", 0, ""):
        s3.put_object(Bucket=bucket, Key=key, Body=bytes(size), Tagging=tags)
    assert 'rule-id="r0"' in s3.put_object(Bucket=bucket, Key="tmp/x")["Expiration"]
    s3.create_multipart_upload(**at)
    cli("jobs", "pause", "lifecycle")
    cli("config", "set", "s3.lifecycle_day", "1s", "--yes")
    time.sleep(4)
    s3.head_object(Bucket=bucket, Key="tmp/x")
    assert {job["state"] for job in cli("jobs") if job["kind"] == "lifecycle"} == {"paused"}
    cli("jobs", "resume", "lifecycle")
    eventually(lambda: [v[0] for v in history(bucket)] == ["k", "size3"] and "Uploads" not in s3.list_multipart_uploads(Bucket=bucket))
    eventually(lambda: ("lifecycle", bucket) in [(job["kind"], job["name"]) for job in cli("jobs")])
    assert cli("bucket", "set", bucket, "--lifecycle", "none")["lifecycle"] is None


def quotas(bucket, at):
    cli("bucket", "set", bucket, "--quota", "10K", "--max-objects", "2", "--tags", '{"a": "b"}')
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == [{"Key": "a", "Value": "b"}]
    for size in 9000, 10240:
        s3.put_object(**at, Body=bytes(size))
    refused("QuotaExceeded", s3.put_object, Bucket=bucket, Key="2", Body=b"x")
    refused("QuotaExceeded", s3.copy_object, Bucket=bucket, Key="2", CopySource=at)
    s3.put_object(Bucket=bucket, Key="2")
    refused("QuotaExceeded", s3.put_object, Bucket=bucket, Key="3")


def unfinished(bucket, at):
    """Parts count towards the quota, even those from before it was set."""
    first, second = (dict(at, UploadId=s3.create_multipart_upload(**at)["UploadId"]) for _ in range(2))
    s3.put_object(**at, Body=bytes(240))
    s3.upload_part(**first, PartNumber=1, Body=bytes(6000))
    cli("bucket", "set", bucket, "--quota", "10K")
    refused("QuotaExceeded", s3.upload_part, **second, PartNumber=1, Body=bytes(4001))
    for _ in range(2):
        etag = s3.upload_part(**second, PartNumber=1, Body=bytes(4000))["ETag"]
    refused("QuotaExceeded", s3.upload_part_copy, **second, PartNumber=2, CopySource=at)
    refused("QuotaExceeded", s3.put_object, Bucket=bucket, Key="2", Body=b"x")
    s3.complete_multipart_upload(**second, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
    cli("volume", "check", cli("bucket", "show", bucket)["volume"])
    s3.abort_multipart_upload(**first)
    assert [outcome(s3.put_object, Bucket=bucket, Key="2", Body=bytes(n)) for n in (6241, 6240)] == ["QuotaExceeded", "OK"]


def customer(key):
    return {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": base64.b64encode(key).decode(),
            "SSECustomerKeyMD5": base64.b64encode(hashlib.md5(key).digest()).decode()}


def encryption(bucket, at):
    to, ours, theirs = dict(at, Key="copy"), customer(b"1" * 32), customer(b"2" * 32)
    server = [({}, {}), ({"ServerSideEncryption": "AES256"}, {})]  # how to write, how to read
    for (how, key), data in itertools.product(server + [(ours, ours)], (PART[:99], PART[:1100001])):
        s3.put_object(**at, Body=data, **how)
        assert read(s3, **at, **key, Range="bytes=17-70") == data[17:71]
        source = {"CopySource": at, **{"CopySource" + name: value for name, value in key.items()}}
        for copy_how, copy_key in server + [(theirs, theirs)]:
            s3.copy_object(**to, **source, **copy_how)
            assert read(s3, **to, **copy_key) == data
            multipart(to, [dict(source, CopySourceRange="bytes=5-90")], **copy_how)
            assert read(s3, **to, **copy_key) == data[5:91]
    multipart(at, [PART, b"tail"], **ours)
    assert read(s3, **at, **ours, Range="bytes=-9") == PART[-5:] + b"tail"
    refused("InvalidRequest", s3.get_object, **at)
    refused("InvalidArgument", s3.get_object, **at, **theirs)
    refused("InvalidRequest", s3.copy_object, **to, CopySource=at)
    refused("NotImplemented", s3.put_object, **at, ServerSideEncryption="aws:kms")
    s3.put_object(**to, Body=b"in place")
    s3.copy_object(**to, CopySource=to, **ours)
    assert read(s3, **to, **ours) == b"in place"
    s3.put_object(**at, Body=b"x")
    cli("bucket", "set", bucket, "--encryption", "AES256")
    for write in lambda: s3.put_object(**to, Body=b"x"), lambda: s3.copy_object(**to, CopySource=at), lambda: multipart(to, [b"x"]):
        write()
        assert s3.head_object(**to)["ServerSideEncryption"] == "AES256" and read(s3, **to) == b"x"


failed = []
for test in (versions, parts, policies, dropbox, conditions, grants, limited, signatures, forms, quotas, unfinished, encryption,
             lifecycle, locks, ownership):
    try:
        s3.create_bucket(Bucket=test.__name__)
        test(test.__name__, {"Bucket": test.__name__, "Key": "k"})
    except Exception:
        traceback.print_exc(limit=3)
        failed.append(test.__name__)
sys.exit(f"failed: {failed}" if failed else 0)
