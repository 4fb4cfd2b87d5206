"""A key's policy, expiry and secret survive a new CA, a standby and a restore. The repository's own key is append-only."""

import json

from botocore.exceptions import ClientError
from sites import DIR, Site, Store, step, until

KEY, LONG = DIR / "key", {"id": "imported", "secret": "$" * 128}
store, a, b = Store(), Site("a"), Site("b", empty=True)
writer = store.site("s3", "key", "create", "backup", "--preset", "append-only")
store.site("bucket", "create", "backups", "--user", "backup")
(DIR / "credentials").write_text(f"aws_access_key_id = {writer['id']}\naws_secret_access_key = {writer['secret']}\n")


def keys(site):
    return {key["id"]: site("s3", "key", "show", key["id"]) for key in site("s3", "key", "list")}


def put(site, key):
    try:
        site.s3(key).put_object(Bucket="docs", Key="k")
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "OK"


def files():
    return {row["Key"] for row in store.site.s3(writer).list_objects_v2(Bucket="backups")["Contents"]}


(DIR / "long").write_text(json.dumps({"accessKey": LONG["id"], "secretKey": LONG["secret"]}))
a("s3", "key", "import", "ann", DIR / "long", "--preset", "objects-only", "--expires", "9d")
expired, here, there = (a("s3", "key", "create", "ann", "--expires", when) for when in ("1s", "never", "never"))
custom = a("s3", "key", "create", "ann", "--policy", '{"Statement": {"Effect": "Allow", "Action": "s3:Get*", "Resource": "*"}}')
a("bucket", "create", "docs", "--user", "ann")
a("ca", "rotate")

step("backups go on although they can delete nothing")
a("backup", "target", "add", "off", "s3://backups/off", *store.options(), "--new-key", KEY)
a("backup", "schedule", "off", "--all", "--every", "365d", "--keep", "last=1", "--yes")
until(lambda: a("backup", "list", "off"))
first = files()
a("backup", "run", "off")
assert first < files() and len(a("backup", "list", "off")) == 1

step("the standby has the same keys")
b("backup", "target", "add", "off", "s3://backups/off", *store.options(), "--key", KEY)
b("standby", "follow", "off")
b("standby", "promote", "off")
until(lambda: keys(a)[expired["id"]]["expired"])
assert keys(b) == keys(a)
assert [put(b, key) for key in (LONG, expired, custom)] == ["OK", "InvalidAccessKeyId", "AccessDenied"]

step("a restore keeps what was narrowed at either site")
a("s3", "key", "set", here["id"], "--preset", "read-only")
b("s3", "key", "set", there["id"], "--preset", "read-only", "--expires", "1d")
expected = keys(b) | {here["id"]: keys(a)[here["id"]]}
b("backup", "target", "add", "back", "s3://backups/back", *store.options(), "--new-key", DIR / "back")
b("backup", "run", "back", "--all")
a("volume", "delete", "s3", "--yes")
a("backup", "target", "add", "back", "s3://backups/back", *store.options(), "--key", DIR / "back")
a("backup", "restore", "back", "volume:s3")
assert keys(a) == expected
assert [put(a, key) for key in (LONG, here, there)] == ["OK", "AccessDenied", "AccessDenied"]

step("with objects-only, the next run deletes what has expired")
store.site("s3", "key", "set", writer["id"], "--preset", "objects-only")
a("backup", "run", "off")
assert first - files()
