"""The S3 target against a real server, in the current directory.

    s3_target.py BUILD_DIR ENDPOINT ACCESS_KEY SECRET_KEY
    s3_target.py BUILD_DIR SERVER       starts that server of servers.py
"""

import hashlib
import json
import os
import signal
import socket
import subprocess
import sys
import threading
import time
from datetime import datetime, timedelta, timezone
from pathlib import Path

import boto3
from proxy import Proxy
from servers import KEY, Server

signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
BUILD, *SERVER = sys.argv[1:]
ENDPOINT, ACCESS_KEY, SECRET_KEY = SERVER if len(SERVER) > 1 else (Server(SERVER[0], Path.cwd()).url, KEY["id"], KEY["secret"])
CHUNK = 65536
s3 = boto3.client("s3", endpoint_url=ENDPOINT, aws_access_key_id=ACCESS_KEY, aws_secret_access_key=SECRET_KEY,
                  region_name="us-east-1")


def credentials(name, secret):
    Path(name).write_text(f"[default]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {secret}\n")
    return name


def tool(url, *args, error=None, **settings):
    env = {"ENDPOINT": ENDPOINT, "CREDENTIALS": "credentials", **{k.upper(): str(v) for k, v in settings.items()}}
    command = [f"{BUILD}/tests/process/backup_tool", url, "key", *map(str, args)]
    result = json.loads(subprocess.run(command, env=env, stdout=subprocess.PIPE).stdout)
    assert result.get("code") == error, (args, result)
    return result


def run(url, number, data, **settings):
    Path("image").write_bytes(data)
    return tool(url, "run", number, "vm", "image", **settings)


def extract(url, *options, endpoint=ENDPOINT):
    command = [f"{BUILD}/skerry", "backup", "extract", url, "vm", "-", "--key", "key", "--endpoint", endpoint,
               "--credentials", "credentials", *options]
    return subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout


def versions(bucket, prefix="", kind="Versions"):
    pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket, Prefix=prefix)
    return [version for page in pages for version in page.get(kind, [])]


def locked_until(bucket, version):
    retention = s3.get_object_retention(Bucket=bucket, Key=version["Key"], VersionId=version["VersionId"])["Retention"]
    assert retention["Mode"] == "COMPLIANCE"
    return retention["RetainUntilDate"]


def later(seconds):
    return datetime.now(timezone.utc) + timedelta(seconds=seconds)


def once_each(**faults):
    """Each method's first requests about packs meet these faults."""
    def fault(request):
        left = faults.get(request.command) if "/packs/" in request.path else None
        return left.pop(0) if left else None
    return fault


def a_plain_bucket_holds_repositories_under_any_prefix():
    s3.create_bucket(Bucket="plain")
    first = os.urandom(300 * CHUNK + 512)
    second = os.urandom(CHUNK) + first[CHUNK:]
    for url, old, new in ("s3://plain/a b/ü+&=", first, second), ("s3://plain", first[:512], second[:512]):
        tool(url, "verify", error="backup_no_repository")
        tool(url, "create")
        tool(url, "create", error="exists")
        run(url, 1, old)
        assert extract(url) == old
        result = run(url, 2, new, keep=1)
        assert result["chunks_stored"] == 1 and result["requests"] < 20, result
        assert extract(url) == new
        assert tool(url, "verify")["damaged"] == 0
        assert tool(url, "poll", 1) == {"newest": 2, "requests": 2}  # with that for the marker
        assert tool(url, "poll", 2)["newest"] == 0
    assert len(versions("plain", "runs/")) == 2  # the point, and the marker's copy


def refusals_are_told_apart():
    tool("s3://no-such-bucket", "create", error="backup_no_repository")
    result = tool("s3://plain", "verify", credentials=credentials("wrong", "x"), error="backup_refused")
    assert result["requests"] == 1
    run("s3://plain", 3, b"x", lock_s=60, error="backup_refused")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        endpoint = f"http://127.0.0.1:{closed.getsockname()[1]}"
        assert tool("s3://plain", "verify", endpoint=endpoint, attempts=2, error="backup_unreachable")["requests"] == 2
    full = Proxy(ENDPOINT, lambda request: (507, "XMinioStorageFull") if "/packs/" in request.path else None)
    run("s3://plain", 4, b"x", endpoint=full.url, error="backup_full")
    lost = Proxy(ENDPOINT, lambda request: (404, None) if "/packs/" in request.path else None)
    tool("s3://plain", "verify", endpoint=lost.url, attempts=1, error="backup_unreachable")
    assert tool("s3://plain", "verify")["damaged"] == 0


def damage_is_found():
    url = "s3://plain/damage"
    tool(url, "create")
    run(url, 1, os.urandom(3 * CHUNK), pack_size=1)
    flipped, emptied, removed = (v["Key"] for v in versions("plain", "damage/packs/")[:3])
    data = s3.get_object(Bucket="plain", Key=flipped)["Body"].read()
    s3.put_object(Bucket="plain", Key=flipped, Body=bytes([data[0] ^ 1]) + data[1:])
    s3.put_object(Bucket="plain", Key=emptied, Body=b"")
    s3.delete_object(Bucket="plain", Key=removed)
    assert tool(url, "verify")["damaged"] == 3


def pruning_a_versioned_bucket_leaves_nothing_and_listings_have_pages():
    s3.create_bucket(Bucket="versioned")
    s3.put_bucket_versioning(Bucket="versioned", VersioningConfiguration={"Status": "Enabled"})
    url, data = "s3://versioned/r", b"x".ljust(CHUNK, b"\0") * 900
    tool(url, "create")
    run(url, 1, data, pack_size=1)
    count = len(versions("versioned", "r/packs/"))
    assert count > 1000
    plain = Proxy(ENDPOINT, lambda request: (501, "NotImplemented") if "versions" in request.path else None)
    result = run(url, 2, data, endpoint=plain.url, pack_size=1)
    assert result["packs_damaged"] == result["chunks_stored"] == 0, result
    s3.delete_object(Bucket="versioned", Key=(marker := versions("versioned", "r/runs/", "DeleteMarkers")[0])["Key"],
                     VersionId=marker["VersionId"])  # the claim, which that run could not delete by version
    result = run(url, 3, b"y", keep=1)
    assert result["packs_damaged"] == 0 and result["packs_removed"] == count, result
    assert len(versions("versioned")) == 5 and not versions("versioned", kind="DeleteMarkers")
    assert extract(url) == b"y"


def locks_are_extended_and_outlast_an_intruder():
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    url, first = "s3://locked/r", os.urandom(4 * CHUNK)
    for key in "r/skerry-backup.txt", "r/skerry-backup-old/skerry-backup":
        s3.put_object(Bucket="locked", Key=key, Body=b"another's")
    tool(url, "create")
    assert run(url, 1, first, lock_s=1000)["locks_extended"] == 1  # the marker alone
    data, index = versions("locked", "r/packs/")
    assert later(900) < locked_until("locked", data) < later(1300)
    s3.put_object_retention(Bucket="locked", Key=index["Key"], VersionId=index["VersionId"],
                            Retention={"Mode": "COMPLIANCE", "RetainUntilDate": later(90000).replace(microsecond=0)})
    assert run(url, 2, first, lock_s=10000)["locks_extended"] == 3  # with the marker
    assert locked_until("locked", data) > later(10000) and locked_until("locked", index) > later(80000)
    assert run(url, 3, first, lock_s=10000)["locks_extended"] == 0
    result = run(url, 4, b"second", lock_s=10000, keep=1)
    assert result["packs_removed"] == result["removals_refused"] == 0, result

    # One with the cluster's key prunes without a lock. Then another, with the bucket's, replaces and deletes.
    assert run(url, 5, b"third", keep=1)["removals_refused"] == 4  # the points
    for number, version in enumerate(versions("locked")):
        s3.put_object(Bucket="locked", Key=version["Key"], Body=os.urandom(version["Size"]))
        if number % 2:
            s3.delete_object(Bucket="locked", Key=version["Key"])
    assert extract(url) == b"third"
    assert extract(url, "--unlisted", "--at", "2030-01-01T03:30:00Z") == first
    assert tool(url, "verify")["damaged"] == 0


def what_was_locked_is_pruned_once_its_lock_has_ended():
    url = "s3://locked/brief"
    tool(url, "create")
    run(url, 1, b"first", lock_s=5)  # in whole seconds, so 1 can end before the request arrives
    for number in range(2, 100):
        run(url, number, b"second", keep=1)
        if len(versions("locked", "brief/")) == 5:
            return
        time.sleep(0.5)
    raise AssertionError(versions("locked", "brief/"))


def requests_that_fail_are_sent_again():
    url, data = "s3://versioned/faults", os.urandom(20 * CHUNK)
    faults = {"PUT": [(503, "SlowDown"), "lose", "stall"], "GET": ["cut", "shorten"], "DELETE": ["lose"]}
    proxy = Proxy(ENDPOINT, once_each(**faults))
    tool(url, "create")
    run(url, 1, data, endpoint=proxy.url, timeout_s=3)
    assert extract(url, endpoint=proxy.url) == data
    run(url, 2, b"x", keep=1, endpoint=proxy.url)
    assert not any(faults.values()), faults
    assert len(versions("versioned", "faults/")) == 5  # also the version whose reply was lost is gone


def a_server_that_trickles_or_stalls_ends_the_attempt():
    url = "s3://versioned/slow"
    tool(url, "create")
    run(url, 1, os.urandom(20 * CHUNK))
    for fault in "trickle", "stall":
        proxy = Proxy(ENDPOINT, lambda request, fault=fault: fault if "/packs/" in request.path else None)
        tool(url, "verify", endpoint=proxy.url, timeout_s=1, attempts=1, error="backup_unreachable")


def a_range_may_come_with_status_200():
    url, data = "s3://plain/ranges", os.urandom(300 * CHUNK)
    proxy = Proxy(ENDPOINT, lambda request: lambda status, headers, body: (200 if status == 206 else status, headers, body))
    tool(url, "create")
    run(url, 1, data)
    assert extract(url, endpoint=proxy.url) == data


def an_error_with_status_200_is_an_error():
    url, data = "s3://locked/errors", os.urandom(2 * CHUNK)
    seen = set()

    def fails_once_for_each_kind(request):
        kind = request.command, "versions" in request.path, "retention" in request.path, "/packs/" in request.path
        if kind in seen:
            return None
        seen.add(kind)
        return 200, "NoSuchKey" if request.command == "GET" else "InternalError"

    proxy = Proxy(ENDPOINT, fails_once_for_each_kind)
    tool(url, "create")
    run(url, 1, data, endpoint=proxy.url, lock_s=1000)
    assert {("PUT", False, False, True), ("PUT", False, True, False), ("DELETE", False, False, False)} <= seen, seen
    assert locked_until("locked", versions("locked", "errors/skerry-backup")[0]) > later(900)
    assert not [version for version in versions("locked", "errors/") if version["Key"].endswith(".claim")]
    assert tool(url, "verify", endpoint=proxy.url)["damaged"] == 0 and extract(url) == data
    for reply in (200, "InternalError"), (200, None):
        proxy.fault = lambda request: reply if "/packs/" in request.path else None
        tool(url, "verify", endpoint=proxy.url, attempts=1, error="backup_unreachable")


def an_upload_with_another_etag_is_read_back():
    url, data = "s3://plain/etags", os.urandom(2 * CHUNK)
    etag = ("ETag", f'"{hashlib.md5(b"other").hexdigest()}"')
    spoiled = threading.Lock()  # two packs may be on their way at once

    def spoils_first_pack(request):
        def rewrite(status, headers, body):
            s3.put_object(Bucket="plain", Key=request.path.removeprefix("/plain/"), Body=b"other")
            return status, [etag], body
        is_pack = request.command == "PUT" and "/packs/" in request.path
        return rewrite if is_pack and spoiled.acquire(blocking=False) else None

    tool(url, "create")
    run(url, 1, data, endpoint=Proxy(ENDPOINT, spoils_first_pack).url)
    assert spoiled.locked() and extract(url) == data
    opaque = Proxy(ENDPOINT, lambda request: lambda status, headers, body: (status, [*headers, etag], body))
    run(url, 2, data[::-1], endpoint=opaque.url)
    assert extract(url) == data[::-1]


def full_and_capped_targets_are_recognised():
    url = "s3://plain/full"
    tool(url, "create")
    for number, reply in enumerate([
            (403, "AccessDenied", "Cannot upload files, storage cap exceeded."),  # Backblaze B2
            (403, "AccessDenied", "Forbidden: Bucket size quota is reached"),  # Garage
            (403, "AccessDenied", "Forbidden: Object quota is reached"),
            (400, "XMinioAdminBucketQuotaExceeded"), (507, "XMinioStorageFull"), (200, "QuotaExceeded")], 1):
        proxy = Proxy(ENDPOINT, lambda request: reply if request.command == "PUT" else None)
        run(url, number, b"x", endpoint=proxy.url, error="backup_full")
    downloads = Proxy(ENDPOINT, lambda request: (403, "AccessDenied", "download bandwidth cap exceeded"))
    tool(url, "verify", endpoint=downloads.url, error="backup_refused")


def a_refused_read_of_a_missing_file_is_checked_against_the_listing():
    def hides_absence(status, headers, body):
        return (403, [], b"<Error><Code>AccessDenied</Code></Error>") if status == 404 else (status, headers, body)

    url, data, proxy = "s3://versioned/hidden", os.urandom(2 * CHUNK), Proxy(ENDPOINT, lambda request: hides_absence)
    tool(url, "verify", endpoint=proxy.url, error="backup_no_repository")
    tool(url, "create")
    run(url, 1, data)
    for version in versions("versioned", "hidden/"):
        s3.delete_object(Bucket="versioned", Key=version["Key"])
    assert extract(url, endpoint=proxy.url) == data
    proxy.fault = lambda request: (403, "AccessDenied") if "/packs/" in request.path else None
    tool(url, "verify", endpoint=proxy.url, error="backup_refused")


def a_server_may_answer_a_listing_of_versions_like_google():
    def like_google(status, headers, body):
        return status, headers, body.replace(b"ListVersionsResult", b"ListBucketResult").replace(b"Version>", b"Contents>")

    url, proxy = "s3://plain/google", Proxy(ENDPOINT, lambda request: like_google)
    tool(url, "create", endpoint=proxy.url)
    run(url, 1, b"first", endpoint=proxy.url)
    run(url, 2, b"second", endpoint=proxy.url, keep=1)
    assert extract(url, endpoint=proxy.url) == b"second"
    assert sum(version["Key"].endswith(".point") for version in versions("plain", "google/")) == 1


def no_lock_is_sent_to_a_server_that_would_take_it_for_an_upload():
    url, sent = "s3://locked/unaware", []

    def lists_no_versions(request):
        sent.append((request.command, "retention" in request.path))
        return (501, "NotImplemented") if "versions" in request.path else None

    def ignores_the_query(request):
        sent.append((request.command, "retention" in request.path))
        return (lambda *_: (200, [], b"SKRYREPO")) if "retention" in request.path else None

    def drops_locks(request):
        return (404, "NoSuchObjectLockConfiguration") if request.command == "GET" and "retention" in request.path else None

    tool(url, "create")
    run(url, 1, b"x", lock_s=1000, endpoint=Proxy(ENDPOINT, lists_no_versions).url, error="backup_refused")
    assert not any(is_about_lock for _, is_about_lock in sent)
    run(url, 2, b"x", lock_s=1000, endpoint=Proxy(ENDPOINT, ignores_the_query).url, error="backup_refused")
    assert ("GET", True) in sent and ("PUT", True) not in sent
    run(url, 3, b"x", lock_s=1000, endpoint=Proxy(ENDPOINT, drops_locks).url, error="backup_refused")


def https_needs_a_trusted_certificate():
    url, proxy = "s3://versioned/faults", Proxy(ENDPOINT, tls=True)
    assert tool(url, "verify", endpoint=proxy.url, error="backup_unreachable")["requests"] == 1
    data = os.urandom(20 * CHUNK)
    run(url, 3, data, endpoint=proxy.url, ca_pem=Path("proxy.pem").read_text())
    assert extract(url, "--endpoint-ca", "proxy.pem", endpoint=proxy.url) == data


credentials("credentials", SECRET_KEY)
for test in (a_plain_bucket_holds_repositories_under_any_prefix, refusals_are_told_apart, damage_is_found,
             pruning_a_versioned_bucket_leaves_nothing_and_listings_have_pages,
             locks_are_extended_and_outlast_an_intruder, what_was_locked_is_pruned_once_its_lock_has_ended,
             requests_that_fail_are_sent_again, a_server_that_trickles_or_stalls_ends_the_attempt,
             a_range_may_come_with_status_200, an_error_with_status_200_is_an_error,
             an_upload_with_another_etag_is_read_back, full_and_capped_targets_are_recognised,
             a_refused_read_of_a_missing_file_is_checked_against_the_listing,
             a_server_may_answer_a_listing_of_versions_like_google,
             no_lock_is_sent_to_a_server_that_would_take_it_for_an_upload, https_needs_a_trusted_certificate):
    print(test.__name__.replace("_", " "), flush=True)
    test()
