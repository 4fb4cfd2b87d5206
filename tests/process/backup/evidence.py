"""A repository that loses files, goes back, is replaced or is full: what the cluster notices, and the way on."""

import json
import shutil
import subprocess

from proxy import Proxy
from sites import DIR, MIB, SKERRY, Site, Store, noise, step, until

REPO, KEY = DIR / "repo", DIR / "key"
site = Site("a", empty=True)
site("backup", "target", "add", "off", REPO, "--new-key", KEY)
site("image", "create", "vm", "1M")


def backup(seed, target="off"):
    site.write("vm", (0, noise(seed, MIB)))
    return site("backup", "run", target)["point"]


def states(target="off"):
    return {row["point"]: row["state"] for row in site("backup", "list", target)}


def error_code(*words):
    done = site.run("-o", "json", "backup", *words, text=True)
    assert done.returncode != 0, done
    return json.loads(done.stderr or done.stdout)["error"]["code"]


def head(point):
    return REPO / "runs" / f"{point:016x}-ffffffff.point"


def data_pack(point):
    return max(REPO.glob(f"packs/{point:016x}-*"), key=lambda path: path.stat().st_size)


def flip(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def extract():
    return subprocess.run([SKERRY, "backup", "extract", REPO, "vm", "-", "--key", KEY], capture_output=True)


def schedule(target, keep):
    site("backup", "schedule", target, "vm", "--every", "365d", "--keep", keep, "--yes")
    until(lambda: site.target(target)["schedule"]["state"] == "waiting")


step("a lost marker costs nothing, and the next run writes it again")
first, second = backup(1), backup(2)
marker = (REPO / "skerry-backup").read_bytes()
(REPO / "skerry-backup").unlink()
assert extract().stdout == noise(2, MIB)
third = backup(3)
assert (REPO / "skerry-backup").read_bytes() == marker

step("nothing falls back from a damaged newest point, and a repair clears the damage")
flip(head(third))
assert error_code("restore", "off", "vm", "--as", "back") == "backup_damaged" and extract().returncode != 0
assert states() == {first: "ok", second: "ok", third: "damaged"} and "BACKUP_DAMAGED" in site.checks()
assert site.restored("off", "vm", "--point", second) == noise(2, MIB)
fourth = backup(4)
flip(head(third))
site("backup", "verify", "off")
assert set(states().values()) == {"ok"} and "BACKUP_DAMAGED" not in site.checks()
assert site.restored("off", "vm", "--point", third) == noise(3, MIB)

step("damage that a restore meets is repaired by the next run, and its point can be forgotten")
flip(data_pack(fourth))
assert error_code("restore", "off", "vm", "--as", "back") == "backup_damaged" and states()[fourth] == "damaged"
repaired = site("backup", "run", "off")["point"]
assert states()[repaired] == "ok" and states()[fourth] == "damaged" and site.restored("off", "vm") == noise(4, MIB)
assert error_code("forget", "off", fourth) == "needs_yes"
assert error_code("forget", "off", 999, "--yes") == "no_restore_point"
site("backup", "forget", "off", fourth, "--yes")
assert fourth not in states() and not head(fourth).exists() and "BACKUP_DAMAGED" not in site.checks()

step("a repository that has gone back is noticed, and backups go on")
shutil.copytree(REPO, DIR / "old")
lost = backup(5)
shutil.rmtree(REPO)
(DIR / "old").rename(REPO)
assert error_code("restore", "off", "vm", "--as", "back") == "backup_missing"
newest = site("backup", "run", "off")["point"]
assert states()[lost] == "damaged" and "BACKUP_DAMAGED" in site.checks() and site.restored("off", "vm") == noise(5, MIB)

step("a damaged point displaces no intact one")
site("jobs", "pause", "backup")
site("backup", "schedule", "off", "vm", "--every", "365d", "--keep", "last=2", "--yes")
assert site.run("backup", "work", site("backup", "prune", "off", "--background")["name"]).returncode == 0
assert states() == {repaired: "ok", lost: "damaged", newest: "ok"}
site("backup", "schedule", "off", "--every", "none")
site("jobs", "resume", "backup")

step("another repository in its place is not used")
site("backup", "target", "add", "other", DIR / "other", "--key", KEY, "--create")
site("backup", "target", "remove", "other")
REPO.rename(DIR / "away")
(DIR / "other").rename(REPO)
assert error_code("run", "off") == "backup_replaced" and "BACKUP_REPLACED" in site.checks() and newest in states()
shutil.rmtree(REPO)
(DIR / "away").rename(REPO)
site("backup", "list", "off", "--refresh")
assert "BACKUP_REPLACED" not in site.checks()
site("backup", "target", "remove", "off")

store = Store()
store.s3.create_bucket(Bucket="backups", ObjectLockEnabledForBucket=True)
proxy = Proxy(store.url)
site("backup", "target", "add", "far", "s3://backups/far", "--key", KEY, "--create", *store.options(proxy.url))


def used():
    return sum(row["Size"] for row in store.files("backups"))


step("a target that refuses every upload is freed")
points = [backup(seed, "far") for seed in range(3)]
proxy.fault = lambda request: (507, "QuotaExceeded") if request.command == "PUT" and used() > 5 * MIB // 2 else None
assert error_code("run", "far") == "backup_full"
site("backup", "forget", "far", points[0], "--yes")
assert states("far") == {points[1]: "ok", points[2]: "ok"} and used() < 5 * MIB // 2

step("what a failed run has uploaded is deleted before the next one uploads")
proxy.fault = lambda request: (403, "AccessDenied") if request.command == "DELETE" or (
    request.command == "PUT" and ".point" in request.path) else None
site.write("vm", (0, noise("failed", MIB)))
assert error_code("run", "far") == "backup_refused" and used() > 3 * MIB
proxy.fault = lambda request: (507, "QuotaExceeded") if request.command == "PUT" and "/packs/" in request.path and (
    used() + int(request.headers["Content-Length"]) > 7 * MIB // 2) else None
backup(3, "far")

step("a new image that a failed run has saved is freed, also on a target that takes not even a claim")
for words in ("run", "far"), ("prune", "far"):
    before = used()
    site("image", "create", "big", "2M")
    site.write("big", (0, noise(words[0], 2 * MIB)))
    proxy.fault = lambda request: None if request.command != "GET" or "/packs/" not in request.path else (
        lambda status, headers, data: (status, headers, bytes(len(data))))
    assert error_code("run", "far", "big") == "backup_damaged" and used() > before + 2 * MIB
    site("image", "delete", "big", "--now", "--yes")
    proxy.fault = lambda request: (507, "QuotaExceeded") if request.command == "PUT" and used() > before + MIB // 2 else None
    site("backup", *words)
    assert used() < before + MIB // 2 and set(states("far").values()) == {"ok"}
assert site.restored("far", "vm") == noise(3, MIB)

step("refused deletions are reported, with the real size")
proxy.fault = lambda request: (403, "AccessDenied") if request.command == "DELETE" else None
schedule("far", "last=1")
assert len(states("far")) == 1 and "BACKUP_NOT_PRUNED" in site.checks()
assert site.target("far")["refused_deletions"] > 0 and site.target("far")["stored_bytes"] > 3 * MIB
assert error_code("prune", "far") == "backup_refused"
proxy.fault = lambda request: None
site("backup", "prune", "far")
assert "BACKUP_NOT_PRUNED" not in site.checks() and site.target("far")["stored_bytes"] <= used() < 2 * MIB

step("a locked point is not forgotten")
site("backup", "schedule", "far", "vm", "--every", "365d", "--keep", "last=9", "--lock", "1h")
until(lambda: len(states("far")) == 2 and site.target("far")["schedule"]["state"] == "waiting")
unlocked, locked = states("far")
assert error_code("forget", "far", locked, "--yes") == "backup_point_locked"
site("backup", "forget", "far", unlocked, "--yes")
assert not store.files("backups", f"far/runs/{unlocked:016x}")
assert states("far") == {locked: "ok"} and site.restored("far", "vm") == noise(3, MIB)
