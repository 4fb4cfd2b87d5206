"""Deletes snapshots in random order while their image is written and zeroed, and compares all that is left with a model.

    merges.py SKERRY DEMO_JSON SEED

A third of the snapshots are empty. Changes are short and dense, so an object's layers have several runs of data and of zeros.
"""

import json
import random
import struct
import subprocess
import sys
import time

from group_cut import BLOCK, Disk

BLOCKS = 2048
SNAPSHOTS = 12
READ, WRITE, ZERO = 0, 1, 6
skerry, demo, seed = sys.argv[1:]
with open(demo, encoding="utf-8") as file:
    node = json.load(file)["nodes"][0]
dice = random.Random(seed)


def cli(*words):
    return json.loads(subprocess.check_output([skerry, "--admin", node["admin"], "-o", "json", *words]))


def request(disk, kind, block, count, data=b""):
    disk.line.sendall(struct.pack(">IHHQQI", 0x25609513, 0, kind, 0, block * BLOCK, count * BLOCK) + data)
    assert struct.unpack(">IIQ", disk.hear(16))[1] == 0
    return disk.hear(count * BLOCK) if kind == READ else b""


def change(disk, model, times):
    for _ in range(times):
        count = dice.choice((1, 1, 2, 5, 8, 40))
        block = dice.randrange(BLOCKS - count)
        is_zero = dice.random() < 0.4
        data = bytes(count * BLOCK) if is_zero else dice.randbytes(count * BLOCK)
        request(disk, ZERO if is_zero else WRITE, block, count, b"" if is_zero else data)
        model[block * BLOCK:(block + count) * BLOCK] = data


def expect(name, model):
    disk = Disk(node, name)
    data = request(disk, READ, 0, BLOCKS)
    disk.answers.close()
    disk.line.close()
    wrong = [block for block in range(BLOCKS) if data[block * BLOCK:(block + 1) * BLOCK] != model[block * BLOCK:(block + 1) * BLOCK]]
    assert not wrong, f"{name}: blocks {wrong[:20]} are wrong"


def run(pool, begins_empty):
    image = f"{pool}-{begins_empty}"
    cli("image", "create", image, str(BLOCKS * BLOCK), "--pool", pool)
    disk, model, kept = Disk(node, image), bytearray(BLOCKS * BLOCK), {}
    for i in range(SNAPSHOTS):
        change(disk, model, 0 if i % 3 == (0 if begins_empty else 1) else 120)
        cli("snapshot", "create", f"{image}@s{i}")
        kept[f"{image}@s{i}"] = bytes(model)
    while kept:
        for name in dice.sample(sorted(kept), 3):
            cli("snapshot", "delete", name)
            del kept[name]
        deadline = time.monotonic() + 60
        while any(job["kind"] == "merge" for job in cli("jobs")):
            assert time.monotonic() < deadline, f"{image}: the merges do not end"
            change(disk, model, 10)
        for name, then in (*kept.items(), (image, model)):
            expect(name, then)


cli("pool", "create", "coded", "--ec", "2+1", "--pgs", "8")
for each in ("default", "coded"):
    run(each, begins_empty=False)
    run(each, begins_empty=True)
