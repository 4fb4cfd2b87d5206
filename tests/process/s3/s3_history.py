"""Versions, locks and lifecycle beside a model, until the file STOP exists. Nodes die meanwhile.

    s3_history.py STOP

Each thread has a key. Every acknowledged version must be listed in order, unless it was deleted, or the rule lets it expire: it
is tagged, noncurrent and not locked. A write without an answer may have left one more version.
"""

import os
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone

from botocore.exceptions import BotoCoreError, ClientError
from s3_clients import cli, client, eventually, read

GATEWAYS = [client(node, attempts=1) for node in range(3)]
s3 = client()


@dataclass
class Version:
    id: str
    data: bytes = None  # None: a delete marker
    is_tagged: bool = False
    is_retained: bool = False
    is_held: bool = False


class Key:
    def __init__(self, seed):
        self.random, self.at = random.Random(seed), {"Bucket": "history", "Key": f"k{seed}"}
        self.versions, self.deleted, self.unanswered = [], set(), 0

    def call(self, name, **arguments):
        """Through any gateway, until one answers. None: access was denied."""
        while True:
            try:
                return getattr(self.random.choice(GATEWAYS), name)(**self.at, **arguments)
            except ClientError as error:
                if error.response["Error"]["Code"] == "AccessDenied":
                    return None
                assert error.response["ResponseMetadata"]["HTTPStatusCode"] >= 500, error
            except BotoCoreError:
                time.sleep(0.05)
            self.unanswered += "VersionId" not in arguments

    def put(self):
        v = Version("", self.random.randbytes(self.random.choice([9, 5000])), *(self.random.random() < p for p in (.5, .3, .3)))
        lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": datetime.now(timezone.utc) + timedelta(days=1)}
        v.id = self.call("put_object", Body=v.data, Tagging=f"temporary={v.is_tagged}", **(lock if v.is_retained else {}),
                         ObjectLockLegalHoldStatus="ON" if v.is_held else "OFF")["VersionId"]
        self.versions.append(v)

    def hide(self):
        self.versions.append(Version(self.call("delete_object")["VersionId"]))

    def delete(self):
        v = self.random.choice(self.versions[-4:])
        answer = self.call("delete_object", VersionId=v.id, BypassGovernanceRetention=True)
        assert (answer is None) == (v.is_retained or v.is_held), v
        if answer:
            self.versions.remove(v)
            self.deleted.add(v.id)

    def hold(self):
        v = self.random.choice(self.versions[-4:])
        if v.data and not v.is_tagged:
            v.is_held = not v.is_held
            assert self.call("put_object_legal_hold", VersionId=v.id, LegalHold={"Status": "ON" if v.is_held else "OFF"})

    def listed(self):
        pages = list(s3.get_paginator("list_object_versions").paginate(Bucket="history", Prefix=self.at["Key"]))
        return [v["VersionId"] for kind in ("Versions", "DeleteMarkers") for page in pages for v in page.get(kind, [])]

    def run(self):
        while not os.path.exists(sys.argv[1]):
            self.random.choice([self.put, self.put, self.hide, self.delete, self.hold] if self.versions else [self.put])()
            time.sleep(0.05)
        self.put()
        expired = {v.id for v in self.versions[:-1] if v.is_tagged and not v.is_retained and not v.is_held}
        eventually(lambda: not expired & set(self.listed()))
        kept = sorted((v for v in reversed(self.versions) if v.id not in expired), key=lambda v: v.data is None)
        listed, ids = self.listed(), [v.id for v in kept]
        assert [i for i in listed if i in ids] == ids and not self.deleted & set(listed), (listed, ids)
        assert len(listed) - len(ids) <= self.unanswered
        assert read(s3, **self.at) == self.versions[-1].data
        assert all(read(s3, **self.at, VersionId=v.id) == v.data for v in kept if v.data)
        return len(kept), len(expired), len(self.deleted), self.unanswered


cli("config", "set", "s3.lifecycle_day", "1s", "--yes")
s3.create_bucket(Bucket="history", ObjectLockEnabledForBucket=True)
s3.put_bucket_lifecycle_configuration(Bucket="history", LifecycleConfiguration={"Rules": [{
    "Status": "Enabled", "Filter": {"Tag": {"Key": "temporary", "Value": "True"}},
    "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}]})
print("running", flush=True)
with ThreadPoolExecutor(4) as pool:
    totals = [sum(column) for column in zip(*pool.map(Key.run, map(Key, range(4))))]
print("%d versions kept, %d expired, %d deleted; %d writes without an answer" % tuple(totals))
assert all(totals[:3])
