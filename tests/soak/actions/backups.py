"""Backups: an image is backed up beside all other work, restored, and compared with its model."""

import contextlib
import shutil

from actions import some, tenant_action
from actions.images import admit, offspring
from admin import Refused
from journal import Skip
from space import MAIN_POOLS
from workloads.images import Image


@contextlib.contextmanager
def target(soak, dice):
    name = soak.name("backups")
    body = {"name": name, "url": str(soak.folder / name), "key": dice.randbytes(32).hex(), "create": True}
    try:
        finish(soak, soak.admin("POST", "backup-targets", body))
        yield f"backup-targets/{name}"
    finally:
        with contextlib.suppress(Refused):
            soak.admin("DELETE", f"backup-targets/{name}")
        shutil.rmtree(soak.folder / name, ignore_errors=True)


def finish(soak, job):
    """A full pool or a fault may fail a job. Damage, in a repository that nobody touches, is a finding."""
    def is_over():
        job.update(soak.admin.get(f"backup-jobs/{job['name']}"))
        return job["state"] in ("done", "failed") or job["failures"] > 0

    soak.monitor.until(is_over, f"the backup job {job['name']} does not end", 300)
    if job["error"]:
        assert job["error"]["code"] not in ("backup_damaged", "backup_missing", "backup_wrong_key"), job
        raise Skip(f"the backup job has failed: {job['error']['message']}")
    return job


@tenant_action("POST backup-targets", "DELETE backup-targets/{name}", "POST backup-targets/{name}/run",
               "POST backup-targets/{name}/verify", "POST backup-targets/{name}/restore",
               "POST backup-targets/{name}/forget", "POST backup-targets/{name}/prune")
def back_up_and_restore(soak, dice):
    with target(soak, dice) as path:
        image = some(soak, dice, Image)
        points = []
        for _ in range(2):  # the second is a diff, of what its workload has written meanwhile
            with image.use():
                name, data = image.name, bytes(image.data)
                soak.space.allocate(image.layer.size)
                points.append(finish(soak, soak.admin("POST", f"{path}/run", {"names": [name]}))["point"])
            soak.monitor.sleep(2)
        finish(soak, soak.admin("POST", f"{path}/forget", {"point": points[0]}))
        finish(soak, soak.admin("POST", f"{path}/prune"))
        finish(soak, soak.admin("POST", f"{path}/verify", {"source": True}))
        copy = offspring(image, data, dice.choice(MAIN_POOLS))
        finish(soak, soak.admin("POST", f"{path}/restore", {"names": [name], "as": copy.name, "pools": copy.pool}))
    admit(soak, dice, copy)


@tenant_action("POST backup-targets/{name}/run")
def browse_a_backup(soak, dice):
    with target(soak, dice) as path:
        image = some(soak, dice, Image)
        with image.use():
            name = image.name
            soak.space.allocate(image.layer.size)
            point = finish(soak, soak.admin("POST", f"{path}/run", {"names": [name]}))["point"]
        assert [entry["name"] for entry in soak.admin.get(f"{path}/contents")["entries"]] == [name]
        assert [row["point"] for row in soak.admin.get(f"{path}/matches?object={name}")["points"]] == [point]


@tenant_action("PATCH backup-targets/{name}", "POST backup-targets/{name}/schedule", "DELETE backup-targets/{name}/schedule",
               "DELETE backup-targets/{name}/verify", "POST backup-targets/{name}/refresh", "DELETE backup-jobs/{name}")
def schedule_backups(soak, dice):
    with target(soak, dice) as path:
        soak.admin("PATCH", path, {"bytes_per_second": 1 << 20})
        soak.admin("POST", f"{path}/schedule?yes=true", {"label": "backed=up", "every_seconds": 2, "keep": "last=2"})
        soak.admin("POST", f"{path}/verify", {"every_seconds": 3})
        finish(soak, soak.admin("POST", f"{path}/refresh"))
        for _ in range(3):
            job = soak.admin("POST", f"{path}/run")
            try:
                soak.admin("DELETE", f"backup-jobs/{job['name']}")
            except Refused as refusal:
                assert refusal.status == 404, refusal  # it has ended already
        soak.admin("DELETE", f"{path}/verify")
        soak.admin("DELETE", f"{path}/schedule")
