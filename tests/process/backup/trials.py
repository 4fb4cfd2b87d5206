"""Every voter tries each target. What fails is named, and only what would lose data is refused."""

import json
import os
import re
import signal
import stat
import time
from datetime import datetime

from proxy import Proxy
from sites import DIR, MIB, Site, Store, noise, step, until

KEY = DIR / "key"
os.umask(0o077)  # as under systemd
store, site = Store(), Site("a", nodes=3)
store.s3.create_bucket(Bucket="backups", ObjectLockEnabledForBucket=True)
proxy = Proxy(store.url)
site("image", "create", "vm", "1M")
site.write("vm", (0, noise(1, MIB)))


def warnings(*words):
    done = site.run("backup", *words, text=True)
    assert done.returncode == 0, done
    return done.stderr


def adding(name):
    return ["target", "add", name, f"s3://backups/{name}", *store.options(proxy.url),
            *(["--key", KEY, "--create"] if KEY.exists() else ["--new-key", KEY])]


def flaws(target):
    """Those of each voter, or None while its trial is pending."""
    return [None if trial["state"] == "pending" else [flaw["code"] for flaw in trial["flaws"]]
            for trial in sorted(site.target(target)["trials"], key=lambda trial: trial["node"])]


def versions(prefix):
    return [row["Key"] for row in store.s3.list_object_versions(Bucket="backups", Prefix=prefix).get("Versions", [])]


def denies(method):
    return lambda request: (403, "AccessDenied") if request.command == method else None


def hides_missing(request):
    return lambda status, headers, data: (
        (403, [], b"<Error><Code>AccessDenied</Code></Error>") if status == 404 else (status, headers, data))


step("a sound target passes on all voters, and keeps no scratch file")
until(lambda: sum(node["voter"] for node in site("node", "list")) == 3)
assert warnings(*adding("off")) == ""
assert flaws("off") == [[]] * 3 and versions("off/skerry-trial") == []

step("a key that may not delete gets a warning; its scratch files do not pile up, and go once it may")
proxy.fault = denies("DELETE")
assert "s3:DeleteObjectVersion" in warnings("target", "set", "off")
assert flaws("off") == [["delete"]] * 3 and "BACKUP_TARGET_FLAWED" in site.checks()
assert "s3:DeleteObjectVersion" in site.run("backup", "target", "show", "off", text=True).stdout
assert "s3:DeleteObjectVersion" in warnings("run", "off")
left = versions("off/skerry-trial")
warnings("target", "set", "off")
warnings("run", "off")
assert len(left) == 4 and versions("off/skerry-trial") == left
proxy.fault = lambda request: None
warnings("run", "off")
until(lambda: flaws("off") == [[]] * 3 and versions("off/skerry-trial") == [], 20)
assert "BACKUP_TARGET_FLAWED" not in site.checks()

step("other missing permissions are named")
proxy.fault = hides_missing
assert "s3:ListBucket," in warnings("target", "set", "off") and flaws("off") == [["read_missing"]] * 3
proxy.fault = denies("PUT")
assert "s3:PutObject" in warnings("target", "set", "off") and flaws("off") == [["write"]] * 3

step("a standby's key only has to read")
other = Site("b", empty=True)
done = other.run("backup", "target", "add", "off", "s3://backups/off", *store.options(proxy.url), "--key", KEY, text=True)
assert (done.returncode, done.stderr) == (0, "") and [trial["state"] for trial in other.target("off")["trials"]] == ["ok"], done
other.stop()

step("a server that sends wrong bytes for a range gets neither a repository nor a run")
proxy.fault = lambda request: None if request.headers.get("Range", "bytes=0-").startswith("bytes=0-") else (
    lambda status, headers, data: (status, headers, bytes(len(data))))
site.refuses(5, "Range header", "backup", *adding("wrong"))
assert versions("wrong/") == []
warnings("target", "set", "off")
site.refuses(5, "Range header", "backup", "run", "off")

step("the first lock is tried on a scratch file: a server that drops locks is refused before it gets any other")
locked = []


def drops_locks(request):
    if "retention" in request.path or "x-amz-object-lock-mode" in request.headers:
        locked.append(request.path)
    return (404, "NoSuchObjectLockConfiguration") if "retention" in request.path and request.command == "GET" else None


proxy.fault = drops_locks
LOCKING = ["schedule", "off", "vm", "--every", "365d", "--keep", "last=9", "--lock", "14d"]
site("jobs", "pause", "backup")
assert "object lock" in warnings(*LOCKING) and flaws("off") == [["lock"]] * 3
site("jobs", "resume", "backup")
until(lambda: site.target("off")["schedule"]["failures"])
assert site.target("off")["schedule"]["error"]["code"] == "backup_refused"
assert locked and all("skerry-trial" in path for path in locked), locked
proxy.fault = lambda request: None
warnings("run", "off")
until(lambda: flaws("off") == [[]] * 3 and versions("off/skerry-trial") == [], 40)

step("a flaw that has nothing to do with locks does not make each run try a lock again")
proxy.fault = hides_missing
warnings("target", "set", "off")
until(lambda: flaws("off") == [["read_missing"]] * 3, 40)
paths = []
proxy.fault = lambda request: paths.append(request.path) or hides_missing(request)
assert "s3:ListBucket," in warnings("run", "off") and flaws("off") == [["read_missing"]] * 3
assert any("-job" in path for path in paths) and not any("-job.locked" in path for path in paths), paths

step("a server whose clock is ahead takes locks, even if the key cannot renew the scratch file that would show that clock")


def is_ahead(request):
    """Denies deletions, and locks that end within the next minute."""
    until_text = re.search(r"\d{4}-\d\d-\d\dT[\d:]{8}", request.headers.get("x-amz-object-lock-retain-until-date", ""))
    if until_text and datetime.fromisoformat(until_text[0] + "+00:00").timestamp() < time.time() + 60:
        return 400, "InvalidArgument"
    return denies("DELETE")(request)


proxy.fault = denies("DELETE")
site("backup", "schedule", "off", "--every", "none")
until(lambda: flaws("off") == [["delete"]] * 3, 40)
proxy.fault = is_ahead
site("jobs", "pause", "backup")
warnings(*LOCKING)
assert flaws("off") == [["delete"]] * 3, flaws("off")
site("backup", "target", "remove", "off")
site("jobs", "resume", "backup")

step("a directory's files follow its mode; a voter that was down tries it later, and misses the mount")
(nas := DIR / "nas").mkdir()
nas.chmod(0o2770)
follower = next(index for index, node in enumerate(site("node", "list")) if index > 0 and not node["leader"])
os.kill(site.pid(follower), signal.SIGSTOP)
try:
    until(lambda: "NODE_DOWN" in site.checks())
    warnings("target", "add", "nas", nas / "site", "--key", KEY, "--create")
    assert flaws("nas") == [None if index == follower else [] for index in range(3)]
    modes = [stat.S_IMODE(path.stat().st_mode) for path in (nas / "site", nas / "site/skerry-backup")]
    assert modes == [0o2770, 0o640], modes
    nas.rename(DIR / "unmounted")
finally:
    os.kill(site.pid(follower), signal.SIGCONT)
until(lambda: flaws("nas")[follower] == ["no_repository"])
assert "mounted" in json.dumps(json.loads(site.run("-o", "json", "status").stdout)["checks"])

step("a bucket of the cluster itself is refused")
site("bucket", "create", "own", "--user", "demo")
(DIR / "own").write_text(f"aws_access_key_id = {site.s3_key['id']}\naws_secret_access_key = {site.s3_key['secret']}\n")
site.refuses(5, "outside this cluster", "backup", "target", "add", "own", "s3://own/site", "--endpoint", site.nodes[1]["s3"],
             "--credentials", DIR / "own", "--key", KEY, "--create")
assert "Contents" not in site.s3().list_objects_v2(Bucket="own") and len(site("backup", "target", "list")) == 1
