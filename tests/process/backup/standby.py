"""A standby follows, is promoted in mid-transfer, and hands back with a failback that loses nothing."""

from nfs_tree import Volume
from sites import CHUNK, DIR, MIB, Site, Store, noise, step, until

KEY, SIZE = DIR / "key", 25 * MIB
store, a, b = Store(), Site("a"), Site("b", empty=True)
store.s3.create_bucket(Bucket="backups")


def has_point(site, target, point):
    return site.target(target)["standby"]["point"] == point


def get(site, key):
    return site.s3(s3_key).get_object(Bucket="docs", Key=key)["Body"].read()


step("the standby follows, shows its lag, and shows no data")
s3_key = a("s3", "key", "create", "ann")
a("volume", "create", "s3/more", "--buckets")
a("bucket", "create", "docs", "--user", "ann")
a("image", "create", "vm", SIZE)
a("image", "create", "gone", "1M")
a.write("vm", (0, noise(1, SIZE)))
a.share("house")
for name in "left", "right":
    a("image", "create", name, CHUNK)
    a.write(name, (0, noise(name, CHUNK)))
a("image", "create", "app", "1M")
a.share("tmp")
a("backup", "target", "add", "off", "s3://backups/off", *store.options(), "--new-key", KEY)
a.refuses(2, "--keep is missing", "backup", "schedule", "off", "--all", "--every", "365d")
a("backup", "schedule", "off", "--all", "--every", "365d", "--keep", "last=1", "--yes")
until(lambda: a("backup", "list", "off"))
b("backup", "target", "add", "off", "s3://backups/off", *store.options(), "--key", KEY)
b.refuses(3, "not a standby", "standby", "promote", "off")
b("standby", "follow", "off", "--every", "2s", "--max-lag", "1s")
assert b("image", "list") == b("volume", "list") == b("snapshot", "list") == []
until(lambda: "STANDBY_LATE" in b.checks())
assert b.target("off")["standby"]["lag_seconds"] >= 1
b.refuses(6, "standby", "backup", "target", "remove", "off")
b.refuses(6, "promote it", "pool", "convert", "default", "--ec", "2+1", "--dry-run")

step("renamed images and volumes keep their copies")
copies = {row["id"] for row in b.state("image") if row["name"].startswith("@copy")}
for old, new in ("left", "port"), ("right", "left"), ("port", "right"):
    a("image", "rename", old, new)
a("volume", "rename", "house", "home")
point = a("backup", "run", "off")["point"]
until(lambda: has_point(b, "off", point))
assert {row["id"] for row in b.state("image") if row["name"].startswith("@copy")} == copies

step("it follows deletions, a shrink and writes")
a("image", "delete", "gone", "--now", "--yes")
a("image", "resize", "vm", SIZE - MIB - 512, "--shrink")
a.write("vm", (MIB, noise(2, CHUNK)))
a.put_file("home/one", noise(3, 200_000))
Volume(a, "home").set_xattr(b"one", b"state", b"followed")
a.s3(s3_key).put_object(Bucket="docs", Key="one", Body=noise(4, 200_000), ServerSideEncryption="AES256")
point, previous = a("backup", "run", "off")["point"], a.read("vm")
until(lambda: has_point(b, "off", point))

step("a name that the standby's cluster takes is reported before the promotion")
b("image", "create", "app", "2M")
follower = until(lambda: [job for job in b.state("backup_job") if job["code"] == "exists"])[0]

step("a promotion in mid-transfer yields exactly the previous point, without the repository or the follower")
b("backup", "target", "set", "off", "--rate", "1M")
a.write("vm", (0, noise(5, SIZE - 2 * MIB)))
a.put_file("home/diverged", b"lost with the site")
Volume(a, "home").set_xattr(b"one", b"diverged", b"lost with the site")
a("backup", "run", "off")
until(lambda: b.target("off")["standby"]["moved_bytes"] > 10 * MIB)
b.freeze_worker()
for row in store.files("backups", "off/"):
    store.s3.delete_object(Bucket="backups", Key=row["Key"])
b.refuses(4, "rename or delete", "standby", "promote", "off")
assert b.read("vm") == previous and b.get_file("home/one") == noise(3, 200_000) and get(b, "one") == noise(4, 200_000)
assert b.read("left") == noise("right", CHUNK) and b.read("right") == noise("left", CHUNK)
assert Volume(b, "home").xattrs(b"one") == {b"state": b"followed"}

step("the name that was taken follows later, and what was changed meanwhile stays")
new_key = b("s3", "key", "create", "bob")
b("export", "remove", "tmp", "127.0.0.1")
b("image", "delete", "app", "--now", "--yes")
until(lambda: b.target("off")["standby"] is None)
assert b.job(f"off.{follower['id']}")["point"] == point and len(b.read("app")) == MIB
assert b.s3(new_key).list_buckets()["Buckets"] == [] and b("volume", "show", "tmp")["exports"] == []
assert sorted(row["name"] for row in b("image", "list")) == ["app", "left", "right", "vm"]
assert b.state("snapshot") == []

step("failback needs --yes for data that has diverged, and downloads only what differs")
a.write("vm", (0, previous))
a.write("vm", (0, b"diverged"))
a.write("app", (0, b"only here"))
a.put_file("tmp/mine", b"only here")
b.write("vm", *((at * 8 * MIB, noise(at, CHUNK)) for at in range(3)))  # 1% of its chunks
b("backup", "target", "add", "back", "s3://backups/back", *store.options(), "--key", KEY, "--create")
b("backup", "run", "back")
a("backup", "target", "add", "own", "s3://backups/own", *store.options(), "--key", KEY, "--create")
old_point = a("backup", "run", "own")["point"]
a("backup", "target", "add", "back", "s3://backups/back", *store.options(), "--key", KEY)
a.refuses(6, "--yes", "standby", "follow", "back", "--every", "1h")
assert a.read("vm").startswith(b"diverged")
cost = a("standby", "follow", "back", "--every", "2s", "--yes")["counters"]
assert cost["received_bytes"] < 0.03 * SIZE, cost
assert a("image", "list") == []
a.refuses(6, "promote it first", "backup", "target", "remove", "back", "--yes")
assert "no restore point" in a("backup", "run", "own")["result"]
assert [row["point"] for row in a("backup", "list", "own")] == [old_point]
b("image", "rename", "left", "port")
b("image", "delete", "app", "--now", "--yes")
b("volume", "delete", "tmp", "--yes")

step("a planned switch loses nothing")
b.put_file("home/last", b"last words")
Volume(b, "home").set_xattr(b"one", b"state", b"handed back")
b.s3(s3_key).put_object(Bucket="docs", Key="one", Body=b"overwritten")
b.write("vm", (2 * MIB, b"last write"))
b.refuses(6, "--yes", "standby", "demote", "back")
final = b("standby", "demote", "back", "--yes")["point"]
assert b("image", "show", "vm")["read_only"] and "DEMOTED" in b.checks()

step("the demoted site takes no point that lacks its writes, whether older or made by a standby")
b("backup", "target", "add", "own", "s3://backups/own", *store.options(), "--key", KEY)
assert b("standby", "follow", "own", "--every", "1h")["point"] is None
a("image", "create", "local", "1M")
assert a("backup", "run", "own")["point"] > old_point
assert b("standby", "follow", "own", "--every", "2h")["point"] is None  # a change makes it look again
a("image", "delete", "local", "--now", "--yes")
b("backup", "target", "remove", "own", "--yes")
a("standby", "promote", "back", "--point", final)
assert a.read("vm") == b.read("vm") and not a("image", "show", "vm")["read_only"]
assert a.get_file("home/last") == b"last words" and get(a, "one") == b"overwritten"
assert Volume(a, "home").xattrs(b"one") == {b"state": b"handed back"}
a.s3(s3_key).put_object(Bucket="docs", Key="one", Body=b"at home")
assert get(a, "one") == b"at home"
(kept,) = (row["name"] for row in a("snapshot", "list") if row["image"] == "vm")
assert kept.startswith("vm@before-follow.") and a.read(kept).startswith(b"diverged")
for volume in "home", "s3", "s3/more":
    a("volume", "check", volume)

step("what the other site has renamed keeps its snapshot, and what it has deleted is still there as one")
assert a.read("port") == a.read(kept.replace("vm@", "port@")) == noise("right", CHUNK)
refs = {row["deleted_image"]: row["ref"] for row in a("snapshot", "list")}
a("image", "clone", refs["app"], "app")
a("volume", "clone", refs["tmp"], "tmp")
a("export", "add", "tmp", "127.0.0.1", "--squash", "none", "--any-port")
assert a.read("app").startswith(b"only here") and a.get_file("tmp/mine") == b"only here"

step("a demotion can be undone")
b("standby", "promote", "back")
b.write("vm", (0, b"writable"))
assert b.get_file("home/last") == b"last words" and "DEMOTED" not in b.checks()
