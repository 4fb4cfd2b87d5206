"""Actions on disks and nodes."""

import shutil

from actions import cluster_action
from encryption import KEYS, REWRAP
from journal import Skip
from nodes import REPLACEABLE
from space import DISK_SIZE, MIB


def host_of(osd):
    return int(osd["node"][1:])


def disks(soak):
    soak.monitor.sleep(1)
    return soak.monitor.osds


def hosts_without_frail(soak, dice):
    return [node for node in dice.sample(range(1, 7), 6) if node != soak.nodes.frail]


def remove_when_empty(soak, names):
    soak.monitor.sleep(2)
    soak.advice.pursue(f"{names} are drained", lambda: not any(osd["pgs_needed"] for osd in soak.monitor.osds if osd["name"] in names))
    for name in names:
        soak.admin("DELETE", f"osds/{name}")


@cluster_action()
def replace_disk(soak, dice):
    osd = dice.choice([osd for osd in disks(soak) if host_of(osd) not in soak.nodes.down])
    with soak.ballast.steady():
        path = soak.admin.new_disk_path()
        soak.admin.cli(f"osd replace {osd['name']} {path} --size {DISK_SIZE}", host_of(osd), advised=True)


@cluster_action()
def replace_disk_in_outage(soak, dice):
    with soak.weather.outage(hosts_without_frail(soak, dice)):
        replace_disk(soak, dice)


@cluster_action("POST disks", "PATCH osds/{name}", "DELETE osds/{name}")
def drain_extra_disks(soak, dice):
    """Leaves each host with one disk, after adding one."""
    with soak.ballast.steady():
        soak.admin.add_disk(soak.nodes.pick(), DISK_SIZE)
        soak.monitor.sleep(dice.randint(3, 8))
        osds = sorted(disks(soak), key=lambda osd: "frail" in osd["tags"])
        kept = {osd["node"]: osd for osd in osds}
        extra = [osd["name"] for osd in osds if osd is not kept[osd["node"]]]
        for name in extra:
            soak.admin("PATCH", f"osds/{name}", {"share_percent": 0})
        remove_when_empty(soak, extra)


@cluster_action("POST osds/{name}/grow")
def grow_disk(soak, dice):
    """Only a little, so that the cluster stays nearly full."""
    osd = dice.choice([osd for osd in disks(soak) if osd["up"] and host_of(osd) not in soak.nodes.down])
    route, node = f"osds/{osd['name']}/grow", host_of(osd)
    with soak.ballast.steady(), soak.weather.lock, soak.nodes.spare(node):
        soak.monitor.until(lambda: any(o["up"] for o in disks(soak) if o["name"] == osd["name"]), f"{osd['name']} stays down")
        size = soak.admin("POST", route, {"sparse": True}, node)["size_bytes"] + dice.randint(1, 4) * MIB
        soak.admin("POST", route, {"size_bytes": size, "sparse": True}, node)
        assert soak.admin("GET", f"osds/{osd['name']}")["size_bytes"] > osd["size_bytes"], "the map keeps the old capacity"


@cluster_action(REWRAP)
def rewrap_disk(soak, dice):
    """Later faults show that the disk opens with its new key."""
    osd, key = dice.choice([osd for osd in disks(soak) if osd["up"] and host_of(osd) not in soak.nodes.down]), dice.choice(KEYS)
    route, node = f"osds/{osd['name']}", host_of(osd)
    with soak.weather.lock, soak.nodes.spare(node):
        soak.monitor.until(lambda: any(o["up"] for o in disks(soak) if o["name"] == osd["name"]), f"{osd['name']} stays down")
        if not soak.admin("GET", route, None, node)["key_name"]:
            raise Skip
        soak.admin("POST", f"{route}/rewrap", {"key_name": key}, node)
        assert soak.admin("GET", route, None, node)["key_name"] == key, "the disk keeps its old key"


@cluster_action()
def reweight_disk(soak, dice):
    """Without all of this disk the data may not fit, and health must show a way out."""
    name, share = dice.choice(disks(soak))["name"], dice.choice((0, 85))
    with soak.ballast.steady():
        soak.admin("PATCH", f"osds/{name}", {"share_percent": share})
        soak.advice.optional_drains = [name]
        try:
            soak.advice.settle()
        finally:
            soak.advice.optional_drains = []
            soak.admin("PATCH", f"osds/{name}", {"share_percent": 100})


@cluster_action("POST osds/{name}/lost")
def lose_disk(soak, dice, at_rebuild=lambda: None):
    with soak.ballast.steady(), soak.weather.lock:
        with soak.weather.outage(hosts_without_frail(soak, dice)) as node:
            name = dice.choice([osd["name"] for osd in disks(soak) if host_of(osd) == node])
            soak.monitor.until(lambda: not any(osd["up"] for osd in disks(soak) if osd["name"] == name), f"{name} stays up")
            assert not soak.admin("POST", f"osds/{name}/lost", {})["pgs_lost"], f"data is lost with {name} alone"
            at_rebuild()
        soak.admin.add_disk(node, DISK_SIZE)
        at_rebuild()


@cluster_action("PATCH nodes/{name}")
def cancel_node_drain(soak, dice):
    name = f"n{soak.nodes.pick()}"
    with soak.ballast.steady(), soak.nodes.handover():
        soak.admin("PATCH", f"nodes/{name}", {"leaving": True})
        soak.monitor.sleep(dice.randint(2, 6))
        soak.admin("PATCH", f"nodes/{name}", {"name": "renamed"})
        soak.admin("PATCH", "nodes/renamed", {"name": name})
        soak.admin("PATCH", f"nodes/{name}", {"leaving": False})


@cluster_action("DELETE nodes/{name}")
def replace_node(soak, dice):
    nodes = soak.nodes
    (old,), (new,) = REPLACEABLE & nodes.pids.keys(), REPLACEABLE - nodes.pids.keys()
    with soak.ballast.steady(), soak.nodes.handover():
        with soak.weather.lock:
            nodes.shell("join_node", new, soak.admin.cli("token create")["token"])
            nodes.bring_back(new)
            soak.admin.add_disk(new, DISK_SIZE)
        soak.admin("PATCH", f"nodes/n{old}", {"leaving": True})
        remove_when_empty(soak, [osd["name"] for osd in disks(soak) if host_of(osd) == old])
        with soak.weather.lock:
            soak.admin.cli(f"node drain n{old}", new, advised=True)
            soak.monitor.until(lambda: nodes.take_down("stop", [old]), "a command does not end", 180)
            nodes.forget(old)
            soak.admin("DELETE", f"nodes/n{old}?force=true")
    shutil.rmtree(soak.folder / f"n{old}")
