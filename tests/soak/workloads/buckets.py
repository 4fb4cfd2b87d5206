"""Buckets, through boto3. The model is each key's versions, with their bytes, encryption and retention."""

import contextlib
import dataclasses
import datetime
import threading
import time

import boto3
import botocore.config
import botocore.exceptions as boto
import s3_sign
import urllib3
from admin import Refused
from journal import Skip
from space import KIB, MIB, Extent
from workloads import Busy, NoSpace, Subject, agree

DAY_S, EXPIRY_TICKS = 10, 120
CUSTOMER_KEY = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
ENCRYPTIONS = {"plain": {}, "SSE-S3": {"ServerSideEncryption": "AES256"}, "SSE-C": CUSTOMER_KEY}
LIFECYCLE = {"Rules": [{"ID": "tmp", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 1},
                        "NoncurrentVersionExpiration": {"NoncurrentDays": 1}}]}
BROKEN = (boto.ConnectionError, boto.HTTPClientError, boto.IncompleteReadError, urllib3.exceptions.HTTPError)
CONFIG = botocore.config.Config(s3={"addressing_style": "path"}, retries={"total_max_attempts": 1}, proxies={}, read_timeout=150)
session_lock = threading.Lock()


def client_for(address, key, secret):
    with session_lock:
        return boto3.client("s3", endpoint_url=f"http://{address}:9000", aws_access_key_id=key, aws_secret_access_key=secret,
                            region_name="us-east-1", config=CONFIG)


class S3Error(AssertionError):
    def __init__(self, what, error):
        super().__init__(f"{what}: {error}")
        self.code = error.response["Error"]["Code"]


@dataclasses.dataclass
class Version:
    data: bytes | None  # None in a delete marker
    extent: Extent
    encryption: str = "plain"
    id: str = "null"
    retained_until: int = 0


class Bucket(Subject):
    def __init__(self, soak, pool, role, versioned=False, largest=2 * MIB):
        super().__init__(soak, "bucket", pool, role)
        self.versioned, self.largest, self.quota, self.key = versioned, largest, 0, soak.s3_key
        self.encryptions = list(ENCRYPTIONS)
        self.objects, self.expiring, self.clients = {}, {}, {}

    def create(self):
        self.admin("POST", "buckets", {"name": self.name, "user": "soak", "pool": self.pool})
        with self.allocating("configuration"):
            if self.versioned:
                self.call("put_bucket_versioning", VersioningConfiguration={"Status": "Enabled"})
                self.call("put_object_lock_configuration", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
            self.call("put_bucket_lifecycle_configuration", LifecycleConfiguration=LIFECYCLE)
        return self.enlist()

    def delete(self):
        time.sleep(max([0] + [version.retained_until + 2 - time.time() for version in self.versions()]))
        self.call("delete_bucket_lifecycle")
        self.abort_uploads()
        while listed := self.listed(""):
            for key, version in listed:
                self.call("delete_object", Key=key, VersionId=version)
        self.admin("DELETE", f"buckets/{self.name}")
        self.retire()

    def delete_by_force(self):
        """If a version is retained for long enough, the job is cancelled once, and must have spared it."""
        path, versions = f"buckets/{self.name}/deletion", [(key, one) for key, all_of in self.objects.items() for one in all_of]
        self.admin("POST", path)
        for key, version in versions:
            if version.retained_until > time.time() + 10:
                time.sleep(2)
                is_there = self.fetch(key, version, "NoSuchVersion NoSuchBucket", VersionId=version.id)
                assert is_there or time.time() > version.retained_until - 1, f"{self.name}/{key} was deleted under retention"
                try:
                    self.admin("DELETE", path)
                    self.admin("POST", path)
                except Refused as refusal:
                    assert refusal.status == 404 and time.time() > version.retained_until - 1, refusal
                break
        self.soak.monitor.until(lambda: not self.attempt("NoSuchBucket", "list_objects_v2"), f"{self.name} is not deleted", 150)
        self.retire()

    def versions(self):
        return [version for versions in list(self.objects.values()) for version in versions]

    def extents(self):
        return [version.extent for version in self.versions()]

    def disconnect(self):
        for client in self.clients.values():
            client.close()

    def call(self, operation, **arguments):
        def send():
            begin, nodes, monitor = time.monotonic(), self.soak.nodes, self.soak.monitor
            if (endpoint := (self.address, *self.key)) not in self.clients:
                self.clients[endpoint] = client_for(*endpoint)
            try:
                answer = getattr(self.clients[endpoint], operation)(Bucket=self.name, **arguments)
                return {**answer, "Body": answer["Body"].read()} if "Body" in answer else answer
            except BROKEN as error:
                if not isinstance(error, boto.EndpointConnectionError):
                    self.soak.space.abandoned.append(Extent(len(arguments.get("Body", ""))))
                raise ConnectionError(repr(error)) from None
            except boto.ClientError as error:
                status = error.response["ResponseMetadata"]["HTTPStatusCode"]
                if (status == 503 and nodes.owners_changed(begin)) or (status == 500 and monitor.is_blocked(self.pool)):
                    self.lost_answers += 1
                    raise Busy(str(error)) from None
                raise (NoSpace if status == 507 else S3Error)(f"{self.name}: {what}", error) from None

        what = f"{operation} {arguments.get('Key', '')} {arguments.get('VersionId', '')}".strip()
        return self.request(what, send)

    def raw_get(self, address, key):
        """The bytes of a request, for clients that misbehave."""
        headers = s3_sign.signed(f"{address}:9000", *self.key, "GET", f"/{self.name}/{key}", {}, "UNSIGNED-PAYLOAD")
        return "\r\n".join([f"GET /{self.name}/{key} HTTP/1.1", *map(": ".join, headers.items()), "", ""]).encode()

    def attempt(self, codes, operation, **arguments):
        """Returns None if it fails with one of these codes."""
        try:
            return self.call(operation, **arguments)
        except S3Error as error:
            if error.code not in codes.split():
                raise
            return None

    def stored(self):
        return sum(len(version.data or "") for version in self.versions())

    @contextlib.contextmanager
    def allocating(self, what, size=0):
        try:
            yield
        except NoSpace:
            self.no_space(what, size)
            raise Skip("no space") from None
        except S3Error as error:
            if error.code != "QuotaExceeded" or not 0 < self.quota < self.stored() + size + 64 * KIB:
                raise
            self.soak.journal.count("explained errors", "bucket quota")
            raise Skip("over the quota") from None

    def done(self, what):
        self.soak.journal.count("s3", what)

    def listed(self, prefix):
        page = self.call("list_object_versions", Prefix=prefix)
        return {(row["Key"], row["VersionId"]): row for row in page.get("Versions", []) + page.get("DeleteMarkers", [])}

    def latest(self, key):
        return (self.objects.get(key) or [Version(None, Extent(0))])[-1]

    def add(self, key, version, send):
        """`send` makes a new version. So may each attempt whose answer is lost."""
        lost, before = self.lost_answers, self.stored()
        with self.allocating(f"an upload to {key}", version.extent.size):
            answer = None
            try:
                answer = send()
            finally:
                if self.lost_answers > lost:
                    self.adopt(key, version, self.lost_answers - lost, answer)
        self.soak.space.keep(version.extent)
        version.id = answer.get("VersionId", "null")
        self.objects[key] = (self.objects.get(key, []) if self.versioned else []) + [version]
        assert not self.quota or self.stored() <= max(self.quota, before), f"{self.name} exceeds its quota of {self.quota}"

    def adopt(self, key, version, attempts, answer):
        if self.versioned:
            known = {old.id for old in self.objects.get(key, [])} | {(answer or {}).get("VersionId")}
            extra = [number for name, number in self.listed(key) if name == key and number not in known]
            assert len(extra) <= attempts, f"{self.name}/{key} has versions that nobody made: {extra}"
            self.objects.setdefault(key, []).extend(dataclasses.replace(version, id=number) for number in reversed(extra))
        elif not answer:
            found = self.fetch(key, version, "NoSuchKey InvalidRequest InvalidArgument")
            if found and found["Body"] == version.data:
                self.objects[key] = [version]

    def new_version(self, size):
        return Version(self.payload(size), Extent(size), self.dice.choice(self.encryptions))

    def put(self, key, size=None):
        version, lock = self.new_version(size or self.dice.randint(1, self.dice.choice((3000, 100 * KIB, self.largest)))), {}
        if self.versioned and self.dice.random() < 0.5:
            version.retained_until = int(time.time()) + 15
            lock = {"ObjectLockMode": self.dice.choice(self.soak.retention_modes),
                    "ObjectLockRetainUntilDate": datetime.datetime.fromtimestamp(version.retained_until, datetime.timezone.utc)}
        try:
            self.add(key, version, lambda: self.call("put_object", Key=key, Body=version.data, **ENCRYPTIONS[version.encryption],
                                                     **lock))
        except S3Error as error:
            if error.code != "InvalidArgument" or not 0 < version.retained_until < time.time() + 1:
                raise
            raise Skip("the retention ended before the upload") from None
        self.done(f"put {version.encryption}")

    def abort_uploads(self):
        for upload in self.call("list_multipart_uploads").get("Uploads", []):
            self.attempt("NoSuchUpload", "abort_multipart_upload", Key=upload["Key"], UploadId=upload["UploadId"])

    def multipart(self, key):
        def send():
            upload = {"Key": key, "UploadId": self.call("create_multipart_upload", Key=key)["UploadId"]}
            parts = [{"PartNumber": number, "ETag": self.call("upload_part", PartNumber=number, Body=version.data[at:at + 5 * MIB],
                                                              **upload)["ETag"]}
                     for number, at in enumerate(range(0, len(version.data), 5 * MIB), 1)]
            return self.call("complete_multipart_upload", MultipartUpload={"Parts": parts}, **upload)

        version = dataclasses.replace(self.new_version(self.dice.choice((KIB, self.largest * 5 // 2 + 1000))), encryption="plain")
        try:
            self.add(key, version, send)
        finally:
            self.abort_uploads()
        self.done("multipart upload")

    def copy(self, key):
        source = self.latest(name := self.some_key())
        if name != key and source.data and source.encryption != "SSE-C":
            self.add(key, dataclasses.replace(source, retained_until=0),
                     lambda: self.call("copy_object", Key=key, CopySource=f"{self.name}/{name}"))
            self.done("copy")

    def fetch(self, key, version, codes="NoSuchKey", **arguments):
        return self.attempt(codes, "get_object", Key=key, **(CUSTOMER_KEY if version.encryption == "SSE-C" else {}), **arguments)

    def read(self, key, old=None):
        version = old or self.latest(key)
        found = self.fetch(key, version, **({"VersionId": old.id} if old else {}))
        assert bool(found) == bool(version.data), f"{self.name}/{key} {'is back' if found else 'is missing'}"
        if found:
            agree(f"{self.name}/{key}", found["Body"], version.data)
            assert ("ServerSideEncryption" in found) == (version.encryption == "SSE-S3"), f"{key} is not {version.encryption}"
        self.done("version read" if old else "read")

    def remove(self, key):
        if self.versioned:
            self.add(key, Version(None, Extent(0)), lambda: self.call("delete_object", Key=key))
        else:
            self.call("delete_object", Key=key)
            self.objects.pop(key, None)
        self.done("delete")

    def remove_version(self, key):
        version, begin = self.dice.choice(self.objects[key]), time.time()
        if self.attempt("AccessDenied", "delete_object", Key=key, VersionId=version.id):
            assert time.time() > version.retained_until - 1, f"{self.name}/{key} was deleted under retention"
            self.objects[key].remove(version)
            self.done("version delete")
        else:
            lacks_time = version.retained_until and self.soak.nodes.disturbed()  # as a node does that has just started
            assert begin < version.retained_until + 2 or lacks_time, f"{self.name}/{key} is kept without retention"
            self.done("retention")

    def expire(self, _):
        """Objects under tmp/ live for at least a day of the lifecycle rule, and not much longer."""
        for key, (data, version, born, tick) in list(self.expiring.items()):
            if found := self.attempt("NoSuchKey NoSuchVersion", "get_object", Key=key, VersionId=version):
                agree(f"{self.name}/{key}", found["Body"], data)
                assert self.soak.space.clock < tick + EXPIRY_TICKS, f"{self.name}/{key} does not expire"
            else:
                assert time.time() > born + DAY_S - 1, f"{self.name}/{key} has expired early"
                del self.expiring[key]
                self.done("expiry")
        if len(self.expiring) < 2:
            key, data, born = self.soak.name("tmp/"), self.payload(8 * KIB), time.time()
            with self.allocating(key, len(data)):
                version = self.call("put_object", Key=key, Body=data).get("VersionId", "null")
            self.expiring[key] = data, version, born, self.soak.space.clock

    def verify(self):
        expected = {(key, version.id): version for key, versions in self.objects.items() for version in versions}
        assert not (odd := self.listed("key").keys() ^ expected.keys()), f"the listing of {self.name} is wrong about {odd}"
        for (key, _), version in expected.items():
            if version.data:
                self.read(key, version)

    def some_key(self):
        return f"key{self.dice.randrange(5)}"

    def step(self):
        key = self.some_key()
        steps = {self.put: 35, self.read: 30, self.remove: 6, self.copy: 6, self.expire: 8, self.multipart: 2,
                 self.remove_version: 5 * len(self.objects.get(key, [])) ** 2 * self.versioned, lambda _: self.verify(): 2}
        self.dice.choices(list(steps), steps.values())[0](key)
