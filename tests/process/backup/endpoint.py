"""Backups of images to S3: what they cost, damage, and a worker that is killed or frozen at each of its requests."""

import itertools
import random
import re
import signal
import subprocess
import threading
from pathlib import Path

from proxy import Proxy
from sites import CHUNK, DIR, KIB, MIB, SKERRY, Site, Store, noise, step

KEY = DIR / "key"
store, site = Store(), Site("a", empty=True)
store.s3.create_bucket(Bucket="backups")
site("backup", "target", "add", "off", "s3://backups/off", "--new-key", KEY, *store.options())


def backup(*words):
    return site("backup", "run", "off", *words)


step("100 scattered writes to 1 GiB upload under 10 MiB in under 20 requests; no change uploads no chunk")
site("image", "create", "big", "1G")
site.write("big", *((at * 4 * MIB, noise(at, CHUNK)) for at in range(256)))  # with fewer, half of a pack would die, and be compacted
backup()
site.write("big", *((at * 4 * MIB + 8 * KIB, noise(at + 1000, 4 * KIB)) for at in random.sample(range(256), 100)))
cost = backup()["counters"]
assert cost["chunks"] == 100 and cost["sent_bytes"] < 10 * MIB and cost["requests"] < 20, cost
cost = backup()["counters"]
node_kib = int(re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{site.pid(0)}/status").read_text())[1])
assert cost["chunks"] == 0 and 0 < cost["memory_bytes"] < node_kib * KIB * 0.9, ("the memory is the worker's own", cost, node_kib)
assert "match their source: 1" in site("backup", "verify", "off", "--source")["result"]
site("image", "delete", "big", "--now", "--yes")

step("a counter that is written alternately to two grouped images restores at most one apart")
is_over = threading.Event()


def count():
    with site.disk("left") as left, site.disk("right") as right:
        for number in range(1, 1 << 30):
            for disk in left, right:
                disk.pwrite(number.to_bytes(512, "little"), 0)
            if is_over.wait(0.002):
                return


for name in "left", "right":
    site("image", "create", name, "1M", "--labels", "vm=db")
writer = threading.Thread(target=count)
writer.start()
points = [backup("--all", "--group-by-label", "vm")["point"] for _ in range(2)]
is_over.set()
writer.join()
for point in points:
    left, right = (int.from_bytes(site.restored("off", name, "--point", point)[:512], "little") for name in ("left", "right"))
    assert left > 0 and left - right in (0, 1), (left, right)

step("verify reports flipped, truncated and missing packs, and the next point is whole")
packs = []
for name in "abc":
    site("image", "create", name, "1M")
    site.write(name, (0, noise(name, MIB)))
    backup(name)
    packs += [row["Key"] for row in store.files("backups", "off/packs/") if MIB < row["Size"] < 2 * MIB and row["Key"] not in packs]
flipped, truncated, missing = packs
data = bytearray(store.s3.get_object(Bucket="backups", Key=flipped)["Body"].read())
data[len(data) // 2] ^= 1
store.s3.put_object(Bucket="backups", Key=flipped, Body=bytes(data))
store.s3.put_object(Bucket="backups", Key=truncated, Body=store.s3.get_object(Bucket="backups", Key=truncated)["Body"].read()[:-1])
store.s3.delete_object(Bucket="backups", Key=missing)
site.refuses(1, "damaged in 3 places", "backup", "verify", "off")
backup()
assert site.contents("off")[0] == "ok" and all(site.restored("off", name) == noise(name, MIB) for name in "abc")

proxy = Proxy(store.url)
site("backup", "target", "add", "far", "s3://backups/far", "--key", KEY, "--create", *store.options(proxy.url))
site("jobs", "pause", "backup")
site("backup", "schedule", "far", "a", "--every", "365d", "--keep", "last=2", "--yes")
versions = []


def change():
    site.write("a", (len(versions) % 16 * CHUNK, noise(len(versions), CHUNK)))
    versions.append(site.read("a"))


def order(*words):
    return site("backup", *words, "--background")["name"]


def work(job):
    assert site.run("backup", "work", job).returncode == 0
    return site.job(job)


def check_points():
    """Returns what the newest one holds."""
    points = site("backup", "list", "far", "--refresh")
    held = [site.restored("far", "a", "--point", row["point"]) for row in points]
    assert all(row["state"] == "ok" for row in points) and all(data in versions for data in held), points
    return held[-1]


class Worker:
    """It gets the signal at its request of this number, which reaches the server only on release()."""

    def __init__(self, job, number, signal_number):
        requests, is_settled, self.is_released, self.was_hit = itertools.count(), threading.Event(), threading.Event(), False

        def fault(request):
            if next(requests) == number:
                self.was_hit = True
                is_settled.set()
                self.is_released.wait()

        proxy.fault = fault
        self.process = subprocess.Popen([SKERRY, "--dir", site.node["dir"], "backup", "work", job], stderr=subprocess.DEVNULL)
        while not is_settled.wait(0.01) and self.process.poll() is None:
            pass
        proxy.fault = lambda request: None
        self.process.send_signal(signal_number)

    def release(self):
        self.is_released.set()
        self.process.send_signal(signal.SIGCONT)
        self.process.wait(120)


for _ in range(2):
    change()
    work(order("run", "far"))
for signal_number in signal.SIGKILL, signal.SIGSTOP:
    step(f"a worker gets {signal_number.name} at each request: all listed points restore, and so do later ones")
    for number in itertools.count():
        change()
        job = order("run", "far")
        worker = Worker(job, number, signal_number)
        if not worker.was_hit:
            break
        try:
            if signal_number == signal.SIGKILL:
                worker.release()
                check_points()
            change()
            assert work(job)["problem"] == 0
        finally:
            worker.release()
        assert signal_number == signal.SIGKILL or check_points() == versions[-1]
    assert number >= 10 and worker.process.returncode == 0 and check_points() == versions[-1], number
    step(f"a run has made {number} requests")
assert work(order("verify", "far", "--source"))["problem"] == 0

step("a restore that waits for a name installs nothing twice, although attempts are killed or fail")
site("jobs", "pause", "restore")
site.share("docs")
work(order("run", "far", "a", "volume:docs"))
site("image", "delete", "a", "--now", "--yes")
site("volume", "delete", "docs", "--yes")


def take_name(request):
    if "/packs/" in request.path:
        proxy.fault = lambda request: None
        site("image", "create", "a", "1M")


job = order("restore", "far", "a", "volume:docs")
proxy.fault = take_name
assert work(job)["code"] == "name_clash"
site("export", "remove", "docs", "127.0.0.1")
Worker(job, 0, signal.SIGKILL).release()
assert work(job)["code"] == "name_clash" and site("volume", "show", "docs")["exports"] == []
proxy.fault = lambda request: (403, "AccessDenied")
assert work(job)["code"] == "backup_refused"
proxy.fault = lambda request: None
site("image", "delete", "a", "--now", "--yes")
assert work(job)["problem"] == 0 and site.read("a") == versions[-1] and site("volume", "show", "docs")["exports"] == []
