"""The calls of Kubernetes' sidecars to a release's CSI controller, which in_use.sh has started: csi_load.py BUILD_DIR"""

import itertools
import json
import urllib.request
from ssl import create_default_context
from urllib.parse import quote

from volumes import DIR, Disk, run_rounds
from world import ControllerClient, until

WORKER, HOST = "a@127.0.0.1", "nqn.2026-01.io.skerry:csi:a"
ENDPOINTS = itertools.cycle((DIR / "api/endpoints").read_text().strip().split(","))


def get(path):
    request = urllib.request.Request(f"{next(ENDPOINTS)}/api/v1/{path}",
                                     headers={"Authorization": "Bearer " + (DIR / "api/token").read_text().strip()})
    with urllib.request.urlopen(request, context=create_default_context(cafile=DIR / "api/ca.crt")) as reply:
        return json.load(reply)


class Driver:
    def __init__(self):
        self.csi, self.names = ControllerClient(f"unix:{DIR}/csi.sock"), map(str, itertools.count())

    def create(self):
        return self.csi.create(next(self.names), "raw")

    def attach(self, volume):
        self.csi.attach(volume, WORKER, "raw")
        (row,) = until(lambda: get(f"images/{quote(volume, safe='')}/attachments")["attachments"])  # as its node plugin does
        return Disk([(portal["address"], portal["port"]) for portal in row["nvme"]["portals"]], row["nvme"]["nqn"], HOST)

    def snapshot(self, volume):
        return self.csi.snapshot(volume, next(self.names))

    def restore(self, snapshot):
        return self.csi.create(next(self.names), "raw", source=snapshot)

    def grow(self, volume):
        assert self.csi.expand(volume, 64).capacity_bytes == 64 << 20

    def remove(self, volume, snapshot):
        self.csi.detach(volume, WORKER)
        self.csi("DeleteVolume", volume_id=volume)
        self.csi("DeleteSnapshot", snapshot_id=snapshot)


run_rounds(Driver())
