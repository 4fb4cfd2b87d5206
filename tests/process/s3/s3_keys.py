"""Access keys: presets, policies, expiry, import, and the list of shared buckets. Each case gets a new bucket."""

import http.client
import json
import os
import pathlib
import re
import subprocess
import sys
import traceback
from urllib.parse import urlsplit

import s3_presets
from s3_clients import DEMO, cli, client, eventually, outcome, read, refused, user
from s3_presets import fetch, post, uploaded

s3, OWNER, URL = client(), cli("s3", "key", "list")[0]["user"], DEMO["nodes"][0]["s3"]
DIR = pathlib.Path(os.environ["DEMO"]).parent
DENIED, INVALID = "AccessDenied", "InvalidAccessKeyId"
CASES = []
case = CASES.append


def rule(actions, resource="*", effect="Allow", **more):
    return {"Effect": effect, "Action": ["s3:" + a for a in actions.split()], "Resource": "arn:aws:s3:::" + resource, **more}


def policy(*rules):
    return json.dumps({"Statement": rules}, separators=(",", ":"))


def names(who):
    return [row["Name"] for row in who.list_buckets()["Buckets"]]


def connect(key):
    who = client(0, key["id"], key["secret"])
    eventually(lambda: outcome(who.list_buckets) == "OK", 10)
    return who


def new_key(*options):
    key = cli("s3", "key", "create", OWNER, *options)
    return key, connect(key)


def appender(header, value):
    """Debian 12's boto3 has no parameters for conditional writes."""
    who = user(OWNER, "--preset", "append-only")
    who.meta.events.register("before-sign", lambda request, **_: request.headers.add_header(header, value))
    return who


def admitted_put(who, at):
    """Starts a PUT and waits until its body is asked for. Returns a function that sends it, for the status."""
    url = urlsplit(who.generate_presigned_url("put_object", at))
    connection = http.client.HTTPConnection(url.netloc, timeout=60)
    connection.request("PUT", f"{url.path}?{url.query}", headers={"Content-Length": "9000", "Expect": "100-continue"})
    assert b" 100 " in connection.sock.recv(100)
    return lambda: connection.send(b"x" * 9000) or connection.getresponse().status


@case
def each_preset_meets_each_route(b, at):
    for preset in s3_presets.PRESETS:
        s3_presets.check(preset)


@case
def append_only_is_decided_when_the_object_appears(b, at):
    app = user(OWNER, "--preset", "append-only")
    finish, upload = admitted_put(app, at), uploaded(app, **at)
    s3.put_object(**at, Body=b"first")
    assert finish() == 403
    refused(DENIED, app.complete_multipart_upload, **upload)
    careful = appender("If-None-Match", "*")
    refused("PreconditionFailed", careful.complete_multipart_upload, **upload)
    refused("PreconditionFailed", careful.put_object, **at, Body=b"x" * 9000)
    refused(DENIED, appender("If-Match", s3.head_object(**at)["ETag"]).put_object, **at)
    assert read(s3, **at) == b"first"


@case
def append_only_cannot_replace_a_version_behind_a_delete_marker(b, at):
    app = user(OWNER, "--preset", "append-only")
    s3.put_object(**at, Body=b"first")
    cli("bucket", "set", b, "--versioning", "enabled")
    s3.delete_object(**at)
    cli("bucket", "set", b, "--versioning", "suspended")
    refused(DENIED, app.put_object, **at)
    refused(DENIED, appender("If-None-Match", "*").put_object, **at)
    assert read(s3, **at, VersionId="null") == b"first"


@case
def append_only_lets_a_client_retry(b, at):
    app = user(OWNER, "--preset", "append-only")
    cli("bucket", "set", b, "--versioning", "enabled", "--object-lock", "governance:1d")
    for size, encryption in (5, "none"), (9000, "none"), (6, "AES256"), (9001, "AES256"):
        cli("bucket", "set", b, "--encryption", encryption)
        put = {"Bucket": b, "Key": str(size), "Body": b"a" * size}
        assert app.put_object(**put)["VersionId"] == app.put_object(**put)["VersionId"]
        for change in {"Body": b"b" * size}, {"Metadata": {"a": "b"}}, {"Tagging": "a=b"}:
            refused(DENIED, app.put_object, **put | change)
        assert read(app, Bucket=b, Key=str(size)) == put["Body"]
    upload = uploaded(app, **at)
    assert app.complete_multipart_upload(**upload)["ETag"] == app.complete_multipart_upload(**upload)["ETag"]
    assert len(s3.list_object_versions(Bucket=b)["Versions"]) == 5 and app.head_object(**at)["ObjectLockMode"] == "GOVERNANCE"


@case
def a_policy_only_takes_rights_away(b, at):
    s3.put_object(**at, Body=b"secret")
    refused(DENIED, user("eve", "--policy", policy(rule("*"))).get_object, **at)
    refused(DENIED, user(OWNER, "--policy", policy(rule("*")), "--read-only").put_object, **at)
    refused(DENIED, user(OWNER, "--preset", "objects-only", "--bucket", "other").get_object, **at)
    cli("bucket", "set", b, "--policy", policy(rule("*", b + "/*", Principal="*")))
    app = user(OWNER, "--policy", policy(rule("*Object", b + "/${aws:username}/*"), rule("DeleteObject", effect="Deny"),
                                         rule("ListBucket", b), rule("CreateBucket", b + "-*")))
    own = {"Bucket": b, "Key": OWNER + "/k"}
    app.put_object(**own)
    refused(DENIED, app.get_object, **at)
    refused(DENIED, app.copy_object, **own, CopySource=at)
    refused(DENIED, app.delete_object, **own)
    refused(DENIED, app.create_bucket, Bucket=b + "-2", ACL="public-read")
    refused(DENIED, app.create_bucket, Bucket=b + "-2", ObjectLockEnabledForBucket=True)
    app.create_bucket(Bucket=b + "-2")
    assert names(app) == [b]
    assert names(user(OWNER, "--policy", policy(rule("*"), rule("ListAllMyBuckets", effect="Deny")))) == []


@case
def policies_are_checked_and_the_longest_fits_every_request(b, at):
    padding = "x" * (2048 - len(policy(rule("*", Sid=""))))
    for text, why in ((policy(rule("*", Principal="*")), "no Principal"), (policy(rule("Fly")), "unsupported action"),
                      (policy(rule("GetObject", b)), "no resource"), ("{}", "Statement"),
                      (policy(rule("*", Sid=padding + "x")), "2,048")):
        cli("s3", "key", "create", OWNER, "--policy", text, fails=why)
    cli("s3", "key", "create", OWNER, "--policy", policy(rule("*")), "--preset", "none", fails="not both")
    cli("bucket", "set", b, "--policy", policy(rule("PutObject", Principal="*", Condition={"Bool": {"skerry:ObjectExists": False}})),
        fails="Only a key's policy")
    (DIR / "policy").write_text(policy(rule("*", Sid=padding)) + "\r\n", encoding="utf-8-sig")
    app, key = user(OWNER, "--policy", DIR / "policy"), "k" * 1024
    app.meta.events.register("before-sign", lambda request, **_: request.headers.add_header("Referer", "r" * 3000))
    app.put_object(Bucket=b, Key=key, Body=b"x" * 2048, Metadata={"a": "m" * 2000})
    assert "Errors" not in app.delete_objects(Bucket=b, Delete={"Objects": [{"Key": key}]})
    app.put_bucket_policy(Bucket=b, Policy=policy(rule("GetObject", Principal="*", Sid="x" * 20300)))


@case
def a_change_of_policy_reaches_an_upload_in_progress(b, at):
    key, app = new_key("--expires", "2099-01-31")
    finish = admitted_put(app, at)
    assert cli("s3", "key", "set", key["id"], "--preset", "read-only")["expires"] == "2099-01-31T00:00:00Z"
    eventually(lambda: outcome(app.put_object, Bucket=b, Key="other") == DENIED)
    assert finish() == 503 and outcome(s3.get_object, **at) == "NoSuchKey"
    assert cli("s3", "key", "set", key["id"], "--preset", "none")["policy"] is None
    eventually(lambda: outcome(app.put_object, **at) == "OK")
    cli("s3", "key", "set", "nobody", "--preset", "none", fails="not_found")


@case
def urls_and_forms_expire_with_their_key(b, at):
    key, app = new_key("--preset", "objects-only", "--expires", "1h")
    signers = app, client(0, key["id"], key["secret"], signature="s3")
    forms = [who.generate_presigned_post(**at) for who in signers]
    urls = [who.generate_presigned_url("get_object", at) for who in signers]
    assert {*map(post, forms), *map(fetch, urls)} == {"OK"}
    finish = admitted_put(app, at)
    cli("s3", "key", "set", key["id"], "--expires", "1s")
    for node in range(3):
        eventually(lambda: outcome(client(node, key["id"], key["secret"]).list_buckets) == INVALID)
    assert {*map(post, forms), *map(fetch, urls)} == {INVALID} and finish() == 403
    assert cli("s3", "key", "show", key["id"])["expired"]
    assert b"It expires at 2099-01-31T00:00:00Z" in subprocess.check_output(
        [os.environ["SKERRY"], "--admin", DEMO["nodes"][0]["admin"], "s3", "key", "create", OWNER, "--expires", "2099-01-31"])
    for text in "2001-01-01", "0s", "soon":
        cli("s3", "key", "set", key["id"], "--expires", text, fails="invalid_time")
    assert cli("s3", "key", "set", key["id"], "--expires", "never")["preset"] == "objects-only"
    eventually(lambda: fetch(urls[0]) == "OK")


def imported(text, *options, encoding="utf-8", fails=None):
    (DIR / "key").write_text(text if isinstance(text, str) else json.dumps(text, indent=1), encoding=encoding)
    return cli("s3", "key", "import", OWNER, DIR / "key", *options, fails=fails)


@case
def keys_are_imported_from_what_other_systems_hand_out(b, at):
    id, secret = "AKIAIOSFODNN7EXAMPLE", "wJalr/K7+" * 4
    for text in (f"[work]\r\naws_access_key_id = {id}\r\naws_secret_access_key = {secret}\r\n",
                 f"# a, b\nexport AWS_ACCESS_KEY_ID={id}\nexport AWS_SECRET_ACCESS_KEY='{secret}'",
                 f"MINIO_ROOT_USER={id}\nMINIO_ROOT_PASSWORD={secret}\n",
                 f"Access key ID,Secret access key\r\n{id},{secret}\r\n",
                 f'User name,Password,Access key ID,Secret access key\nann,"a,""b",{id},"{secret}"',
                 {"AccessKey": {"UserName": "ann", "AccessKeyId": id, "Status": "Active", "SecretAccessKey": secret}},
                 {id: {"secretKey": secret, "status": "enabled"}},
                 {id: {"accessKey": id, "secretKey": secret, "sessionPolicy": None, "expiration": "1970-01-01T00:00:00Z"}},
                 {"suspended": 0, "keys": [{"user": "ann", "access_key": id, "secret_key": secret}],
                  "swift_keys": [{"user": "ann:swift", "secret_key": "other"}], "op_mask": "read, write, delete"}):
        key = imported(text, encoding="utf-8-sig")
        assert (key["id"], key["preset"], key["expires"]) == (id, "none", None) and "secret" not in key
        connect({"id": id, "secret": secret}).put_object(**at)
        imported(text, fails="already")
        cli("s3", "key", "delete", id)
    odd = {"id": "ann+app@example.org", "secret": "$ü \"'#".ljust(127, "x")}
    subprocess.run([os.environ["SKERRY"], "--admin", DEMO["nodes"][0]["admin"], "s3", "key", "import", OWNER, "-"],
                   input=json.dumps({"accessKey": odd["id"], "secretKey": odd["secret"]}), text=True, check=True)
    assert fetch(connect(odd).generate_presigned_url("get_object", at)) == "OK"
    assert post(client(0, *odd.values(), signature="s3").generate_presigned_post(**at)) == "OK"
    cli("s3", "key", "delete", odd["id"])
    assert secret not in str(cli("events")) + str(cli("meta", "dump"))
    assert not any(secret.encode() in path.read_bytes() for path in DIR.glob("*/raft/log/*"))


@case
def an_import_keeps_limits_or_is_refused(b, at):
    key = {"accessKey": "limited", "secretKey": "its-secret"}
    for text, why in ((key | {"status": "off"}, "disabled"), ({"suspended": 1, "keys": [key]}, "disabled"),
                      ({"op_mask": "read", "keys": [key]}, "--preset"), (key | {"user": "ann:sub"}, "--preset"),
                      (key | {"SessionToken": "t"}, "temporary"), (key | {"expiration": "2020-01-01T00:00:00Z"}, "future"),
                      (key | {"expiration": 5}, "not a date"), (key | {"secretKey": "short"}, "8 to 128"),
                      (key | {"secretKey": "x" * 129}, "8 to 128"), (key | {"accessKey": "a/b"}, "its ID"),
                      ([key, key], "--id"), ("", "no access key"), ("{", "JSON"), ("words", "not JSON")):
        imported(text, fails=why)
    imported(key, encoding="utf-16", fails="UTF-16")
    key |= {"sessionPolicy": {"Statement": [rule("GetObject")]}, "expiration": "2099-01-01T00:00:00Z"}
    both = [key, key | {"accessKey": "second"}]
    assert imported(both, "--id", "limited")["expires"] == key["expiration"]
    assert cli("s3", "key", "show", "limited")["policy"] == key["sessionPolicy"]
    assert imported(both, "--id", "second", "--preset", "append-only")["preset"] == "append-only"


@case
def users_list_the_buckets_that_are_shared_with_them(b, at):
    bob, to_bob = user("bob", "--policy", policy(rule("*"))), {"Principal": {"AWS": "bob"}}
    cli("config", "set", "s3.shards", "2")
    eventually(lambda: len(cli("volume", "list")) == 3)
    bob.create_bucket(Bucket="own")
    s3.create_bucket(Bucket="by-acl", GrantRead="id=bob")
    for name, rules in {"by-policy": [rule("ListBucket", **to_bob)], "public": [rule("ListBucket", Principal="*", Sid="bob")],
                        "denied": [rule("*", **to_bob), rule("ListBucket", effect="Deny", **to_bob)],
                        "similar": [rule("*", Principal={"AWS": "bobby"})]}.items():
        s3.create_bucket(Bucket=name)
        s3.put_bucket_policy(Bucket=name, Policy=policy(*rules))
    assert names(bob) == ["by-acl", "by-policy", "own"]
    assert names(user("bob")) == ["own"]
    assert names(user("bob", "--bucket", "by-p*", "--preset", "read-only")) == ["by-policy"]
    s3.delete_bucket_policy(Bucket="by-policy")
    assert names(bob) == ["by-acl", "own"]
    refused("BucketAlreadyOwnedByYou", user("bob", "--preset", "objects-only").create_bucket, Bucket="own")


@case
def shared_buckets_are_found_among_more_policies_than_one_request_reads(b, at):
    cy, buckets = user("cy", "--preset", "objects-only"), [f"many{n:02}" for n in range(90)]
    shared = buckets[:45] + buckets[-1:]
    for name in buckets:
        s3.create_bucket(Bucket=name)
        to = {"AWS": "cy" if name in shared else "cyd"}
        s3.put_bucket_policy(Bucket=name, Policy=policy(rule("ListBucket", Principal=to, Sid="x" * 20000)))
    assert names(cy) == shared

    def paginate(request, **_):
        request.url += "?max-buckets=20" + "".join(f"&continuation-token={name.encode().hex()}" for name in seen[-1:])

    seen = []
    cy.meta.events.register("before-sign", paginate)
    for count in 20, 40, 46:
        seen += names(cy)
        assert seen == shared[:count]


def tool(key, *words):
    env = {"PATH": os.environ["PATH"], "HOME": str(DIR), "RESTIC_PASSWORD": "p", "AWS_EC2_METADATA_DISABLED": "true",
           "AWS_ACCESS_KEY_ID": key["id"], "AWS_SECRET_ACCESS_KEY": key["secret"]}
    subprocess.run(words, env=env, check=True, timeout=100, stdout=subprocess.DEVNULL)


@case
def rclone_and_restic_work_as_the_manual_says(b, at):
    for preset in "objects-only", "append-only":
        tool(new_key("--preset", preset)[0], "rclone", "-q", "copyto", __file__,
             f":s3,provider=Other,env_auth,endpoint='{URL}':{b}/{preset}")
    assert s3.list_objects_v2(Bucket=b)["KeyCount"] == 2
    manual = (pathlib.Path(__file__).parents[3] / "docs/reference/s3-keys.md").read_text()
    key, app = new_key("--policy", re.search("```json\n(.*?)```", manual, re.S)[1])
    s3.create_bucket(Bucket="restic")
    for words in ["init"], ["backup", __file__], ["check", "--read-data"]:
        tool(key, "restic", "-r", f"s3:{URL}/restic", *words)
    files = [{"Key": row["Key"]} for row in app.list_objects_v2(Bucket="restic")["Contents"]]
    assert len(app.delete_objects(Bucket="restic", Delete={"Objects": files})["Errors"]) == len(files) > 4


failures = 0
for number, run in enumerate(CASES):
    if run.__name__ in (sys.argv[1:] or [run.__name__]):
        bucket = f"case{number}"
        s3.create_bucket(Bucket=bucket)
        try:
            run(bucket, {"Bucket": bucket, "Key": "k"})
            print("ok", run.__name__, flush=True)
        except Exception:
            traceback.print_exc()
            failures += 1
cli("volume", "check", "s3")
sys.exit(failures)
