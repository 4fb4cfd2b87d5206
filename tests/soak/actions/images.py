"""Actions on images, their snapshots and clones, and the trash."""

import contextlib

from actions import active, some, tenant_action
from admin import Refused
from journal import Skip
from space import KIB, MAIN_POOLS
from workloads import agree
from workloads.images import CLIENT, Image, Snapshot

IMAGES_MAX, SNAPSHOTS_MAX = 6, 2


def drop_snapshots(image, keep):
    while len(image.snapshots) > keep:
        name = image.dice.choice(list(image.snapshots))
        image.read_snapshot(name, image.snapshots[name].data)
        image.admin("DELETE", f"snapshots/{image.name}@{name}")
        del image.snapshots[name]


def snapshot_of(image):
    if not image.snapshots:
        image.admin("POST", "snapshots", {"name": (name := image.soak.name("s")), "images": [image.name], "exist_ok": True})
        image.snapshots[name] = Snapshot(bytes(image.data), image.soak.space.allocate(image.layer.size))
    return image.dice.choice(list(image.snapshots))


def offspring(source, data, pool=None):
    """The model of a clone or copy that is about to be made."""
    image = Image(source.soak, pool or source.pool, source.protocol if pool else source.role, source.protocol, len(data))
    image.data[:] = data
    image.inherited = [] if pool else [*source.extents(), source.soak.space.allocate(source.layer.size)]
    return image


def admit(soak, dice, image):
    with image.enlist().use():
        image.verify()
    while len(images := active(soak, Image)) > IMAGES_MAX:
        roles = [other.role for other in images]
        with dice.choice([other for other in images if roles.count(other.role) > 1]).use() as surplus:
            surplus.verify()
            surplus.delete()


@tenant_action("POST images", "POST images/{name}/delete")
def replace_image(soak, dice):
    with some(soak, dice, Image).use() as old:
        Image(soak, old.pool, old.role, old.protocol).create()
        old.verify()
        old.delete()


@tenant_action("POST snapshots")
def snapshot_images_under_load(soak, dice):
    images, name = dice.sample(active(soak, Image), 2), soak.name("s")
    try:
        for image in images:
            with image.use():
                drop_snapshots(image, SNAPSHOTS_MAX - 1)
                image.history = [bytes(image.data)]
        soak.admin("POST", "snapshots", {"name": name, "images": [image.name for image in images], "exist_ok": True})
        for image in images:
            with image.use():
                image.snapshots[name] = Snapshot(image.read_snapshot(name, *image.history), soak.space.allocate(image.layer.size))
    finally:
        for image in images:
            image.history = None


@tenant_action("DELETE snapshots/{name}")
def delete_image_snapshots(soak, dice):
    with some(soak, dice, Image, lambda image: image.snapshots).use() as image:
        if not image.snapshots:
            raise Skip("the other operator has just deleted them")
        drop_snapshots(image, 0)


@tenant_action("POST snapshots/{name}/rollback")
def roll_back_image(soak, dice):
    with some(soak, dice, Image).use() as image:
        name = snapshot_of(image)
        image.step()
        image.release()
        soak.admin("POST", f"snapshots/{image.name}@{name}/rollback")
        soak.admin("POST", f"{image.path}/admit", {"all": True})  # its connection was dropped, not closed in order
        image.data[:] = image.snapshots[name].data
        image.verify()


@tenant_action("POST snapshots/{name}/clone")
def clone_snapshot(soak, dice):
    with some(soak, dice, Image).use() as image:
        name = snapshot_of(image)
        clone = offspring(image, image.snapshots[name].data)
        soak.admin("POST", f"snapshots/{image.name}@{name}/clone", {"name": clone.name})
    admit(soak, dice, clone)


def live_clone(soak, dice):
    with some(soak, dice, Image).use() as image:
        clone = offspring(image, image.data)
        soak.admin("POST", f"{image.path}/clone", {"name": clone.name})
    return clone


@tenant_action("POST images/{name}/clone", "POST images/{name}/flatten")
def clone_and_flatten(soak, dice):
    clone = live_clone(soak, dice)
    soak.admin("POST", f"{clone.path}/flatten")
    admit(soak, dice, clone)


@tenant_action("DELETE images/{name}/flatten", "POST jobs/{name}/pause", "POST jobs/{name}/resume")
def cancel_flatten(soak, dice):
    clone = live_clone(soak, dice)
    with soak.advice.intending("PAUSED"):
        soak.admin("POST", "jobs/flatten/pause")
        soak.admin("POST", f"{clone.path}/flatten")
        soak.admin("DELETE", f"{clone.path}/flatten")
        soak.admin("POST", "jobs/flatten/resume")
    admit(soak, dice, clone)


@tenant_action()
def copy_in_background(soak, dice):
    def is_done():
        return any(row["name"] == copy.name for row in soak.admin.get("images?usage=false"))

    with some(soak, dice, Image).use() as image:
        name = snapshot_of(image)
    copy = offspring(image, image.snapshots[name].data, dice.choice(MAIN_POOLS))
    with leftovers_removed(soak, copy):
        soak.admin.cli(f"image copy {image.name}@{name} {copy.name} --pool {copy.pool} --background", repeatable=False)
        soak.monitor.until(lambda: is_done() or "COPY_HELD_UP" in soak.monitor.checks, "a background copy does not end", 150)
        if not is_done():
            with contextlib.suppress(Refused):  # it may have finished just now
                soak.admin.cli(f"jobs cancel {copy.name}")
            soak.monitor.until(lambda: all(job["name"] != copy.name for job in soak.monitor.jobs), "a copy cannot be cancelled")
            raise Skip("the copy was held up, and cancelled")
    admit(soak, dice, copy)


@tenant_action("POST images/{name}/move", "DELETE images/{name}/move")
def move_image(soak, dice):
    def state():
        return (soak.admin.get(f"{image.path}?usage=false")["move"] or {}).get("state")

    with some(soak, dice, Image, lambda image: image.pool in MAIN_POOLS).use() as image:
        (pool,) = set(MAIN_POOLS) - {image.pool}
        with soak.space.held(sum(extent.size for extent in image.extents())):
            image.verify()  # which opens it, so that it cannot switch yet
            try:
                soak.admin("POST", f"{image.path}/move", {"pool": pool, "flatten": True})
            except Refused as refusal:
                if refusal.error.get("reason") not in ("has_clones", "conversion_in_progress"):
                    raise
                raise Skip(f"{image.name} cannot move now") from refusal
            try:
                soak.monitor.until(lambda: state() != "running", "a move does not copy", 150)
                image.step()
                if dice.random() < 0.75:
                    image.release()
                    soak.monitor.until(lambda: state() in (None, "held_up"), "a closed image does not switch", 150)
            finally:
                image.pool = soak.admin("DELETE", f"{image.path}/move")["pool"]
        if image.pool == pool:
            soak.journal.count("images", "moved")
        image.verify()


@contextlib.contextmanager
def leftovers_removed(soak, image):
    try:
        yield
    except Skip:
        soak.await_propagation()
        for row in soak.admin.get(f"images?prefix={image.name}&usage=false"):
            if row["name"].split(".")[0] == image.name:
                soak.admin("DELETE", f"images/{row['name']}/now")
        raise


@tenant_action()
def export_and_import(soak, dice):
    file = soak.folder / soak.name("export")
    with some(soak, dice, Image).use() as image:
        name = snapshot_of(image)
    copy = offspring(image, image.snapshots[name].data, dice.choice(MAIN_POOLS))
    soak.admin.cli(f"image export {image.name}@{name} {file}", repeatable=False)
    agree(f"the export of {image.name}@{name}", file.read_bytes(), copy.data)
    with leftovers_removed(soak, copy):
        soak.admin.cli(f"image import {file} {copy.name} --raw --pool {copy.pool}", size=len(copy.data), repeatable=False)
    admit(soak, dice, copy)


@tenant_action("PATCH images/{name}")
def resize_image(soak, dice):
    size = dice.randrange(512 * KIB, 1536 * KIB, 4 * KIB)
    with some(soak, dice, Image).use() as image:
        image.release()
        soak.admin("PATCH", image.path, {"size_bytes": size, "shrink": True})
        image.data, image.layer.size = image.data[:size].ljust(size, b"\0"), max(image.layer.size, size)
        image.verify()


@tenant_action()
def rename_and_configure_image(soak, dice):
    with some(soak, dice, Image).use() as image:
        soak.admin("PATCH", image.path, {"name": (name := soak.name("image")), "force": True})  # its client is told the new name
        image.name = name
        soak.admin("PATCH", image.path, {"protected": True, "labels": f"was={name}", "iops": dice.choice((0, 200))})
        soak.admin.must_refuse(428, "DELETE", image.path)
        soak.admin("PATCH", image.path, {"protected": False})


@tenant_action()
def schedule_snapshots(soak, dice):
    with some(soak, dice, Image).use() as image:
        image.inherited.append(soak.space.allocate(image.layer.size))
        soak.admin("PATCH", image.path, {"snapshot_every_seconds": 60, "snapshots_kept": 1})


@tenant_action("POST images/{name}/fence", "POST images/{name}/admit")
def fence_image(soak, dice):
    with some(soak, dice, Image).use() as image:
        image.change("write", 0, image.payload(4 * KIB))
        soak.admin("POST", f"{image.path}/fence")
        with contextlib.suppress(OSError, AssertionError):  # verify() notices if it lands
            image.disk.write(0, image.payload(4 * KIB))
        image.release()
        soak.admin("POST", f"{image.path}/admit", {"all": True})
        image.verify()


@tenant_action("POST images/{name}/attach", "POST images/{name}/detach", "POST images/{name}/close", "DELETE images/{name}/close",
               "POST snapshots/{name}/attach", "POST snapshots/{name}/detach")
def use_other_protocol(soak, dice):
    with some(soak, dice, Image).use() as image:
        snapshot_of(image)
        for _ in range(2):
            image.release()
            image.protocol = "nbd" if image.protocol == "nvme" else "nvme"
            if image.protocol == "nvme":
                soak.admin("POST", f"{image.path}/close")
            image.step()
            image.verify()


@tenant_action("POST images/{name}/lock", "DELETE images/{name}/lock", "POST images/{name}/allow")
def restrict_image(soak, dice):
    with some(soak, dice, Image, lambda image: image.protocol == "nbd").use() as image:
        image.release()
        soak.admin("POST", f"{image.path}/allow", {"who": CLIENT, "access": "write"})  # it stays: nbd.allow no longer applies
        soak.admin("POST", f"{image.path}/allow", {"who": "192.0.2.0/24", "access": "read"})
        soak.admin("POST", f"{image.path}/lock", {"host": CLIENT})
        image.step()
        image.release()
        soak.admin("DELETE", f"{image.path}/lock")
        soak.admin("POST", f"{image.path}/allow", {"who": "192.0.2.0/24", "access": "default"})


@tenant_action("DELETE images/{name}/allow")
def unrestrict_image(soak, dice):
    with some(soak, dice, Image, lambda image: image.protocol == "nbd").use() as image:
        soak.admin("DELETE", f"{image.path}/allow")
        image.step()


@tenant_action("DELETE images/{name}/now")
def delete_clone_at_once(soak, dice):
    soak.admin("DELETE", f"{live_clone(soak, dice).path}/now")


def trash_a_clone(soak, dice):
    image = live_clone(soak, dice)
    image.role = "scratch"
    with image.enlist().use():
        snapshot_of(image)
        image.change("write", 0, image.payload(256 * KIB))
        image.release()
        image.trashed_at = soak.monitor.ticks
        assert soak.admin("DELETE", image.path)["trash"], f"{image.name} has bypassed the trash"
        image.role = "trash"
    return image


def oldest_in_trash(soak, dice):
    return next((image for image in soak.subjects if image.role == "trash"), None) or trash_a_clone(soak, dice)


@tenant_action("DELETE images/{name}")
def trash_image(soak, dice):
    trash_a_clone(soak, dice)


@tenant_action("POST trash/{name}/restore")
def restore_image(soak, dice):
    with oldest_in_trash(soak, dice).use() as image:
        image.leave_trash("POST", "/restore", {})
        image.role = image.protocol
        image.retire()
    admit(soak, dice, image)


@tenant_action("DELETE trash/{name}")
def purge_image(soak, dice):
    with oldest_in_trash(soak, dice).use() as image:
        image.purge()
