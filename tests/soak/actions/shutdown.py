"""Planned power cuts: the whole cluster stops under load, and sometimes one disk is dead when it starts again."""

import json
import subprocess
import time

from actions import cluster_action
from actions.hardware import disks, host_of
from space import DISK_SIZE, MIB
from workloads.images import Image

STOP = "POST shutdown"


def stop_by_command(soak, dice):
    nodes = soak.nodes
    order = dice.sample(nodes.running(), len(nodes.running()))
    with nodes.lock:
        nodes.down.update(dict.fromkeys(order, "stop"))
    try:
        result = subprocess.run(soak.admin.argv("cluster stop --yes", order[0]), capture_output=True, text=True, timeout=120)
        soak.journal.note(f"n{order[0]}: skerry cluster stop: exit {result.returncode} {' '.join(result.stdout.split())}", show=True)
        assert result.returncode == 0, f"skerry cluster stop fails: {result.stdout} {result.stderr}"
        states = {row["name"]: row["state"] for row in json.loads(result.stdout)["nodes"]}
        assert states == {f"n{node}": "stopped" for node in order}, f"not all nodes have stopped in order: {states}"
        assert not (left := [node for node in order if not nodes.exits_within(node, 15)]), f"nodes {left} still run"
        soak.admin.routes_used().add(STOP)
    finally:
        for node in order:
            nodes.stop(node)


def stop_node_by_node(soak, dice):
    for node in dice.sample(soak.nodes.running(), len(soak.nodes.running())):
        soak.nodes.stop(node)
        time.sleep(dice.uniform(0, 3))


def replace_dead_disk(soak, osd):
    """All pools must serve again before the operator does anything."""
    def serves():
        others_up = all(other["up"] == (other["name"] != osd["name"]) for other in soak.monitor.osds)
        return others_up and not any(pool["pgs_blocked"] for pool in soak.monitor.pools.values())

    soak.monitor.sleep(2)
    soak.monitor.until(serves, f"pools stay blocked without {osd['name']}")
    assert not soak.admin("POST", f"osds/{osd['name']}/lost", {})["pgs_lost"], f"data is lost with {osd['name']} alone"
    soak.admin.add_disk(host_of(osd), DISK_SIZE)


def cut_power(soak, dice, stop, loses_disk):
    """An idle image in a 2+1 pool has no shard to spare: it is lost if the stop costs one, and the dead disk another."""
    pool = soak.name("pool")
    with soak.tenants, soak.weather.lock, soak.ballast.steady():
        soak.admin("POST", "pools", {"name": pool, "pg_count": 8, "ec": "2+1"})
        with Image(soak, pool, "scratch").create().use() as image:
            image.change("write", 0, image.payload(MIB))
            image.disconnect()
            soak.advice.settle()
            dead = dice.choice([osd for osd in disks(soak) if "frail" not in osd["tags"]]) if loses_disk else None
            try:
                stop(soak, dice)
                if dead:
                    soak.journal.note(f"{dead['name']} of {dead['node']} dies", show=True)
                    (soak.folder / dead["node"] / "osd" / str(dead["id"])).resolve().unlink()
            finally:
                soak.nodes.power_on(dice)
            if dead:
                replace_dead_disk(soak, dead)
                soak.journal.count("faults", "dead disk at power-on")
            image.move()
            image.verify()
            image.delete()
        soak.admin("DELETE", f"pools/{pool}")


@cluster_action(STOP, is_early=True)
def shut_down_by_command(soak, dice):
    cut_power(soak, dice, stop_by_command, loses_disk=soak.options.seed % 2 == 0 or dice.random() < 0.5)


@cluster_action(is_early=True)
def shut_down_node_by_node(soak, dice):
    cut_power(soak, dice, stop_node_by_node, loses_disk=soak.options.seed % 2 == 1 or dice.random() < 0.5)
