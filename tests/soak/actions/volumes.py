"""Actions on file systems and their exports."""

import time

from actions import some, tenant_action
from admin import Refused
from journal import Skip
from space import KIB, MAIN_POOLS
from workloads.locks import LockedVolume
from workloads.volumes import Volume


def take_snapshot(soak, volume):
    for old in list(volume.snapshots)[:-1]:
        soak.admin("DELETE", f"snapshots/volume:{volume.name}@{old}")
        del volume.snapshots[old], volume.shared[old]
    soak.admin("POST", "snapshots", {"name": (name := soak.name("s")), "images": [f"volume:{volume.name}"], "exist_ok": True})
    volume.snapshots[name], volume.shared[name] = dict(volume.files), soak.space.allocate(volume.used_at_most())
    soak.await_propagation()
    return name


@tenant_action("POST volumes", "DELETE volumes/{name}")
def use_new_volume(soak, dice):
    with Volume(soak, dice.choice(MAIN_POOLS), "scratch").create().use() as volume:
        for _ in range(12):
            volume.step()
        soak.admin("DELETE", volume.path)
        volume.retire()


@tenant_action()
def snapshot_volume(soak, dice):
    with some(soak, dice, Volume).use() as volume:
        take_snapshot(soak, volume)
        volume.verify()


@tenant_action("POST volumes/{name}/delete")
def replace_volume_by_clone(soak, dice):
    with some(soak, dice, Volume).use() as old:
        clone = Volume(soak, old.pool, old.role, old.size_limit, old.file_limit)
        name = take_snapshot(soak, old)
        soak.admin("POST", f"snapshots/volume:{old.name}@{name}/clone", {"name": clone.name})
        clone.files, clone.shared = dict(old.files), {"origin": old.shared[name]}
        soak.admin("POST", f"images/volume:{clone.name}/flatten")
        clone.export()
        old.delete()


@tenant_action("PATCH volumes/{name}", "PATCH volumes/{name}/root")
def configure_volume(soak, dice):
    with some(soak, dice, Volume).use() as volume:
        volume.size_limit, volume.file_limit = dice.choice((1024, 1280, 2048)) * KIB, dice.randint(6, 10)
        soak.admin("PATCH", volume.path, volume.limits())
        soak.admin("PATCH", volume.path, {"name": (name := soak.name("volume"))})
        volume.name = name
        soak.await_propagation()
        soak.admin("PATCH", f"{volume.path}/root", {"mode": dice.choice(("755", "777"))})


@tenant_action("POST volumes/{name}/check")
def check_volume(soak, dice):
    result = soak.admin("POST", f"{dice.choice((some(soak, dice, Volume).path, 'volumes/s3'))}/check")
    assert result["sound"], f"a volume is damaged: {result}"


@tenant_action("POST volumes/{name}/move")
def move_volume(soak, dice):
    """Its clients go on. The other operator may drain or rename the node, and faults may take it down."""
    path = dice.choice((some(soak, dice, Volume).path, some(soak, dice, LockedVolume).path, "volumes/s3"))
    node, begin = f"n{soak.nodes.pick_current()}", time.monotonic()
    try:
        assert soak.admin("POST", f"{path}/move", {"node": node})["owner"] == node, f"{path} is not on {node}"
    except Refused as refusal:
        is_explained = soak.nodes.disturbed(begin) or soak.nodes.handover_end > begin
        if refusal.code in ("node_not_ready", "node_not_found", "move_undone") and is_explained or refusal.code == "volume_not_ready":
            raise Skip(str(refusal)) from None
        raise


@tenant_action("POST volumes/{name}/break-locks")
def break_locks(soak, dice):
    with some(soak, dice, LockedVolume, lambda volume: volume.gateway not in soak.nodes.down).use() as volume:
        volume.break_locks()


@tenant_action("POST exports", "PATCH exports/{name}", "DELETE exports/{name}")
def change_exports(soak, dice):
    name = some(soak, dice, Volume).name
    soak.admin("POST", "exports", {"volume": name, "network": "10.77.0.99", "read_only": True})
    soak.admin("PATCH", f"exports/{name}:10.77.0.99", {"holders": "a,b"})
    soak.admin("DELETE", f"exports/{name}:10.77.0.99")
