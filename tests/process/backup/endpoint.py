"""Backups of images to S3: what they cost, and damage."""

import random
import re
import threading
from pathlib import Path

from sites import CHUNK, DIR, KIB, MIB, Site, Store, noise, step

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
