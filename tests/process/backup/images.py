"""Backups of images to a directory: what they leave alone, how they fail, and how they follow names and labels."""

import signal
import subprocess

from sites import DIR, KIB, MIB, SKERRY, Site, noise, step, until

REPO, KEY = DIR / "repo", DIR / "key"
site = Site("a", empty=True)


def backup(*words):
    return site("backup", "run", "off", *words)


def restored(name, *words):
    return site.restored("off", name, *words)


def hidden_snapshots():
    return [row for row in site.state("snapshot") if row["name"].startswith("~")]


step("a target that cannot be opened is not added, and no secret is shown")
site.refuses(3, "", "backup", "target", "add", "off", DIR / "no" / "such", "--new-key", KEY)
assert not KEY.exists() and site("backup", "target", "list") == []
site("backup", "target", "add", "off", REPO, "--new-key", KEY)
site("backup", "target", "add", "other", DIR / "other", "--new-key", DIR / "other.key")
site.refuses(5, "key", "backup", "target", "add", "wrong", REPO, "--key", DIR / "other.key")
site("backup", "target", "remove", "other")
assert [row["sealed"] for row in site.state("backup_target")] == ["(sealed)"]

step("each point is the image as it was, also after a trim, a shrink, a growth and a rollback")
site("image", "create", "vm", 8 * MIB + 512, "--labels", "team=web")
site("image", "allow", "vm", "127.0.0.1")
site.write("vm", (0, noise(1, 8 * MIB + 512)))
site("snapshot", "create", "vm@mine")
first, original = backup()["point"], site.read("vm")
with site.disk("vm") as disk:
    disk.zero(MIB, MIB + 4 * KIB)
    disk.pwrite(b"x" * 512, 5 * MIB - 256)
site("image", "resize", "vm", 6 * MIB + 4 * KIB, "--shrink")
second, shrunk = backup()["point"], site.read("vm")
site("image", "resize", "vm", "9M")
backup()
assert restored("vm") == shrunk.ljust(9 * MIB, b"\0")
site("snapshot", "rollback", "vm@mine", "--yes")
backup()
assert restored("vm") == original == restored("vm", "--point", first)
assert restored("vm", "--point", second) == shrunk
site.refuses(4, "--as", "backup", "restore", "off", "vm")
site.refuses(3, "has no", "backup", "restore", "off", "nothing")
site.refuses(3, "no such restore point", "backup", "restore", "off", "vm", "--as", "b", "--at", "2001-01-01T00:00:00Z")

step("its snapshots are hidden, and block no deletion")
assert len(hidden_snapshots()) == 1 and [row["snapshot"] for row in site("snapshot", "list")] == ["mine"]
site.refuses(3, "", "snapshot", "delete", f"vm@id:{hidden_snapshots()[0]['id']}")
site("snapshot", "delete", "vm@mine")
site("image", "delete", "vm", "--now", "--yes")
assert hidden_snapshots() == []
site("backup", "restore", "off", "vm")
shown = site("image", "show", "vm")
assert site.read("vm") == original and shown["labels"] == "team=web" and len(shown["allowed"]) == 1
assert backup()["counters"]["chunks"] == 0, "without a base, only differing hashes are uploaded"

step("verify reports flipped, truncated and missing packs, and the next point is whole")
before = set(REPO.rglob("*"))
for name in "abc":
    site("image", "create", name, "1M")
    site.write(name, (0, noise(name, MIB)))
damaged = backup()["point"]
packs = sorted((path for path in set(REPO.rglob("*")) - before if path.is_file()), key=lambda path: -path.stat().st_size)[:3]
packs.sort(key=lambda path: path.stat().st_mtime_ns)
data = bytearray(packs[0].read_bytes())
data[len(data) // 2] ^= 1
for pack in packs:
    pack.chmod(0o600)
packs[0].write_bytes(data)
packs[1].write_bytes(packs[1].read_bytes()[:MIB // 2])
packs[2].unlink()
site.refuses(1, "damaged in 3 places", "backup", "verify", "off")
assert "BACKUP_DAMAGED" in site.checks()
failed = [name for name in "abc" if site.run("backup", "restore", "off", name, "--as", "broken").returncode != 0]
assert failed == ["a", "b", "c"] and not [row for row in site.state("image") if row["name"].startswith("@copy")]
site.refuses(8, "lost range", "backup", "restore", "off", "a", "--as", "salvaged", "--salvage")
site("backup", "target", "set", "off", "--rate", "128K")
name = site("backup", "restore", "off", "a", "--as", "late", "--salvage", "--background")["name"]
until(lambda: any(row["name"].startswith("@copy") for row in site.state("image")))
site("image", "create", "late", "1M")  # so that a second worker has to publish it
until(lambda: site.job(name)["code"] == "name_clash")
site("backup", "target", "set", "off", "--rate", "none")
site("image", "delete", "late", "--now", "--yes")
until(lambda: int(site.job(name)["due_ms"]) == 0)
assert site.job(name)["code"] == "backup_salvaged" and site.read("late") == site.read("salvaged") != noise("a", MIB)
backup()
assert all(restored(name) == noise(name, MIB) for name in "abc")
assert [row["point"] for row in site("backup", "list", "off") if row["state"] != "ok"] == [damaged]

step("a worker that was frozen and wakes after its successor harms nothing")
site("jobs", "pause", "backup")
site("backup", "target", "set", "off", "--rate", "256K")
site.write("a", (0, noise("new", MIB)))
name = site("backup", "run", "off", "--background")["name"]
with subprocess.Popen([SKERRY, "--dir", site.node["dir"], "backup", "work", name], stderr=subprocess.DEVNULL) as frozen:
    until(lambda: len(hidden_snapshots()) > len(site("image", "list")))
    frozen.send_signal(signal.SIGSTOP)
    try:
        site("backup", "target", "set", "off", "--rate", "none")
        site("jobs", "resume", "backup")
        until(lambda: int(site.job(name)["due_ms"]) == 0)
    finally:
        frozen.send_signal(signal.SIGCONT)
assert frozen.returncode != 0 and site.job(name)["problem"] == 0
assert restored("a") == noise("new", MIB) and restored("vm", "--point", first) == original

step("an unmounted directory is an error, and nothing is written or deleted")
REPO.rename(DIR / "away")
REPO.mkdir()
site.refuses(3, "mounted", "backup", "run", "off")
assert not any(REPO.iterdir())
REPO.rmdir()
(DIR / "away").rename(REPO)

step("the snapshots yield to a pool that is nearly full, and go with their target")
site("pool", "set", "default", "--quota", "8M")
until(lambda: hidden_snapshots() == [])
site("pool", "set", "default", "--quota", "none")
backup()
assert hidden_snapshots() != []
site("backup", "target", "remove", "off")
assert hidden_snapshots() == site.state("backup_point") == []

step("a renamed image is not uploaded again, even without its base, or if two swap their names")
site("backup", "target", "add", "off", DIR / "names", "--key", KEY, "--create")
for name in "left", "right":
    site("image", "create", name, "64K", "--labels", "tier=gold")
    site.write(name, (0, noise(name, 64 * KIB)))
backup("left", "right")
for old, new in ("left", "port"), ("right", "left"), ("port", "right"):
    site("image", "rename", old, new)
assert backup("left", "right")["counters"]["chunks"] == 0
assert restored("left") == noise("right", 64 * KIB) and restored("right") == noise("left", 64 * KIB)
site("pool", "set", "default", "--quota", "8M")
until(lambda: hidden_snapshots() == [])
site("pool", "set", "default", "--quota", "none")
site("image", "rename", "left", "port")
backup("right")
assert site.contents("off") == ("ok", ["port", "right"]) and restored("port") == noise("right", 64 * KIB)
assert backup("port")["counters"]["chunks"] == 0


def schedule(*selection, every="365d"):
    before = site("backup", "list", "off")[-1]["point"]
    if site.target("off")["schedule"]:  # an unchanged one would not run
        site("backup", "schedule", "off", "--every", "none")
    site("backup", "schedule", "off", *selection, "--every", every, "--keep", "last=1", "--yes")
    until(lambda: site("backup", "list", "off")[-1]["point"] > before and site.target("off")["schedule"]["state"] == "waiting")


step("a schedule does not silently lose what it names")
schedule("port", "right")
site("image", "rename", "port", "left")
site.refuses(8, "port was renamed or deleted", "backup", "run", "off")
assert site.contents("off") == ("partial", ["left", "right"])
backup("right")
assert site.contents("off") == ("ok", ["left", "right"])

step("nor if the schedule has not run since it was set")
schedule("left", "right")
site("jobs", "pause", "backup")
site("backup", "schedule", "off", "left", "right", "--every", "365d", "--keep", "last=2", "--yes")
site("image", "rename", "left", "port")
site("jobs", "resume", "backup")
site.refuses(8, "left was renamed or deleted", "backup", "run", "off")
assert site.contents("off")[1] == ["left", "right"]
site("image", "rename", "port", "left")
schedule("left", "right")
site("image", "rename", "left", "port")
schedule("port", "right")
site("image", "rename", "port", "left")
site.refuses(8, "port was renamed or deleted", "backup", "run", "off")

step("an image that takes over a scheduled name is compared with its predecessor")
site("backup", "restore", "off", "left", "--as", "port")
site("image", "rename", "right", "old")
site("backup", "restore", "off", "right")
site("image", "delete", "left", "--now", "--yes")
assert backup()["counters"]["chunks"] == 1, "that of port"
assert site.contents("off") == ("ok", ["port", "right"])

step("an image that loses its label is kept and reported, until it has it again or the schedule is ended")
schedule("--label", "tier=gold")
site("image", "set", "old", "--labels", "tier=tin")
for _ in range(2):
    site("backup", "schedule", "off", "--label", "tier=gold", "--every", "365d", "--keep", "last=1", "--yes")
    site.refuses(8, "no longer selects old", "backup", "run", "off")
    assert site.contents("off") == ("partial", ["old", "right"])
    backup("old")
site("image", "set", "old", "--labels", "tier=gold")
backup()
schedule("--label", "tier=gold", every="2s")
site("image", "set", "old", "--labels", "tier=tin")
until(lambda: "BACKUP_LATE" in site.checks())
schedule("--label", "tier=gold")
assert site.contents("off") == ("ok", ["right"]) and "BACKUP_LATE" not in site.checks()

step("nor does a schedule that selects nothing expire the points that have data")
points = site("backup", "list", "off")
site("backup", "schedule", "off", "--label", "vm=none", "--every", "365d", "--keep", "last=1", "--yes")
until(lambda: "BACKUP_LATE" in site.checks())
site.refuses(3, "no image or volume is selected", "backup", "run", "off")
assert site("backup", "list", "off", "--refresh") == points
