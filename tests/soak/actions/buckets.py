"""Actions on buckets and S3 keys."""

import contextlib

from actions import some, tenant_action
from admin import Refused
from journal import Skip
from space import KIB, MAIN_POOLS, MIB
from workloads.buckets import Bucket


@tenant_action("POST buckets", "DELETE buckets/{name}")
def use_new_bucket(soak, dice):
    with Bucket(soak, dice.choice(MAIN_POOLS), "scratch", largest=200 * KIB).create().use() as bucket:
        with contextlib.suppress(Skip):
            bucket.put("key")
            soak.admin.must_refuse(409, "DELETE", f"buckets/{bucket.name}")
        bucket.verify()
        bucket.delete()


@tenant_action("POST buckets/{name}/deletion", "DELETE buckets/{name}/deletion")
def delete_full_bucket(soak, dice):
    with Bucket(soak, dice.choice(MAIN_POOLS), "scratch", versioned=dice.random() < 0.5, largest=200 * KIB).create().use() as bucket:
        with contextlib.suppress(Skip):
            for _ in range(4):
                bucket.put(bucket.some_key())
        soak.admin("DELETE", f"buckets/{bucket.name}/deletion")  # there is none
        bucket.verify()
        bucket.delete_by_force()


@tenant_action("PATCH buckets/{name}")
def set_bucket_quota(soak, dice):
    with some(soak, dice, Bucket).use() as bucket:
        quota = 0 if bucket.quota else dice.choice((1, 3)) * MIB
        soak.admin("PATCH", f"buckets/{bucket.name}", {"quota_bytes": quota or None})
        bucket.quota = quota


@tenant_action("POST s3-keys", "PATCH s3-keys/{name}", "DELETE s3-keys/{name}")
def use_new_s3_key(soak, dice):
    key = soak.admin("POST", "s3-keys", {"user": "soak", "expires": "1d"})
    preset = dice.choice(("objects-only", "read-only", "append-only", "none"))
    soak.admin("PATCH", f"s3-keys/{key['id']}", {"preset": preset})
    assert soak.admin("GET", f"s3-keys/{key['id']}")["preset"] == preset
    soak.await_propagation()
    with some(soak, dice, Bucket).use() as bucket:
        bucket.key = key["id"], key["secret"]
        bucket.verify()
        soak.admin("DELETE", f"s3-keys/{key['id']}")
        soak.monitor.until(lambda: not bucket.attempt("InvalidAccessKeyId", "list_objects_v2"), "a deleted S3 key still works")
        bucket.key = soak.s3_key


@tenant_action("DELETE s3-users/{name}", "POST s3-users/{name}/restore")
def reuse_s3_user_name(soak, dice):
    name = f"passing-{dice.getrandbits(32)}"
    soak.admin("POST", "s3-keys", {"user": name})
    soak.admin("DELETE", f"s3-users/{name}")
    soak.admin("POST", "s3-keys", {"user": name})
    assert soak.admin("GET", f"s3-users/{name}")["id"] == f"{name}~2"
    soak.admin("DELETE", f"s3-users/{name}")
    assert soak.admin("POST", f"s3-users/{name}~1/restore")["id"] == name
    soak.admin("DELETE", f"s3-users/{name}")


@tenant_action()
def snapshot_buckets(soak, dice):
    with soak.space.held():
        soak.admin("POST", "snapshots", {"name": (name := soak.name("s")), "images": ["volume:s3"], "exist_ok": True})
        soak.monitor.sleep(dice.randint(1, 4))
        soak.admin("DELETE", f"snapshots/volume:s3@{name}")


@tenant_action()
def roll_back_buckets(soak, dice):
    with soak.space.held(), soak.nodes.handover(), contextlib.ExitStack() as stack:
        for subject in list(soak.subjects):
            if isinstance(subject, Bucket):
                stack.enter_context(subject.lock)
        with some(soak, dice, Bucket, lambda bucket: not bucket.versioned).use() as bucket:
            soak.admin("POST", "snapshots", {"name": (name := soak.name("s")), "images": ["volume:s3"], "exist_ok": True})
            stack.callback(soak.admin, "DELETE", f"snapshots/volume:s3@{name}")
            before = dict(bucket.objects)
            bucket.remove(bucket.some_key())
            bucket.put(bucket.some_key(), 8 * KIB)
            try:
                soak.admin("POST", f"snapshots/volume:s3@{name}/rollback")
                bucket.objects = before
            except Refused as refusal:
                if refusal.status != 403 or "COMPLIANCE" not in soak.retention_modes:
                    raise
                soak.journal.count("explained errors", "retention")
            bucket.verify()
