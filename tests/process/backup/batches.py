"""Jobs take many small images at a time. Counts the entries of Raft's log, the requests, and the round trips in series."""

import json
import os
import signal
import threading
import time
import urllib.request

from proxy import Proxy
from sites import DIR, KIB, MIB, Site, Store, noise, step, until

COUNT, QUIET_S = 100, 0.1
site, store = Site("one", nodes=3, empty=True), Store()
site("jobs", "pause", "scrub")


class Rounds:
    """Counts requests. While `holds`, it answers them in rounds: all that wait, once no more arrive."""

    def __init__(self):
        self.change, self.holds, self.refuses = threading.Condition(), False, lambda request: False
        self.requests = self.rounds = 0

    def __call__(self, request):
        with self.change:
            self.requests += 1
            number, turn = self.requests, self.rounds
            while self.holds and self.rounds == turn:
                if not self.change.wait(QUIET_S) and self.rounds == turn and self.requests == number:
                    self.rounds += 1
                    self.change.notify_all()
        return (403, "InvalidAccessKeyId") if self.refuses(request) else None


def entries():
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    lines = (line for node in site.nodes for line in opener.open(node["metrics"], timeout=60).read().decode().splitlines())
    return sum(float(line.split()[-1]) for line in lines if line.startswith("skerry_meta_proposed_entries_total"))


def cost(*words):
    before, began = (entries(), target.requests, target.rounds), time.monotonic()
    site(*words)
    spent = dict(zip(("entries", "requests", "rounds"), (a - b for a, b in zip((entries(), target.requests, target.rounds), before))))
    step(f"{' '.join(words)}: {spent} in {time.monotonic() - began:.1f} s")
    return spent


def change(name, seed):
    contents[name] = noise(seed, 4 * KIB)
    site.write(name, (0, contents[name]))


def check(names):
    for name in names:
        with site.disk(name) as disk:
            assert disk.pread(8 * KIB, 0) == contents[name] + bytes(4 * KIB), name


def set_aside(names, prefix):
    for name in names:
        site("image", "rename", name, prefix + name, "--force")


def hidden_snapshots():
    return sorted(row["name"] for row in site.state("snapshot"))


target, contents = Rounds(), {}
names = [f"i{number:03}" for number in range(COUNT)]
store.s3.create_bucket(Bucket="backups")
site("backup", "target", "add", "far", "s3://backups/far", *store.options(Proxy(store.url, target).url), "--new-key", DIR / "key")
for name in names:
    site("image", "create", name, MIB)
    change(name, name)
site("backup", "run", "far")

step("an unchanged image costs at most one entry, and no request")
spent = cost("backup", "run", "far")
assert spent["entries"] <= COUNT and spent["requests"] <= 0.3 * COUNT, spent

step("a run notices that an unchanged image's index is missing, and uploads it again")
packs = sorted(row["Key"] for row in store.files("backups", "far/packs/"))
assert len(packs) == 2 * COUNT, len(packs)
for key in packs[3], packs[6]:  # one image's index, and another's data
    store.s3.delete_object(Bucket="backups", Key=key)
site("backup", "run", "far")
assert [point["state"] for point in site("backup", "list", "far")] == ["damaged", "damaged", "ok"]
for name in names[1], names[3]:
    assert site.restored("far", name) == contents[name] + bytes(MIB - 4 * KIB), name

step("the indexes of changed images are downloaded together")
for name in names[::2]:
    change(name, name + "again")
target.holds = True
assert cost("backup", "run", "far")["rounds"] <= 45
target.holds = False

step("a run that the target ends drops the snapshots that it has taken ahead")
bases = hidden_snapshots()
assert len(bases) == COUNT and len(set(bases)) == 1, bases
change(names[0], "refused")
target.refuses = lambda request: "/packs/" in request.path
assert site.run("backup", "run", "far").returncode != 0
target.refuses = lambda request: False
assert len(hidden_snapshots()) <= COUNT + 1

step("a worker is killed with snapshots taken ahead; an image that is deleted then fails no other")
for kills in True, False:
    change(names[0], f"kills {kills}")
    arrived, may_pass = threading.Event(), threading.Event()
    target.refuses = lambda request: "/packs/" in request.path and not arrived.set() and not may_pass.wait()
    job = site("backup", "run", "far", "--background")["name"]
    assert arrived.wait(60) and len(hidden_snapshots()) > COUNT + 32
    if kills:
        site.index = site("status")["raft"]["leader"] - 1
        os.kill(site.freeze_worker(), signal.SIGKILL)
    else:
        site("image", "delete", names.pop(40), "--now", "--yes")
    may_pass.set()
    until(lambda: int(site.job(job)["due_ms"]) == 0)
    assert site.job(job)["code"] == "" and len(hidden_snapshots()) == len(names), site.job(job)
site("backup", "run", "far")
assert site.contents("far") == ("ok", names), site.contents("far")

step("in a pool with a quota, only the image that is being read has a new snapshot")
site("pool", "set", "default", "--quota", "500M")
change(names[0], "quota")
arrived, may_pass = threading.Event(), threading.Event()
job = site("backup", "run", "far", "--background")["name"]
assert arrived.wait(60) and len(hidden_snapshots()) <= len(names) + 1
may_pass.set()
until(lambda: int(site.job(job)["due_ms"]) == 0)
site("pool", "set", "default", "--quota", "none")

step("a restored image costs at most one entry, and downloads overlap")
set_aside(names, "old-")
target.holds = True
spent = cost("backup", "restore", "far", "--all")
target.holds = False
assert spent["entries"] <= COUNT and spent["rounds"] <= 40, spent
check(names)

step("a restore is killed within a batch, and a name that is taken then holds up no other image")
set_aside(names, "older-")
arrived, may_pass, first = threading.Event(), threading.Event(), target.requests
target.refuses = lambda request: target.requests > first + 170 and not arrived.set() and not may_pass.wait()
job = site("backup", "restore", "far", "--all", "--background")["name"]
assert arrived.wait(60)
os.kill(site.freeze_worker(), signal.SIGKILL)
may_pass.set()
target.refuses = lambda request: "/packs/" in request.path and not arrived.set() and not may_pass.wait()
arrived, may_pass = threading.Event(), threading.Event()
assert arrived.wait(60)
site("image", "create", names[10], MIB)
may_pass.set()
until(lambda: site.job(job)["has_waited"])
check(names[:10] + names[11:])
site("image", "delete", names[10], "--now", "--yes")
until(lambda: int(site.job(job)["due_ms"]) == 0)
check(names[10:11])
assert "@" not in json.dumps([row["name"] for row in site.state("image")])
