"""A failover hands out no old data without saying so, and a failback revives nothing that the other site has ended."""

import json
import time

from sites import CHUNK, DIR, Site, Store, noise, step

KEY, OFF = DIR / "key", DIR / "off"
store, a, b = Store(), Site("a", empty=True), Site("b", empty=True)
store.s3.create_bucket(Bucket="backups")


def names(site, noun):
    return sorted(row["name"] for row in site(noun, "list"))


def run(site, target, *words):
    return site("backup", "run", target, *words)["point"]


def write(site, name, seed):
    site.write(name, (0, noise(seed, CHUNK)))


def error_of(site, *words):
    done = site.run("-o", "json", *words, text=True)
    return done.returncode, json.loads(done.stderr or done.stdout)["error"]["code"]


step("a refused follow leaves no standby")
for pool in "fast", "shared":
    a("pool", "create", pool, "--replicas", "1")
    a("image", "create", f"on-{pool}", CHUNK, "--pool", pool)
    a("user", "create", f"{pool}-user", "--role", "operator", "--pool", pool)
for name in "stale", "web", "gone", "trashed", "left", "right", "unlisted":
    a("image", "create", name, CHUNK)
    write(a, name, name)
a.share("home")
a.put_file("home/file", b"from a")
a("backup", "target", "add", "off", OFF, "--new-key", KEY)
run(a, "off")
b("pool", "create", "quick", "--replicas", "1")
b("image", "create", "web", CHUNK)
b("backup", "target", "add", "off", OFF, "--key", KEY)
assert error_of(b, "standby", "follow", "off") == (6, "needs_yes")
assert b.target("off")["standby"] is None and "STANDBY_LATE" not in b.checks()
b("image", "delete", "web", "--now", "--yes")

step("the lag is that of the oldest object, which a restore names")
time.sleep(4)
run(a, "off", "web")
follower = b("standby", "follow", "off", "--every", "1h", "--max-lag", "3s", "--pool", "fast=quick,shared=default")
assert follower["lag_seconds"] >= 4 and "STANDBY_LATE" in b.checks()
for name, is_stale in ("stale", True), ("web", False):
    assert (name in a("backup", "restore", "off", name, "--as", "copy")["result"]) == is_stale
    a("image", "delete", "copy", "--now", "--yes")

step("a promotion refuses to pass over a damaged newer point, and records the damage")
write(a, "web", "newest")
a("image", "create", "late", CHUNK, "--pool", "fast")
before = set((OFF / "packs").iterdir())
newest = run(a, "off", *(name for name in names(a, "image") if name != "stale"), "volume:home")
pack = max(set((OFF / "packs").iterdir()) - before, key=lambda path: path.stat().st_size)
pack.rename(DIR / "pack")
assert error_of(b, "standby", "promote", "off") == (6, "newer_point") and names(b, "image") == []
assert b("backup", "list", "off")[-1]["state"] == "damaged" and "BACKUP_DAMAGED" in b.checks()

step("it fetches the newest point into the follower's pools, and names what is stale")
(DIR / "pack").rename(pack)
promotion = b("standby", "promote", "off")
assert promotion["point"] == newest and b.read("web") == noise("newest", CHUNK)
assert "stale" in promotion["result"] and "web" not in promotion["result"], promotion
assert b("image", "show", "late")["pool"] == "quick"

step("a token follows its pool, unless it would gain access")
assert {row["name"]: row["pool"] for row in b("user", "list") if row["pool"]} == {"fast-user": "quick", "shared-user": "(deleted)"}
assert "shared-user" in promotion["result"] and "fast-user" not in promotion["result"], promotion

step("a failback follows renames and deletions, and spares what the other site has never had")
a("image", "create", "local", CHUNK)
b("image", "delete", "gone", "--now", "--yes")
b("image", "delete", "trashed", "--yes")
for old, new in ("left", "port"), ("right", "left"):
    b("image", "rename", old, new)
b("volume", "rename", "home", "house")
b("backup", "target", "add", "back", "s3://backups/back", *store.options(), "--key", KEY, "--create")
kept = [name for name in names(b, "image") if name != "unlisted"]
run(b, "back", *kept, "volume:house")
a("backup", "target", "add", "back", "s3://backups/back", *store.options(), "--key", KEY)
refusal = json.loads(a.run("-o", "json", "standby", "follow", "back").stdout)["error"]
assert refusal["code"] == "needs_yes" and "gone, trashed" in refusal["message"] and "web" not in refusal["message"], refusal
follower = a("standby", "follow", "back", "--every", "1h", "--yes")
assert all(name in follower["result"] for name in ("gone", "trashed", "unlisted")), follower
assert follower["counters"]["received_bytes"] < CHUNK, "a renamed image is not downloaded"

step("a repository that hangs delays a promotion by seconds")
began = time.monotonic()
with store.site.frozen():
    promotion = a("standby", "promote", "back")
assert time.monotonic() - began < 20 and "backup_unreachable" in promotion["result"] and "unlisted" in promotion["result"], promotion
assert names(a, "image") == sorted(kept + ["local", "unlisted"])
assert [row["volume"] for row in a("export", "list")] == ["house"] and a.get_file("house/file") == b"from a"
assert a.read("port") == noise("left", CHUNK) and a.read("left") == noise("right", CHUNK)
refs = {row["deleted_image"]: row["ref"] for row in a("snapshot", "list")}
a("image", "clone", refs["gone"], "gone")
assert a.read("gone") == noise("gone", CHUNK)

step("with --now, it publishes the point that it has, and names the newer one")
older = run(a, "off")
b("standby", "follow", "off", "--every", "1h", "--yes")
write(a, "web", "not fetched")
newest = run(a, "off")
b("backup", "list", "off", "--refresh")
promotion = b("standby", "promote", "off", "--now")
assert promotion["point"] == older and f"point {newest} " in promotion["result"], promotion
assert b.read("web") == noise("newest", CHUNK)
