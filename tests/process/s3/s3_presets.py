"""Every route of the S3 gateway, the boto3 call that takes it, and which presets may. s3_keys.py runs this."""

import json
import pathlib
import re
import urllib.error
import urllib.request
from datetime import datetime, timedelta, timezone
from urllib.parse import parse_qs, urlsplit

from s3_clients import cli, client, outcome, user

# Each can do all that those before it can.
PRESETS = READ, APPEND, OBJECTS, NONE = "read-only", "append-only", "objects-only", "none"
SOURCE = (pathlib.Path(__file__).parents[3] / "src/gw/s3/server/route.c").read_text()
ROUTES = re.findall(r'\{"(\w+)",\s+S3_OF_(\w+),\s+(?:"([\w-]+)",|NULL,)?[^}]*?&s3_op_(?:(copy)|\w)', SOURCE)
owner = client()


def fetch(url, **options):
    """OK, or the error's code."""
    try:
        urllib.request.urlopen(urllib.request.Request(url, **options), timeout=60).close()
    except urllib.error.HTTPError as error:
        return re.search(r"<Code>(\w+)", error.read().decode())[1]
    return "OK"


def post(form):
    head = "--B\r\nContent-Disposition: form-data; name="
    body = "".join(f'{head}"{name}"\r\n\r\n{value}\r\n' for name, value in form["fields"].items())
    body += f'{head}"file"; filename="f"\r\n\r\nform\r\n--B--\r\n'
    return fetch(form["url"], data=body.encode(), headers={"Content-Type": "multipart/form-data; boundary=B"})


def uploaded(s3, **at):
    """The arguments that complete a new multipart upload."""
    at["UploadId"] = s3.create_multipart_upload(**at)["UploadId"]
    etag = s3.upload_part(**at, PartNumber=1, Body=b"part")["ETag"]
    return dict(at, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})


def object_calls(b):
    old, tags = {"Key": "old"}, {"Tagging": {"TagSet": [{"Key": "a", "Value": "b"}]}}
    version = dict(old, VersionId=owner.put_object(Bucket=b, **old, Body=b"old")["VersionId"])
    later = datetime.now(timezone.utc) + timedelta(days=1)
    for which in old, version:
        for name in "get_object head_object get_object_acl get_object_tagging get_object_retention get_object_legal_hold".split():
            yield READ, name, which
        yield READ, "get_object_attributes", dict(which, ObjectAttributes=["ETag"])
        yield OBJECTS, "put_object_tagging", which | tags
        yield OBJECTS, "delete_object_tagging", which
        yield NONE, "put_object_acl", dict(which, ACL="private")
    for least, key in (APPEND, "new{}".format), (OBJECTS, "old".format):
        yield least, "put_object", {"Key": key(1), "Body": b"new", "Tagging": "a=b", "ACL": "private"}
        yield least, "put_object", {"Key": key(2), "Body": b"n" * 100_000}
        yield least, "copy_object", {"Key": key(3), "CopySource": b + "/old", "MetadataDirective": "REPLACE"}
        yield least, "copy_object", {"Key": key(4), "CopySource": b + "/old", "ServerSideEncryption": "AES256"}
        yield least, "generate_presigned_post", {"Key": key(5)}
        yield least, "create_multipart_upload", {"Key": key(6)}
        complete = uploaded(owner, Bucket=b, Key=key(6))
        upload = {"Key": key(6), "UploadId": complete["UploadId"]}
        yield least, "upload_part", dict(upload, PartNumber=2, Body=b"x")
        yield least, "upload_part_copy", dict(upload, PartNumber=3, CopySource=b + "/old")
        yield READ, "list_parts", upload
        yield least, "complete_multipart_upload", complete
    yield APPEND, "abort_multipart_upload", dict(old, UploadId=uploaded(owner, Bucket=b, **old)["UploadId"])
    yield NONE, "put_object", {"Key": "public", "ACL": "public-read"}
    yield NONE, "put_object", {"Key": "held", "ObjectLockLegalHoldStatus": "ON"}
    retained = {"Key": "retained", "ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": later}
    yield NONE, "put_object", retained
    yield NONE, "create_multipart_upload", retained
    yield NONE, "delete_object", {"Key": "retained", "VersionId": owner.put_object(Bucket=b, **retained)["VersionId"],
                                  "BypassGovernanceRetention": True}
    yield NONE, "put_object_retention", dict(old, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": later})
    yield NONE, "put_object_legal_hold", dict(old, LegalHold={"Status": "OFF"})
    for which in old, version:
        yield OBJECTS, "delete_object", which
        yield OBJECTS, "delete_objects", {"Delete": {"Objects": [which]}}


def bucket_calls(b):
    for name in ("head_bucket list_objects list_objects_v2 list_object_versions list_multipart_uploads get_bucket_location "
                 "get_bucket_versioning get_object_lock_configuration").split():
        yield READ, name, {}
    statement = {"Effect": "Allow", "Principal": {"AWS": "eve"}, "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{b}/*"}
    for setting, arguments in {
        "bucket_cors": {"CORSConfiguration": {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]}},
        "bucket_encryption": {"ServerSideEncryptionConfiguration": {"Rules": [
            {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}},
        "bucket_lifecycle": {"LifecycleConfiguration": {"Rules": [{"Status": "Enabled", "Prefix": "", "Expiration": {"Days": 1}}]}},
        "bucket_ownership_controls": {"OwnershipControls": {"Rules": [{"ObjectOwnership": "ObjectWriter"}]}},
        "bucket_policy": {"Policy": json.dumps({"Statement": statement})},
        "bucket_tagging": {"Tagging": {"TagSet": [{"Key": "a", "Value": "b"}]}},
        "public_access_block": {"PublicAccessBlockConfiguration": {"BlockPublicAcls": True}},
    }.items():
        yield from ((NONE, "put_" + setting, arguments), (NONE, "get_" + setting, {}), (NONE, "delete_" + setting, {}))
    for name in "acl policy_status logging notification accelerate_configuration request_payment replication website".split():
        yield NONE, "get_bucket_" + name, {}
    for name in "analytics", "inventory", "metrics", "intelligent_tiering":
        yield NONE, f"list_bucket_{name}_configurations", {}
    yield NONE, "put_bucket_notification_configuration", {"NotificationConfiguration": {}}
    yield NONE, "put_bucket_logging", {"BucketLoggingStatus": {}}
    yield NONE, "delete_bucket_replication", {}
    yield NONE, "delete_bucket_website", {}
    yield NONE, "put_bucket_acl", {"ACL": "private"}
    yield NONE, "put_bucket_versioning", {"VersioningConfiguration": {"Status": "Enabled"}}
    yield NONE, "put_object_lock_configuration", {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled"}}
    yield NONE, "create_bucket", {"Bucket": b + "-new"}
    owner.create_bucket(Bucket=b + "-new")
    yield NONE, "delete_bucket", {"Bucket": b + "-new"}


def route_of(request):
    url = urlsplit(request.url)
    subject = "ALL" if url.path == "/" else "OBJECT" if "/" in url.path.strip("/") else "BUCKET"
    params, copy = {"", *parse_qs(url.query, keep_blank_values=True)}, "copy" * ("x-amz-copy-source" in request.headers)
    return max(route for route in ROUTES if route[:2] == (request.method, subject) and route[2] in params and route[3] == copy)


def check(preset):
    s3, b, taken = user(cli("s3", "key", "list")[0]["user"], "--preset", preset), "preset-" + preset, set()
    s3.meta.events.register("before-send", lambda request, **_: taken.add(route_of(request)))
    owner.create_bucket(Bucket=b, ObjectLockEnabledForBucket=True)
    assert b in [row["Name"] for row in s3.list_buckets()["Buckets"]]
    for calls in object_calls, bucket_calls:
        for least, name, arguments in calls(b):
            call, arguments = getattr(s3, name), {"Bucket": b} | arguments
            if name == "generate_presigned_post":
                got = post(call(**arguments))
                taken.add(("POST", "BUCKET", "", ""))
            elif name == "delete_objects":
                got = call(**arguments).get("Errors", [{"Code": "OK"}])[0]["Code"]
            else:
                got = outcome(call, **arguments)
            if name.startswith("get_") and re.search("Configuration|NoSuchBucketPolicy", got):
                got = "OK"  # it may learn that there is no such setting
            assert got == ("OK" if PRESETS.index(preset) >= PRESETS.index(least) else "AccessDenied"), (preset, name, got)
    assert len(set(ROUTES)) == SOURCE.count(".op = &"), "a route was not understood"
    unclassified = set(ROUTES) - taken - {("OPTIONS", "ALL", "", "")}  # a preflight has no key
    assert not unclassified, unclassified
