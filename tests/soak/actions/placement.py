"""Actions on where pools put their data: teams, several members in a rack, and lead nodes. run.sh assigns the racks."""

import collections
import contextlib

from actions import cluster_action
from admin import Refused
from journal import Skip
from space import MAIN_POOLS, MIB
from workloads.images import Image


def settled_pgs(soak, name):
    """Returns the pool's PGs once they are where they should be, after checking them against the pool's rule."""
    pgs = []

    def are_settled():
        pgs[:] = soak.admin.cli(f"pg list --pool {name}")
        return all(pg["state"] == "whole" and pg["on_target"] for pg in pgs)

    soak.monitor.sleep(2)
    soak.advice.pursue(f"pool {name} is placed", are_settled)
    pool, nodes = soak.admin.get(f"pools/{name}"), nodes_by_osd(soak)
    assert len(pgs) >= 1 and len({pg["id"] for pg in pgs}) == len(pgs), f"pool {name} has the PGs {pgs}"
    for pg in pgs:
        locations = {nodes[osd]["location"] for osd in pg["in_sync"]}
        assert len(locations) == pool["replicas"] and pg["primary"] in pg["in_sync"], f"{pg} is not whole"
        racks = collections.Counter(location.split("/")[0] for location in locations)
        assert pool["domain"] != "1" or max(racks.values()) <= pool["per_domain"], f"{pg} is in the racks {racks}"
    return pgs


def nodes_by_osd(soak):
    nodes = {node["name"]: node for node in soak.admin.get("nodes")}
    return {osd["id"]: nodes[osd["node"]] for osd in soak.admin.get("osds")}


@contextlib.contextmanager
def scratch_pool(soak, settings):
    """Yields the name of a new pool, and an image in it."""
    name = soak.name("pool")
    try:
        soak.admin("POST", "pools", {"name": name, "pg_count": 8, **settings})
    except Refused as refusal:
        if refusal.error.get("reason") == "too_few_disks" and soak.nodes.disturbed():
            raise Skip("too few nodes are up for the pool") from refusal
        raise
    with Image(soak, name, "scratch").create().use() as image:
        image.change("write", 0, image.payload(MIB))
        yield name, image
        image.verify()
        image.delete()
    soak.admin("DELETE", f"pools/{name}")


@cluster_action()
def share_racks(soak, dice):
    scheme = dice.choice(({"replicas": 3}, {"replicas": 4}, {"ec": "2+2"}, {"ec": "3+2"}))
    with scratch_pool(soak, {"domain": "1", "per_domain": 2, **scheme}) as (name, image):
        settled_pgs(soak, name)
        image.change("write", 0, image.payload(MIB))
        if scheme == {"replicas": 3}:
            with soak.weather.lock:
                soak.monitor.until(lambda: not soak.nodes.disturbed(), "a node does not return", 100)
                soak.admin("PATCH", f"pools/{name}", {"per_domain": 1})
            settled_pgs(soak, name)


@cluster_action()
def regroup_pool(soak, dice):
    """Naming the teams that a pool has already regroups it too."""
    name = dice.choice(MAIN_POOLS)
    teams = dice.choice((soak.monitor.pools[name]["teams"], "auto", "off", "1", "2"))
    with soak.ballast.steady():
        soak.admin.cli(f"pool set {name} --teams {teams}")
        settled_pgs(soak, name)
    assert soak.admin.get(f"pools/{name}")["teams"] == teams


@cluster_action()
def lead_pool(soak, dice):
    """A lead that is nearly full attracts no data, but it still leads the PGs that it has."""
    name, location = dice.choice(MAIN_POOLS), dice.choice([node["location"] for node in nodes_by_osd(soak).values()])
    lead = dice.choice(location.split("/"))  # a rack, or a node's name

    def lead_has_primaries():
        leads = {osd for osd, node in nodes_by_osd(soak).items() if lead in node["location"].split("/")}
        return all(pg["primary"] in leads for pg in soak.admin.get(f"pgs?pool={name}") if leads.intersection(pg["in_sync"]))

    with soak.ballast.steady():
        soak.admin.cli(f"pool set {name} --lead {lead}")
        try:
            settled_pgs(soak, name)
            soak.advice.pursue(f"the primaries of pool {name} are on {lead}", lead_has_primaries)
        finally:
            soak.admin.cli(f"pool set {name} --lead none")
        settled_pgs(soak, name)
