"""A restore into a living cluster revives no right that was removed since, unless it is named. A new cluster gets them all."""

import json
import re
import urllib.error
import urllib.request

from botocore.exceptions import ClientError
from sites import CHUNK, DIR, Site, step, until

KEY, OFF, BACK = DIR / "key", DIR / "off", DIR / "back"
IMAGES = ["revoked", "untouched"]
a = Site("a")


def status_of(url, token=None):
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"} if token else {})
    try:
        with urllib.request.urlopen(request) as reply:
            return reply.status
    except urllib.error.HTTPError as error:
        return error.code


def admits(site, token):
    return status_of(site.demo["console"].split("#")[0] + "api/v1/images", token) == 200


def is_public(site, bucket):
    return status_of(f"{site.node['s3']}/{bucket}/k") == 200


def accepts(site, key):
    try:
        site.s3(key).list_buckets()
    except ClientError:
        return False
    return True


def allowed(site, image):
    return sorted(rule["who"] for rule in site("image", "show", image)["allowed"] if rule["access"] != "none")


def exports(site, volume):
    return sorted(row["network"] for row in site("volume", "show", volume)["exports"])


def left_out(job):
    return set(re.findall(r"\b(?:user|key|setting|access):\S*[^\s.]", job["result"]))


def publish(site, bucket):
    site("bucket", "create", bucket, "--user", "ann")
    site.s3(kept).put_object(Bucket=bucket, Key="k", Body=b"data")
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    site("bucket", "set", bucket, "--policy", json.dumps({"Statement": statement}))


def delete_data(site):
    for image in IMAGES:
        site("image", "delete", image, "--now", "--yes")
    for volume in "home", "s3":
        site("volume", "delete", volume, "--yes")


leaver, stayer = (a("user", "create", name, "--role", "admin")["token"] for name in ("leaver", "stayer"))
leaked, kept = (a("s3", "key", "create", "ann") for _ in range(2))
for image in IMAGES:
    a("image", "create", image, CHUNK)
    for host in "10.0.0.1", "10.0.0.2":
        a("image", "allow", image, host)
a("volume", "create", "home")
for network in "10.1.0.0/16", "10.2.0.0/16":
    a("export", "add", "home", network)
for bucket in "site", "docs":
    publish(a, bucket)
a("config", "set", "trash.keep", "3h")
both, networks = allowed(a, "revoked"), exports(a, "home")
a("backup", "target", "add", "off", OFF, "--new-key", KEY)
point = a("backup", "run", "off", "--all")["point"]

a("user", "delete", "leaver")
a("s3", "key", "delete", leaked["id"])
a("image", "deny", "revoked", "10.0.0.1", "--forget")
a("export", "remove", "home", "10.1.0.0/16")
a("bucket", "set", "docs", "--policy", "none")
a("config", "unset", "trash.keep")

step("a copy gets only the rules that its original still has")
job = a("backup", "restore", "off", "revoked", "--as", "copy")
assert allowed(a, "copy") == both[1:] and left_out(job) == {"access:revoked"}, job
a("backup", "restore", "off", "access:revoked", "--as", "copy")
assert allowed(a, "copy") == both and allowed(a, "revoked") == both[1:]
a("image", "delete", "copy", "--now", "--yes")

step("a standby follows removals, also from what a run only carries over")
a("backup", "run", "off", "untouched")
b = Site("b", empty=True)
b("backup", "target", "add", "off", OFF, "--key", KEY)
b("standby", "follow", "off", "--every", "1h")
assert not left_out(b("standby", "promote", "off"))
assert (allowed(b, "revoked"), allowed(b, "untouched"), exports(b, "home")) == (both[1:], both, networks[1:])
assert admits(b, stayer) and not admits(b, leaver) and accepts(b, kept) and not accepts(b, leaked)

step("restoring everything revives nothing, and says so")
replacement = a("s3", "key", "create", "ann")
delete_data(a)
job = a("backup", "restore", "off", "--all", "--point", point)
assert accepts(a, replacement)
assert not admits(a, leaver) and admits(a, stayer) and not accepts(a, leaked) and accepts(a, kept)
assert (allowed(a, "revoked"), allowed(a, "untouched"), exports(a, "home")) == ([], both, [])
assert not is_public(a, "docs") and not is_public(a, "site") and a("bucket", "show", "docs")["quarantine"] == "restore"
assert a.s3(kept).get_object(Bucket="docs", Key="k")["Body"].read() == b"data"
names = {"user:leaver", f"key:{leaked['id']}", "access:volume:s3", "access:revoked", "access:volume:home", "setting:trash.keep"}
assert left_out(job) == names, job

step("buckets are released one by one, and new ones need no release")
a("bucket", "set", "site", "--quarantine", "off")
publish(a, "new")
assert is_public(a, "site") and is_public(a, "new") and not is_public(a, "docs")

step("what is named comes back, and nothing else")
a.refuses(3, "user:nobody", "backup", "restore", "off", "user:nobody", "--point", point)
a.refuses(2, "--as", "backup", "restore", "off", "user:leaver", "--as", "other", "--point", point)
a("backup", "restore", "off", "user:leaver", "--point", point)
assert admits(a, leaver) and not accepts(a, leaked)
a("backup", "restore", "off", *names, "--point", point)
assert accepts(a, leaked) and (allowed(a, "revoked"), exports(a, "home")) == (both, networks)
assert a("config", "get", "trash.keep")["value"] == "3h"
until(lambda: is_public(a, "docs"))

step("a bucket that comes back under its name has its keys again")
limited = a("s3", "key", "create", "ann", "--bucket", "site")
a.s3(kept).delete_object(Bucket="site", Key="k")
a("bucket", "delete", "site")
a("backup", "restore", "off", "bucket:site", "--point", point)
assert a.s3(limited).get_object(Bucket="site", Key="k")["Body"].read() == b"data"

step("a failback follows the removal of a user")
b("user", "delete", "stayer")
b("backup", "target", "add", "back", BACK, "--key", KEY, "--create")
b("backup", "run", "back", "--all")
a("backup", "target", "add", "back", BACK, "--key", KEY)
a("standby", "follow", "back", "--every", "1h", "--yes")
a("standby", "promote", "back")
assert not admits(a, stayer)
a.stop()
b.stop()

step("a new cluster gets everything, and is a living one from then on")
c = Site("c", empty=True)
c("backup", "target", "add", "off", OFF, "--key", KEY)
assert not left_out(c("backup", "restore", "off", "--all", "--point", point))
assert admits(c, leaver) and accepts(c, leaked) and is_public(c, "docs")
assert (allowed(c, "revoked"), exports(c, "home")) == (both, networks)
for name in "leaver", "stayer":
    c("user", "delete", name)
delete_data(c)
job = c("backup", "restore", "off", "--all", "user:stayer", "access:untouched", "--point", point)
assert not admits(c, leaver) and admits(c, stayer) and (allowed(c, "revoked"), allowed(c, "untouched")) == ([], both)
assert "user:leaver" in left_out(job), job
c.stop()

step("a restore by name brings the rights of another cluster's objects only once")
d = Site("d", empty=True)
d("backup", "target", "add", "off", OFF, "--key", KEY)
for name in "revoked", "volume:home", "volume:s3":
    assert not left_out(d("backup", "restore", "off", name, "--point", point))
assert (allowed(d, "revoked"), exports(d, "home")) == (both, networks) and accepts(d, leaked) and is_public(d, "docs")
d("image", "deny", "revoked", "10.0.0.1", "--forget")
d("s3", "key", "delete", leaked["id"])
replacement = d("s3", "key", "create", "ann")
d("image", "rename", "revoked", "before")
for volume in "home", "s3":
    d("volume", "delete", volume, "--yes")
job = d("backup", "restore", "off", *IMAGES, "volume:home", "volume:s3", "--point", point)
assert (allowed(d, "revoked"), allowed(d, "untouched"), exports(d, "home")) == (both[1:], both, [])
assert not accepts(d, leaked) and accepts(d, kept) and accepts(d, replacement) and not is_public(d, "docs")
assert left_out(job) == {f"key:{leaked['id']}", "access:volume:s3", "access:revoked", "access:volume:home"}, job
