"""A recovery from an outdated copy: only a stale disk has a readable one. And a disk that was left out returns."""

import os
import shutil
import subprocess

import sparse
from reinstalled import KEY, Reinstalled, offline, refuses
from sites import DIR, KIB, MIB, noise, step, until

site = Reinstalled("site", nodes=3, size="128M", empty=True)


def damage_copies(path):
    places = [at + 70 for at in sparse.blocks(path, b"SKBX")]
    assert places
    sparse.flip(path, places)


step("one disk stays behind")
site("recovery-key", "create", KEY)
site("pool", "create", "coded", "--ec", "2+1", "--pgs", "4")
for name, pool in ("plain", "default"), ("coded", "coded"), ("snapped", "default"), ("grown", "default"):
    site("image", "create", name, "1M", "--pool", pool)
    site.write(name, (0, noise(1, MIB)))
site.kill(2)
until(lambda: site.run("image", "create", "new", "1M", "--pool", "coded").returncode == 0)
for name in "plain", "coded", "new":
    site.write(name, (0, noise(2, MIB)))
site("snapshot", "create", "snapped@lost")
site.write("snapped", (0, noise(3, 200 * KIB)))
site("image", "resize", "grown", "2M")
site.write("grown", (MIB, noise(4, MIB)))
site.share("home")
site.put_file("home/file", noise(5, 300 * KIB))
site("volume", "create", "s3", "--buckets")
key = site("s3", "key", "create", "ann")
site.s3(key).create_bucket(Bucket="bucket")
site.s3(key).put_object(Bucket="bucket", Key="k", Body=noise(7, MIB))
disks = site.lose_directories(orderly=True)
stale = DIR / "stale"
subprocess.run(["cp", "--sparse=always", disks[2], stale], check=True)

step("without the other disks, the cluster refuses them later, and leaves them as they are")
home = site.nodes[2]["dir"]
report = offline("recover", "--dir", home, "--listen", site.listen(2), stale, "--key", KEY, "--yes", "--accept-loss")
assert [disk["state"] for disk in report["disks"]] == ["missing", "missing", "found"] and report["pgs_without_disks"] == 4
site.start(2)
site.index = 2
site.rejoin(0, adds_disk=False)
refuses(1, "has a newer state than the cluster was recovered from", "--dir", site.nodes[0]["dir"], "disk", "add", disks[0])
site.stop_nodes()
os.remove(stale)
for index in 0, 2:
    shutil.rmtree(site.nodes[index]["dir"])

step("with damaged copies on them, their data is kept and reported")
for disk in disks[:2]:
    damage_copies(disk)
recover = ["recover", "--dir", home, "--listen", site.listen(2), disks[2], site.scan(0), site.scan(1), "--key", KEY, "--yes"]
refuses(6, "may have had a newer state", *recover)
report = offline(*recover, "--accept-loss")
assert [disk["state"] for disk in report["disks"]] == ["newer copy is damaged"] * 2 + ["found"], report
buckets = report["kept"].pop()
kept = {row["kind"]: row["name"] for row in report["kept"]}
assert buckets["kind"] == "volume" and len(kept) == len(report["kept"]) == 4 and kept["enlarged image"] == "grown", report

step("the stale disk serves nothing until the others are back")
site.start(2)
site.rejoin(0)
assert all(pg["primary"] in (0, None) for pg in site.state("pg"))
site.rejoin(1)
until(site.is_whole, 200)
assert site.read("plain") == site.read("coded") == site.read(kept["image"]) == noise(2, MIB)
assert site.read("grown") == noise(1, MIB) + noise(4, MIB)
site("export", "add", kept["volume"], "127.0.0.1", "--squash", "none", "--any-port")
assert site.get_file(f"{kept['volume']}/file") == noise(5, 300 * KIB)
until(lambda: "VOLUME_DAMAGED" in site.checks())  # it is taken for a file system
site("volume", "delete", buckets["name"], "--yes")

step("later writes are a snapshot, which the image does not disturb, and can be rolled back to or dropped")
later = noise(3, 200 * KIB) + noise(1, MIB)[200 * KIB:]
assert site.read("snapped") == noise(1, MIB)
site.write("snapped", (0, noise(6, MIB)))
assert site.read(kept["snapshot"]) == later
until(lambda: site.run("snapshot", "rollback", kept["snapshot"], "--yes").returncode == 0, 30)
site("snapshot", "delete", kept["snapshot"])
site("image", "delete", kept["image"], "--yes")
until(lambda: site.state("layer") == [])
assert site.read("snapped") == later
