"""Deletes things that have rights, creates others of their names, and tries those rights."""

import json
import os
import subprocess
import sys

from s3_clients import DEMO, cli, client, eventually, outcome, read, refused, user

DIR = os.environ["DIR"]
demo = client()


def run(*words):
    return subprocess.run([os.environ["SKERRY"], *words], capture_output=True, text=True, timeout=60)


def allow(name, bucket):
    return json.dumps({"Statement": [{"Effect": "Allow", "Principal": {"AWS": name}, "Action": "s3:GetObject",
                                      "Resource": f"arn:aws:s3:::{bucket}/*"}]})


def principal(bucket):
    return json.loads(demo.get_bucket_policy(Bucket=bucket)["Policy"])["Statement"][0]["Principal"]["AWS"]


def s3_users():
    return {row["name"]: row["id"] for row in cli("s3", "user", "list")}


def join_token(pool):
    return json.loads(run("--dir", DEMO["nodes"][0]["dir"], "-o", "json", "token", "create", "--client", "--pool", pool).stdout)


def join(name, token):
    return run("join", token["token"], "--dir", f"{DIR}/{name}", "--name", name).returncode == 0


def scopes_end_with_their_pool():
    api = DEMO["console"].split("#")[0] + "api/v1"
    cli("pool", "create", "gone", "--pgs", "1")
    token = cli("user", "create", "tenant", "--role", "operator", "--pool", "gone")["token"]
    unused = join_token("gone")
    assert join("hv1", join_token("gone"))

    def images_of_tenant():
        reply = subprocess.run(["curl", "-sf", "-H", f"Authorization: Bearer {token}", f"{api}/images"],
                               capture_output=True, text=True)
        return [image["name"] for image in json.loads(reply.stdout)] if reply.returncode == 0 else None

    def host_sees(image):
        return run("--dir", f"{DIR}/hv1", "image", "show", image).returncode == 0

    cli("image", "create", "first", "1M", "--pool", "gone")
    assert images_of_tenant() == ["first"] and host_sees("first")
    cli("image", "delete", "first", "--now", "--yes")
    cli("pool", "delete", "gone")
    cli("pool", "create", "gone", "--pgs", "1")
    cli("image", "create", "second", "1M", "--pool", "gone")
    cli("image", "create", "elsewhere", "1M")
    assert images_of_tenant() == []
    assert not host_sees("second") and not host_sees("elsewhere")
    assert not join("hv2", unused)
    cli("host", "set", "hv1", "--prefix", "sec")
    assert not host_sees("second")
    cli("host", "set", "hv1", "--pool", "gone")
    eventually(lambda: host_sees("second"))


def images_and_volumes_start_without_rights():
    cli("image", "create", "disk", "1M")
    fresh = cli("image", "show", "disk")
    cli("image", "allow", "disk", "192.0.2.1")
    cli("image", "attach", "disk", "192.0.2.2")
    cli("image", "rename", "disk", "renamed")
    cli("image", "create", "disk", "1M")
    shown = cli("image", "show", "disk")
    assert "192.0.2." not in json.dumps(shown) and shown["ref"] != fresh["ref"]
    cli("volume", "create", "files")
    cli("export", "add", "files", "192.0.2.0/24")
    cli("volume", "delete", "files", "--yes")
    cli("volume", "create", "files")
    assert cli("export", "list", "files") == []


def a_bucket_starts_in_the_usual_pool():
    cli("pool", "create", "acme", "--pgs", "1")
    cli("volume", "create", "s3/acme", "--buckets", "--pool", "acme")
    for create in lambda: client(1).create_bucket(Bucket="backups"), lambda: cli("bucket", "create", "backups", "--user", "demo"):
        cli("bucket", "create", "backups", "--user", "demo", "--pool", "acme")
        assert cli("bucket", "show", "backups")["pool"] == "acme"
        cli("bucket", "set", "backups", "--quota", "1M", "--acl", "public-read", "--policy", allow("eve", "backups"))
        demo.create_multipart_upload(Bucket="backups", Key="unfinished")
        cli("bucket", "delete", "backups")
        create()
        shown = cli("bucket", "show", "backups")
        assert [shown[key] for key in ("pool", "quota_bytes", "acl", "policy")] == ["default", None, "private", None], shown
        assert "Uploads" not in demo.list_multipart_uploads(Bucket="backups")
        cli("bucket", "delete", "backups")


def a_key_ends_with_its_bucket():
    old = user("demo", "--bucket", "logs")
    demo.create_bucket(Bucket="logs")
    old.put_object(Bucket="logs", Key="k", Body=b"x")
    old.delete_object(Bucket="logs", Key="k")
    demo.delete_bucket(Bucket="logs")
    demo.create_bucket(Bucket="logs")
    refused("AccessDenied", old.list_objects_v2, Bucket="logs")
    user("demo", "--bucket", "logs").list_objects_v2(Bucket="logs")
    demo.delete_bucket(Bucket="logs")
    cli("bucket", "create", "logs", "--user", "demo", "--keep-keys")
    old.list_objects_v2(Bucket="logs")


def a_user_outlives_its_last_key():
    first = cli("s3", "key", "create", "ann")
    cli("bucket", "create", "anns", "--user", "ann")
    cli("s3", "key", "delete", first["id"])
    cli("s3", "key", "create", "ann", fails="s3_user_exists")
    with open(f"{DIR}/credentials", "w") as file:
        json.dump({"accessKey": "newcomer", "secretKey": "its-secret"}, file)
    cli("s3", "key", "import", "ann", file.name, fails="s3_user_exists")
    assert cli("s3", "user", "show", "ann")["keys"] == []
    cli("s3", "key", "import", "ann", file.name, "--existing-user")
    second = cli("s3", "key", "create", "ann")
    eventually(lambda: outcome(client(0, second["id"], second["secret"]).head_bucket, Bucket="anns") == "OK")
    cli("s3", "user", "delete", "ann", fails="s3_user_has_buckets")
    assert cli("s3", "user", "show", "ann")["buckets"] == ["anns"]


def a_new_user_gets_nothing_of_a_deleted_one():
    old = user("bob")
    old.create_bucket(Bucket="bobs")
    for bucket in "by-policy", "by-acl":
        demo.create_bucket(Bucket=bucket, ObjectOwnership="ObjectWriter")
        demo.put_object(Bucket=bucket, Key="k", Body=b"x")
    demo.put_bucket_policy(Bucket="by-policy", Policy=allow("bob", "by-policy"))
    demo.put_bucket_acl(Bucket="by-acl", GrantWrite='id="bob"')
    demo.put_object_acl(Bucket="by-acl", Key="k", GrantRead='id="bob"')
    old.put_object(Bucket="by-acl", Key="own", Body=b"x")
    objects = [{"Bucket": "by-policy", "Key": "k"}, {"Bucket": "by-acl", "Key": "k"}, {"Bucket": "by-acl", "Key": "own"}]
    assert all(read(old, **at) == b"x" for at in objects)
    cli("snapshot", "create", "volume:s3@with-bob")
    old.delete_bucket(Bucket="bobs")
    cli("s3", "user", "delete", "bob")
    refused("InvalidAccessKeyId", old.list_buckets)
    cli("s3", "user", "show", "bob", fails="s3_user_not_found")
    cli("s3", "user", "delete", "bob", fails="s3_user_not_found")

    new = user("bob")
    cli("snapshot", "rollback", "volume:s3@with-bob", "--yes")
    assert principal("by-policy") == "bob~1" == cli("bucket", "show", "bobs")["user"]
    acl = demo.get_object_acl(Bucket="by-acl", Key="k")
    demo.put_object_acl(Bucket="by-acl", Key="k", AccessControlPolicy={key: acl[key] for key in ("Owner", "Grants")})
    for at in objects:
        refused("AccessDenied", new.get_object, **at)
    refused("AccessDenied", new.put_object, Bucket="by-acl", Key="new")
    refused("AccessDenied", new.list_objects_v2, Bucket="bobs")
    assert new.list_buckets()["Buckets"] == [] and new.list_buckets()["Owner"]["ID"] == "bob"

    cli("bucket", "set", "by-policy", "--policy", allow("bob", "by-policy"))
    assert principal("by-policy") == "bob" and read(new, **objects[0]) == b"x"
    assert cli("bucket", "create", "news", "--user", "bob")["user"] == "bob"
    new.delete_bucket(Bucket="news", ExpectedBucketOwner="bob")

    cli("s3", "user", "restore", "bob~1", fails="name_taken")
    cli("s3", "user", "delete", "bob")
    cli("s3", "user", "restore", "bob~1")
    user("bob", "--existing-user").head_bucket(Bucket="bobs")
    cli("snapshot", "delete", "volume:s3@with-bob")


def users_are_restored_as_who_they_were():
    user("cat")
    cli("s3", "user", "delete", "cat")
    key = cli("s3", "key", "create", "cat")
    cli("bucket", "create", "cats", "--user", "cat")
    user("dan")
    cli("s3", "user", "delete", "dan")
    eves, fays = (cli("s3", "key", "create", name) for name in ("eve", "fay"))
    cli("backup", "target", "add", "off", f"{DIR}/repository", "--new-key", f"{DIR}/key")
    cli("backup", "run", "off", "volume:s3")
    users = s3_users()
    cli("s3", "user", "delete", "eve")
    cli("s3", "user", "delete", "fay")
    user("fay")
    cli("backup", "restore", "off", f"key:{eves['id']}")
    assert s3_users()["eve"] == "eve" and cli("s3", "user", "show", "eve")["keys"] == [eves["id"]]
    cli("backup", "restore", "off", f"key:{fays['id']}", fails="exists")
    assert fays["id"] not in cli("s3", "user", "show", "fay")["keys"]
    with subprocess.Popen([os.environ["SKERRY"], "demo", "--dir", f"{DIR}/second", "--nodes", "1", "--size", "1G"],
                          stdout=subprocess.PIPE, text=True) as second:
        try:
            assert any(line.startswith("ready") for line in second.stdout)
            with open(f"{DIR}/second/demo.json") as file:
                DEMO["nodes"] = json.load(file)["nodes"]
            cli("volume", "delete", "s3", "--yes")
            cli("backup", "target", "add", "off", f"{DIR}/repository", "--key", f"{DIR}/key")
            cli("backup", "restore", "off", "volume:s3", "--pool", "default")
            assert s3_users() == users and users["cat"] == "cat~2"
            eventually(lambda: outcome(client(0, key["id"], key["secret"]).head_bucket, Bucket="cats") == "OK")
            user("dan")
            assert s3_users()["dan"] == "dan~2"
        finally:
            second.terminate()


for step in (scopes_end_with_their_pool, images_and_volumes_start_without_rights, a_bucket_starts_in_the_usual_pool,
             a_key_ends_with_its_bucket, a_user_outlives_its_last_key, a_new_user_gets_nothing_of_a_deleted_one,
             users_are_restored_as_who_they_were):
    if step.__name__ in sys.argv[1:] or not sys.argv[1:]:
        step()
        print(step.__name__, flush=True)
