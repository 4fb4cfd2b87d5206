"""Where policies, copies, locks and lifecycle rules meet each other. Each case gets a new bucket."""

import http.client
import json
import os
import select
import subprocess
import sys
import tempfile
import time
import traceback
import uuid
from datetime import datetime, timedelta, timezone
from urllib.parse import parse_qsl, urlsplit

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from s3_clients import DEMO, cli, client, eventually, outcome, read, refused, user

s3, anonymous, bob = client(), client(key=None), user("bob")
URL = DEMO["nodes"][0]["s3"]
DENIED = "AccessDenied"
CASES = []
case = CASES.append


def send(method, path, body=b"", headers=None, signed=True):
    """As the buckets' owner, without waiting for the answer."""
    request = AWSRequest(method, URL + path, headers, body)
    if signed:
        S3SigV4Auth(Credentials(DEMO["s3_key"], DEMO["s3_secret"]), "s3", "us-east-1").add_auth(request)
    connection = http.client.HTTPConnection(urlsplit(URL).netloc, timeout=120)
    connection.request(method, path, body, dict(request.headers))
    return connection


def status(*args, **options):
    return send(*args, **options).getresponse().status


def rule(effect, who, actions, resource, condition=None):
    return {"Effect": effect, "Principal": {"AWS": who}, "Action": ["s3:" + a for a in actions.split()],
            "Resource": "arn:aws:s3:::" + resource, **({"Condition": condition} if condition else {})}


def policy(bucket, *rules):
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Statement": rules}))


def deny(bucket, actions, condition):
    policy(bucket, rule("Deny", "*", actions, bucket + "/*", condition))


def start(who, at, **options):
    return dict(at, UploadId=who.create_multipart_upload(**at, **options)["UploadId"])


def with_part(who, upload):
    etag = who.upload_part(**upload, PartNumber=1, Body=b"x")["ETag"]
    return dict(upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})


def post(bucket, fields, filename):
    head = "--B\r\nContent-Disposition: form-data; name="
    body = "".join(f'{head}"{name}"\r\n\r\n{value}\r\n' for name, value in fields.items())
    body += f'{head}"file"; filename="{filename}"\r\n\r\nx\r\n--B--\r\n'
    return status("POST", "/" + bucket, body.encode(), {"Content-Type": "multipart/form-data; boundary=B"}, signed=False)


def retained(mode, days):
    return {"ObjectLockMode": mode, "ObjectLockRetainUntilDate": datetime.now(timezone.utc) + timedelta(days=days)}


@case
def a_copy_keeps_tags_or_is_refused(b, at):
    s3.put_object(**at, Body=b"x", Tagging="class=secret")
    s3.put_object(Bucket=b, Key="untagged")
    public = rule("Allow", "*", "GetObject", b + "/*", {"StringNotEquals": {"s3:ExistingObjectTag/class": "secret"}})
    for more, code in (("", DENIED), ("GetObjectTagging", DENIED), ("PutObjectTagging", DENIED),
                       ("GetObjectTagging PutObjectTagging", "OK")):
        policy(b, public, rule("Allow", "bob", "GetObject PutObject " + more, b + "/*"))
        for how in {}, {"ServerSideEncryption": "AES256"}:
            assert outcome(bob.copy_object, **at, **how, CopySource=at, MetadataDirective="REPLACE") == code
            refused(DENIED, anonymous.get_object, **at)
        bob.copy_object(Bucket=b, Key="2", CopySource=b + "/untagged")
        bob.copy_object(Bucket=b, Key="2", CopySource=at, TaggingDirective="REPLACE")
        bob.upload_part_copy(**start(bob, at), PartNumber=1, CopySource=at)


@case
def rewrites_leave_slots_for_documents(b, at):
    for size in 2 << 20, 4 << 20, 6 << 20:
        s3.put_object(**at, Body=os.urandom(size), ServerSideEncryption="AES256")
        path = f"/{b}/k?uploadId={start(s3, at)['UploadId']}&partNumber="
        copies = [send("PUT", path + str(n), headers={"x-amz-copy-source": b + "/k"}) for n in range(1, 81)]
        select.select([c.sock for c in copies], [], [], 2)  # the first answer is that of a copy without a slot
        assert {status("PUT", "/" + b) for _ in range(5)} == {200}
        if {c.getresponse().status for c in copies} == {200, 503}:
            return
    raise AssertionError("the copies never took all slots")


@case
def a_limited_key_cannot_shed_a_quota(b, _):
    app = user(cli("bucket", "show", b)["user"], "--bucket", b)
    for option in "--quota", "--max-objects":
        cli("bucket", "set", b, option, "4096")
        refused(DENIED, app.delete_bucket, Bucket=b)
        cli("bucket", "set", b, option, "none")
    app.delete_bucket(Bucket=b)


@case
def statements_that_cannot_work_are_refused(b, _):
    for wrong, why in ((rule("Deny", "bob", "ListBucket", b + "/*"), "no resource"),
                       (rule("Deny", "bob", "ListBucket GetObject", b), "no resource"),
                       (rule("Allow", "bob", "GetObject", b), "no resource"),
                       (rule("Deny", "bob", "GetObject", b + "/*", {"StringLike": {"s3:prefix": "a"}}), "never has"),
                       *((rule("Deny", "*", action, b + "*", {"Null": {"s3:" + key: False}}), "never has") for action, key in (
                           ("DeleteObject", "VersionId"), ("PutBucketObjectLockConfiguration", "object-lock-mode"),
                           ("DeleteObjectVersion", "object-lock-legal-hold"), ("ListBucket", "x-amz-copy-source"))),
                       (rule("Allow", "arn:aws:iam::partner:user/bob", "GetObject", b + "/*"), "tenant")):
        text = json.dumps({"Statement": wrong})
        refused("MalformedPolicy", s3.put_bucket_policy, Bucket=b, Policy=text)
        cli("bucket", "set", b, "--policy", text, fails=why)


@case
def actions_of_missing_features_are_accepted(b, _):
    policy(b, rule("Allow", "bob", "GetAccelerateConfiguration", b), rule("Deny", "bob", "InitiateReplication", b + "/*"))
    assert cli("bucket", "show", b)["policy_warnings"] == []
    refused("MalformedPolicy", lambda: policy(b, rule("Deny", "bob", "GetObjekt", b + "/*")))


@case
def a_source_is_denied_in_every_spelling(b, at):
    def copies(source, query=""):
        return status("PUT", f"/{b}/k{query}", headers={"x-amz-copy-source": source})
    for key in "sec/k", "open", "op*":
        s3.put_object(Bucket=b, Key=key)
    spellings = [f"{b}/sec/k", f"/{b}/sec/k", f"{b}/sec%2Fk"]
    for denied in spellings:
        deny(b, "PutObject", {"StringEquals": {"s3:x-amz-copy-source": denied}})
        assert [copies(s) for s in [*spellings, b + "/sec/k?versionId=null", b + "/open"]] == [403] * 4 + [200]
    assert status("POST", f"/{b}/k?uploads", headers={"x-amz-copy-source": b + "/open"}) in (200, 400)
    start(s3, at)
    for upload in s3.list_multipart_uploads(Bucket=b)["Uploads"]:
        assert copies(spellings[0], "?partNumber=1&uploadId=" + upload["UploadId"]) == 403
    deny(b, "PutObject", {"StringLike": {"s3:x-amz-copy-source": "*versionId=*"}})
    assert [copies(b + "/open?versionId=null"), copies(b + "/open")] == [403, 200]
    deny(b, "PutObject", {"StringNotLike": {"s3:x-amz-copy-source": b + "/op%2A"}})
    assert [copies(b + "/open"), copies(b + "/op*")] == [403, 200]


@case
def ipv6_ranges_match_no_ipv4_client(b, at):
    def allow(network):
        policy(b, rule("Allow", "*", "GetObject", b + "/*", {"IpAddress": {"aws:SourceIp": network}}))
    s3.put_object(**at)
    cli("bucket", "set", b, "--block-public", "on")
    allow("::/64")
    refused(DENIED, anonymous.get_object, **at)
    refused(DENIED, allow, network="::ffff:0:0/96")


@case
def events_say_that_a_policy_was_set(b, _):
    for value in json.dumps({"Statement": rule("Allow", "*", "GetObject", b + "/*")}), "none":
        cli("bucket", "set", b, "--policy", value)
    eventually(lambda: {e["text"].split()[-1] for e in cli("events") if b in e["text"]} == {"policy=set", "policy=none"}, 10)


@case
def an_initiator_lists_and_aborts(b, at):
    allow = rule("Allow", "*", "PutObject", b + "/*")
    policy(b, allow, rule("Deny", "bob", "AbortMultipartUpload", b + "/*"))
    own = start(bob, at)
    bob.list_parts(**own)
    refused(DENIED, bob.abort_multipart_upload, **own)
    policy(b, allow)
    bob.abort_multipart_upload(**own)
    refused("NoSuchUpload", bob.abort_multipart_upload, **own)
    refused(DENIED, bob.abort_multipart_upload, **start(s3, at))
    refused(DENIED, anonymous.abort_multipart_upload, **start(anonymous, at))


@case
def complete_can_be_repeated_under_a_policy(b, at):
    policy(b, rule("Deny", "*", "PutObject", b + "/*", {"Null": {"s3:x-amz-server-side-encryption": True}}),
           rule("Allow", "bob", "PutObject", b + "/*", {"StringEquals": {"s3:x-amz-server-side-encryption": "AES256"}}))
    for who in s3, bob:
        upload = with_part(who, start(who, at, ServerSideEncryption="AES256"))
        assert who.complete_multipart_upload(**upload)["ETag"] == who.complete_multipart_upload(**upload)["ETag"]
        refused(DENIED, anonymous.complete_multipart_upload, **upload)


@case
def grants_prevent_enforced_ownership(b, _):
    enforced = {"Bucket": b, "OwnershipControls": {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}}
    s3.put_bucket_acl(Bucket=b, GrantWrite="id=bob")
    refused("InvalidBucketAclWithObjectOwnership", s3.put_bucket_ownership_controls, **enforced)
    s3.put_bucket_acl(Bucket=b, ACL="private")
    s3.put_bucket_ownership_controls(**enforced)


@case
def a_write_grant_covers_all_objects(b, at):
    s3.put_bucket_acl(Bucket=b, GrantWrite="id=bob")
    for call in bob.put_object, bob.delete_object:
        s3.put_object(**at)
        assert outcome(call, **at) == "OK"


@case
def an_unsigned_delete_of_many_is_judged_key_by_key(b, _):
    keys = ["open/a", "open/kept", "other"]
    many = {"Bucket": b, "Delete": {"Objects": [{"Key": key} for key in keys]}}
    for key in keys:
        s3.put_object(Bucket=b, Key=key)
    refused(DENIED, anonymous.delete_objects, **many)
    policy(b, rule("Allow", "*", "GetObject", b + "/*"), rule("Allow", "bob", "DeleteObject", b + "/*"))
    refused(DENIED, anonymous.delete_objects, **many)
    policy(b, rule("Allow", "*", "DeleteObject", b + "/open/*"), rule("Deny", "*", "DeleteObject", b + "/open/kept"))
    refused(DENIED, anonymous.delete_objects, **many, ExpectedBucketOwner="bob")
    s3.put_public_access_block(Bucket=b, PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    refused(DENIED, anonymous.delete_objects, **many)
    s3.delete_public_access_block(Bucket=b)
    got = anonymous.delete_objects(**many)
    assert [row["Key"] for row in got["Deleted"]] == keys[:1], got
    assert [(row["Key"], row["Code"]) for row in got["Errors"]] == [(key, DENIED) for key in keys[1:]], got
    assert [o["Key"] for o in s3.list_objects_v2(Bucket=b)["Contents"]] == keys[1:]
    s3.delete_bucket_policy(Bucket=b)
    s3.put_bucket_acl(Bucket=b, ACL="public-read-write")
    assert len(anonymous.delete_objects(**many)["Deleted"]) == 3


@case
def a_download_has_its_tags_if_it_asks_and_may_read_them(b, at):
    def told(method="GET", directive="ACCESS", **options):
        answer = send(method, f"/{b}/k", headers={"x-amz-tagging-directive": directive}, **options).getresponse()
        assert answer.status == 200
        return dict(parse_qsl(answer.headers.get("x-amz-tagging", ""), keep_blank_values=True))

    s3.put_object(**at, Body=os.urandom(100_000), ACL="public-read")
    assert told() == {}
    for tags in {f"{n}" + "€" * 100: "€" * 100 for n in range(10)}, {"a b": "c+d&e=/%", "f": ""}:
        s3.put_object_tagging(**at, Tagging={"TagSet": [{"Key": key, "Value": value} for key, value in tags.items()]})
        assert told() == told("HEAD") == tags
    assert told(directive="COPY") == told(signed=False) == {}


@case
def minios_health_paths_yield_to_a_bucket(*_):
    def statuses():
        return {status(method, "/minio/health/" + path, signed=False) for method in ("GET", "HEAD") for path in paths}

    paths = "live", "ready", "cluster", "cluster/read"
    assert statuses() == {200}
    assert status("GET", "/minio/health/cluster?maintenance=true", signed=False) == 501
    assert status("GET", "/minio/health/live") == status("GET", "/minio/health/other", signed=False) == 404
    s3.create_bucket(Bucket="minio")
    assert statuses() == {403}
    s3.put_object(Bucket="minio", Key="health/live", Body=b"mine", ACL="public-read")
    assert read(anonymous, Bucket="minio", Key="health/live") == b"mine"
    s3.delete_object(Bucket="minio", Key="health/live")
    s3.delete_bucket(Bucket="minio")
    assert statuses() == {200}


@case
def a_forced_deletion_is_a_job_that_waits_for_locks(b, at):
    def jobs():
        return [(job["name"], job["state"]) for job in cli("jobs") if job["kind"] == "bucket_deletion"]

    cli("bucket", "set", b, "--versioning", "enabled", "--object-lock", "on")
    for n in range(6):
        s3.put_object(Bucket=b, Key=f"other{n % 2}", Body=os.urandom(50_000))
    s3.delete_object(Bucket=b, Key="other0")
    s3.put_object(**at, Body=b"held", ObjectLockLegalHoldStatus="ON")
    upload = with_part(s3, start(s3, at))
    cli("bucket", "delete", b, fails="bucket_not_empty")
    cli("bucket", "delete", b, "--force", fails="needs_yes")
    assert cli("bucket", "delete", b, "--force", "--yes")["deleted"] is False
    refused("InvalidBucketState", s3.put_object, **at)
    refused("InvalidBucketState", s3.complete_multipart_upload, **upload)
    eventually(lambda: jobs() == [(b, "held_up")])
    assert cli("bucket", "show", b)["objects"] == 1 and read(s3, **at) == b"held"
    cli("jobs", "cancel", b)
    assert jobs() == []
    s3.put_object(Bucket=b, Key="again")
    cli("bucket", "delete", b, "--force", "--yes")
    cli("bucket", "delete", b, "--force", "--yes", "--cancel")
    assert jobs() == []
    s3.put_object(Bucket=b, Key="again")
    s3.put_object_legal_hold(**at, LegalHold={"Status": "OFF"})
    cli("bucket", "delete", b, "--force", "--yes")
    eventually(lambda: outcome(s3.list_objects_v2, Bucket=b) == "NoSuchBucket")
    assert jobs() == []
    s3.create_bucket(Bucket=b)
    assert cli("bucket", "delete", b, "--force", "--yes")["deleted"] is True
    cli("bucket", "delete", b, "--force", "--yes", fails="not_found")
    cli("volume", "check", "s3")


@case
def a_form_drops_the_path_of_its_file(b, _):
    for name in "../d/a.txt", "C:\\d\\b.txt":
        assert post(b, s3.generate_presigned_post(b, "u/${filename}")["fields"], name) == 204
    assert [o["Key"] for o in s3.list_objects_v2(Bucket=b)["Contents"]] == ["u/a.txt", "u/b.txt"]


@case
def every_field_of_a_form_gets_the_name_of_its_file(b, at):
    fields = {"x-amz-meta-n": "${filename}, ${filename}${filename", "Content-Disposition": "inline; filename=${filename}"}
    conditions = [{"x-amz-meta-n": "a.txt, a.txt${filename"}, ["starts-with", "$Content-Disposition", ""]]
    form = s3.generate_presigned_post(b, "k", fields, conditions)["fields"]
    assert [post(b, form, name) for name in ("b.txt", "d/a.txt")] == [403, 204]
    got = s3.head_object(**at)
    assert (got["Metadata"], got["ContentDisposition"]) == ({"n": "a.txt, a.txt${filename"}, "inline; filename=a.txt")
    for field, count in ("key", 2), ("x-ignore-a", 30):
        assert post(b, {**form, field: "${filename}" * count}, "n" * 1000) == 400


@case
def encryption_options_are_kept(b, at):
    blocked = "<BlockedEncryptionTypes><EncryptionType>{}</EncryptionType></BlockedEncryptionTypes>".format
    for option, code in ("<BucketKeyEnabled>true</BucketKeyEnabled>", "OK"), (blocked("SSE-C"), DENIED), (blocked("NONE"), "OK"):
        body = ("<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256"
                f"</SSEAlgorithm></ApplyServerSideEncryptionByDefault>{option}</Rule></ServerSideEncryptionConfiguration>")
        assert status("PUT", f"/{b}?encryption", body.encode()) == 200
        assert option in send("GET", f"/{b}?encryption").getresponse().read().decode()
        assert cli("bucket", "show", b)["encryption"] == s3.put_object(**at)["ServerSideEncryption"] == "AES256"
        for call in s3.put_object, s3.create_multipart_upload:
            assert outcome(call, **at, SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32) == code


@case
def default_encryption_permits_a_self_copy(b, at):
    s3.put_object(**at, Body=b"x")
    refused("InvalidRequest", s3.copy_object, **at, CopySource=at)
    cli("bucket", "set", b, "--encryption", "AES256")
    for _ in range(2):
        s3.copy_object(**at, CopySource=at)
        assert s3.head_object(**at)["ServerSideEncryption"] == "AES256" and read(s3, **at) == b"x"


@case
def a_rewritten_part_has_its_uploads_checksum(_, at):
    s3.put_object(**at, Body=b"x", ServerSideEncryption="AES256")
    part = s3.upload_part_copy(**start(s3, at, ChecksumAlgorithm="CRC32"), PartNumber=1, CopySource=at)
    assert part["CopyPartResult"].get("ChecksumCRC32") == "jNwWgw=="


@case
def a_range_may_end_beyond_64_bits(b, at):
    s3.put_object(**at, Body=b"xyz")
    assert status("GET", f"/{b}/k", headers={"Range": f"bytes=0-{1 << 64}"}) == 206


@case
def a_copy_has_no_body(b, at):
    s3.put_object(**at)
    assert status("PUT", f"/{b}/2", b"x", {"x-amz-copy-source": b + "/k"}) == 400


@case
def policies_limit_locks_and_versions(b, at):
    cli("bucket", "set", b, "--versioning", "enabled", "--object-lock", "on")
    short, long = retained("GOVERNANCE", 9.9), retained("GOVERNANCE", 10.1)
    for condition, wrong in (
            ({"NumericGreaterThan": {"s3:object-lock-remaining-retention-days": 10}}, long),
            ({"DateGreaterThan": {"s3:object-lock-retain-until-date": short["ObjectLockRetainUntilDate"].isoformat()}}, long),
            ({"StringEquals": {"s3:object-lock-mode": "COMPLIANCE"}}, retained("COMPLIANCE", 1)),
            ({"StringEquals": {"s3:object-lock-legal-hold": "ON"}}, {"ObjectLockLegalHoldStatus": "ON"})):
        deny(b, "PutObjectRetention PutObjectLegalHold", condition)
        version = s3.put_object(**at, **short)["VersionId"]
        refused(DENIED, s3.put_object, **at, **wrong)
        refused(DENIED, s3.create_multipart_upload, **at, **wrong)
        longer = {"Mode": "GOVERNANCE", "RetainUntilDate": long["ObjectLockRetainUntilDate"]}
        assert outcome(s3.put_object_retention, **at, Retention=longer) == (DENIED if wrong is long else "OK")
    deny(b, "GetObjectVersion", {"StringEquals": {"s3:VersionId": version}})
    refused(DENIED, s3.get_object, **at, VersionId=version)
    s3.get_object(**at, VersionId=s3.put_object(**at)["VersionId"])


@case
def policies_limit_signatures(b, at):
    path = s3.generate_presigned_url("put_object", at).removeprefix(URL)
    fields = s3.generate_presigned_post(b, "k")["fields"]
    time.sleep(2)
    for condition, codes in (({"NumericGreaterThan": {"s3:signatureAge": 600000}}, [200, 200, 204]),
                             ({"NumericGreaterThan": {"s3:signatureAge": 500}}, [200, 403, 403]),
                             ({"StringEquals": {"s3:authType": "REST-QUERY-STRING"}}, [200, 403, 204]),
                             ({"StringEquals": {"s3:signatureversion": "AWS"}}, [200, 200, 204])):
        deny(b, "*", condition)
        assert [status("PUT", f"/{b}/k"), status("PUT", path, signed=False), post(b, fields, "f")] == codes, condition
    refused(DENIED, client(signature="s3").get_object, **at)


@case
def conditional_writes_can_exempt_parts(b, at):
    deny(b, "PutObject", {"Null": {"s3:if-none-match": True}, "Bool": {"s3:ObjectCreationOperation": True}})
    refused(DENIED, s3.put_object, **at)
    upload = with_part(s3, start(s3, at))
    refused(DENIED, s3.complete_multipart_upload, **upload)
    careful = client()
    careful.meta.events.register("before-call.s3", lambda params, **_: params["headers"].update({"If-None-Match": "*"}))
    careful.complete_multipart_upload(**upload)
    s3.upload_part_copy(**start(s3, at), PartNumber=1, CopySource=at)


@case
def a_bucket_takes_1000_lifecycle_rules(b, _):
    rules = [{"ID": str(uuid.uuid4()), "Status": "Enabled", "Filter": {"Prefix": f"{uuid.uuid4()}/"},
              "Expiration": {"Days": n + 1}, "NoncurrentVersionExpiration": {"NoncurrentDays": 30},
              "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 7}} for n in range(1001)]
    rules[999]["Expiration"] = {"Date": datetime(2020, 1, 1, tzinfo=timezone.utc)}
    kept, gone = ({"Bucket": b, "Key": r["Filter"]["Prefix"]} for r in rules[998:1000])
    s3.put_object(**gone)
    for wrong in rules, [dict(r, ID=os.urandom(120).hex()) for r in rules[1:]]:
        refused("MalformedXML", s3.put_bucket_lifecycle_configuration, Bucket=b, LifecycleConfiguration={"Rules": wrong})
    for node in range(3):
        client(node).put_bucket_lifecycle_configuration(Bucket=b, LifecycleConfiguration={"Rules": rules[:1000]})
    assert s3.get_bucket_lifecycle_configuration(Bucket=b)["Rules"] == rules[:1000]
    assert rules[998]["ID"] in s3.put_object(**kept)["Expiration"]
    eventually(lambda: outcome(s3.get_object, **gone) == "NoSuchKey")
    with tempfile.NamedTemporaryFile("w") as file:
        print(json.dumps({"Rules": rules[:999]}), file=file, flush=True)
        assert cli("bucket", "set", b, "--lifecycle", file.name, "--yes")["lifecycle"]["Rules"] == rules[:999]


@case
def markers_count_as_versions_under_a_rule_without_filter(b, at):
    cli("bucket", "set", b, "--versioning", "enabled")
    for call in [s3.put_object] * 2 + [s3.delete_object] * 3:
        call(**at)
    s3.put_bucket_lifecycle_configuration(Bucket=b, LifecycleConfiguration={"Rules": [
        {"Status": "Enabled", "NoncurrentVersionExpiration": {"NewerNoncurrentVersions": 2}}]})
    eventually(lambda: "Versions" not in s3.list_object_versions(Bucket=b))
    assert len(s3.list_object_versions(Bucket=b)["DeleteMarkers"]) == 3


@case
def a_short_lifecycle_day_is_warned_of(*_):
    for words, warns in (["set", "s3.lifecycle_day", "1h", "--yes"], True), (["unset", "s3.lifecycle_day"], False):
        run = subprocess.run([os.environ["SKERRY"], "--admin", DEMO["nodes"][0]["admin"], "config", *words],
                             capture_output=True, text=True, check=True)
        assert ("warning" in run.stderr) == warns
        assert ("LIFECYCLE_DAY_SHORT" in [check["code"] for check in cli("status")["checks"]]) == warns


@case
def a_rollback_warns_of_locks(*_):
    cli("snapshot", "rollback", "volume:s3@any", fails="legal hold")


@case
def snapshots_stay_readable_under_retention(b, at):
    owner, data = cli("bucket", "show", b)["user"], os.urandom(700000)
    cli("config", "set", "s3.shards", "1")
    eventually(lambda: s3.create_bucket(Bucket="far") and
               (cli("bucket", "show", "far")["volume"] == "s3/1" or not s3.delete_bucket(Bucket="far")))
    objects = [(at, data), (dict(at, Key="small"), b"inline"), (dict(at, Bucket="far"), data[1:])]
    cli("bucket", "set", "far", "--encryption", "AES256")
    for where, body in objects:
        s3.put_object(**where, Body=body)
    deny(b, "GetObject", {"DateLessThan": {"aws:CurrentTime": "2020-01-01"}})
    cli("snapshot", "create", "volume:s3@then")
    cli("snapshot", "rollback", "volume:s3@empty", "--yes")  # so the live volumes have none of these bytes
    cli("volume", "create", "s3/younger", "--buckets")
    s3.create_bucket(Bucket="vault", ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket="vault", Key="k", Body=b"x", **retained("COMPLIANCE", 36000))
    for words in "in bucket vault", "--bucket BUCKET@SNAPSHOT":
        cli("snapshot", "rollback", "volume:s3@then", "--yes", fails=words)
    cli("s3", "key", "create", owner, "--bucket", "*@never", fails="no snapshot")
    past = user(owner, "--bucket", f"{b},far,vault@then")
    assert [bucket["Name"] for bucket in past.list_buckets()["Buckets"]] == ["far", b]
    assert [o["Key"] for o in past.list_objects_v2(Bucket=b)["Contents"]] == ["k", "small"]
    for where, body in objects:
        assert read(past, **where) == body
        refused(DENIED, past.put_object, **where, Body=body)
        refused(DENIED, past.delete_object, **where)
    refused("NoSuchBucket", s3.get_object, **at)
    refused(DENIED, user("bob", "--bucket", "*@then").get_object, **at)
    cli("snapshot", "delete", "volume:s3@then")
    eventually(lambda: outcome(past.get_object, **at) == DENIED)


cli("snapshot", "create", "volume:s3@empty")
failed = []
for test in [c for c in CASES if c.__name__ in sys.argv or len(sys.argv) == 1]:
    bucket_name = test.__name__.replace("_", "-")
    try:
        s3.create_bucket(Bucket=bucket_name)
        test(bucket_name, {"Bucket": bucket_name, "Key": "k"})
    except Exception:
        traceback.print_exc(limit=3)
        failed.append(test.__name__)
sys.exit(f"failed: {failed}" if failed else 0)
