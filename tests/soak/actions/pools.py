"""Actions on pools: filling, quotas, replicas, splitting and conversion."""

import contextlib

from actions import cluster_action, some
from admin import PARTIAL, Refused
from advice import add_disk
from journal import Skip
from space import KIB, MAIN_POOLS, MIB
from workloads.images import Image, purge_trash


def accepts_data(soak, pool):
    with Image(soak, pool, "scratch").create().use() as image:
        is_accepted = image.change("write", 0, image.payload(MIB))
        image.verify()
        image.delete()
    return is_accepted


@cluster_action()
def fill_up(soak, dice):
    """Deletions alone must get the cluster going again."""
    soak.ballast.target = 2
    soak.monitor.until(lambda: "FULL" in soak.monitor.checks, "health does not report full disks", 180)
    soak.monitor.sleep(dice.randint(10, 25))
    soak.ballast.target = 0.95
    with soak.ballast.steady():
        with soak.advice.heeding("NEARFULL"):
            soak.advice.pursue("there is space again", lambda: "FULL" not in soak.monitor.checks and soak.space.fill < 0.94,
                               without=add_disk)
        for pool in MAIN_POOLS:
            soak.advice.pursue(f"pool {pool} accepts data again", lambda: accepts_data(soak, pool), without=add_disk)


def is_at_quota(soak, name):
    pool = soak.monitor.pools[name]
    return pool["quota_bytes"] and (pool["stored_bytes"] or 0) >= pool["quota_bytes"]


def exceed_quota(soak, pool):
    """A guest zeroes its disk, and then fills it slowly enough for the quota to act."""
    step, overshoot = 768 * KIB, 8 * MIB
    soak.ballast.make_room()
    with soak.ballast.steady(), Image(soak, pool, "scratch", size=32 * step).create().use() as image:
        offsets, quota = range(0, len(image.data), step), soak.monitor.pools[pool]["stored_bytes"] + MIB
        try:
            soak.admin("PATCH", f"pools/{pool}", {"quota_bytes": quota})
            for offset in offsets if pool == "ec" else ():  # replicas would store the zeros
                image.change("write", offset, bytes(step))
            beyond = 0
            for offset in offsets:
                if not image.change("write", offset, image.payload(step)):
                    break
                beyond = beyond + step if is_at_quota(soak, pool) else 0
                if beyond > overshoot:
                    break
                soak.monitor.sleep(1)
            if soak.space.fill > 0.97 and beyond <= overshoot:
                raise Skip("the disks were full first")
            soak.monitor.sleep(2)
            assert "POOL_QUOTA" in soak.monitor.checks or not is_at_quota(soak, pool), f"health misses the quota of {pool}"
            soak.advice.pursue("the quota has room", lambda: "POOL_QUOTA" not in soak.monitor.checks)
        finally:
            soak.admin("PATCH", f"pools/{pool}", {"quota_bytes": 0})
            image.delete()
    assert beyond <= overshoot, f"pool {pool} has accepted {beyond // MIB} MiB since it reached its quota"


@cluster_action("PATCH pools/{name}")
def exceed_replicated_quota(soak, dice):
    exceed_quota(soak, "default")


@cluster_action()
def exceed_ec_quota(soak, dice):
    exceed_quota(soak, "ec")


@cluster_action("POST pools", "DELETE pools/{name}")
def use_new_pool(soak, dice):
    name = soak.name("pool")
    soak.admin("POST", "pools", {"name": name, "pg_count": 4, "domain": "osd", **dice.choice(({"replicas": 3}, {"ec": "2+1"}))})
    with Image(soak, name, "scratch").create().use() as image:
        for change in {"domain": "host"}, {"min_size": 3}:
            image.change("write", 0, image.payload(MIB))
            soak.admin("PATCH", f"pools/{name}", change)
            soak.monitor.sleep(2)
            image.verify()
        image.delete()
    soak.admin("DELETE", f"pools/{name}")


@cluster_action()
def split_pool(soak, dice):
    pool = min((soak.monitor.pools[name] for name in dice.sample(MAIN_POOLS, 2)), key=lambda pool: pool["pg_count"])
    if (count := 2 * pool["pg_count"]) > 128:
        raise Skip("the pools have enough PGs")
    soak.admin("PATCH", f"pools/{pool['name']}", {"pg_count": count})
    soak.advice.pursue("the PGs have split", lambda: soak.monitor.pools[pool["name"]]["pg_count"] == count)


@cluster_action()
def add_and_remove_replica(soak, dice):
    with soak.ballast.steady():
        soak.admin("PATCH", "pools/default", {"replicas": 4})
        try:
            soak.advice.settle()
        finally:
            soak.admin("PATCH", "pools/default?yes=true", {"replicas": 3})


@contextlib.contextmanager
def converting(soak, pool):
    """Clients go on, but nobody adds images to the pool or to its trash."""
    with soak.tenants, soak.ballast.lock, soak.nodes.handover(), soak.space.held(soak.monitor.pools[pool]["stored_bytes"] or 0):
        purge_trash(soak)
        yield


@contextlib.contextmanager
def images_closed(soak, pool):
    with contextlib.ExitStack() as stack:
        for image in [subject for subject in soak.subjects if isinstance(subject, Image) and subject.pool == pool]:
            stack.enter_context(image.lock)
            image.release()
        yield


def convert(soak, pool, options):
    """Returns whether all of it is done. As the command advises, it is repeated after making space or starting a node."""
    try:
        soak.admin.cli(f"pool convert {pool} {options}", size=soak.monitor.pools[pool]["stored_bytes"] or 0, advised=True)
        return True
    except Skip:
        soak.ballast.shed(8 * MIB)
    except Refused as refusal:
        lacks_hosts = refusal.code == "too_few_hosts" or refusal.error.get("reason") == "too_few_disks"
        if refusal.status != PARTIAL and not (lacks_hosts and soak.nodes.disturbed()):
            raise
    soak.monitor.sleep(2)
    return False


def insist(soak, pool, options):
    for attempt in range(8):
        with soak.weather.lock if attempt > 1 else contextlib.nullcontext():
            if convert(soak, pool, options):
                return
    raise AssertionError(f"pool convert {pool} {options} does not finish, with all images closed and all nodes up")


def other_scheme(soak, pool):
    """`ec` stays an EC pool, and `wide` keeps needing every host."""
    is_3_2 = soak.monitor.pools[pool]["ec"] == "3+2"
    return "--flatten " + ({"ec": "--ec 2+2", "wide": "--replicas 5"}[pool] if is_3_2 else "--ec 3+2")


@cluster_action()
def convert_pool(soak, dice):
    old = soak.monitor.pools["ec"]["id"]
    with converting(soak, "ec"):
        if not convert(soak, "ec", scheme := other_scheme(soak, "ec")):
            with images_closed(soak, "ec"):
                soak.admin.interrupt(f"pool convert ec {scheme}", dice.uniform(0.2, 1))
                soak.await_propagation()
                if soak.admin.get("pools/ec")["id"] == old:
                    insist(soak, "ec", scheme)


@cluster_action()
def convert_in_background(soak, dice):
    old = soak.monitor.pools["wide"]["id"]
    with converting(soak, "wide"), images_closed(soak, "wide"):
        insist(soak, "wide", f"{other_scheme(soak, 'wide')} --background")
        soak.advice.pursue("the conversion ends", lambda: all(pool["id"] != old for pool in soak.monitor.pools.values()))


@cluster_action()
def cancel_conversion(soak, dice):
    soak.ballast.make_room()
    with converting(soak, "wide"):
        with soak.weather.lock, some(soak, dice, Image, lambda image: image.pool == "wide").use() as image:
            soak.monitor.until(lambda: not soak.nodes.absent(), "a node does not return", 100)
            image.verify()  # which opens it, so that it cannot move
            if convert(soak, "wide", other_scheme(soak, "wide")) or not soak.monitor.pools["wide"]["conversion"]:
                raise Skip("there is no conversion to cancel")
        with images_closed(soak, "wide"):
            insist(soak, "wide", "--cancel")
