"""A cluster's life under the operator, with verified I/O throughout. Run it through lifecycle.sh.

Until the chart is reinstalled, the operator exits after every single write to Kubernetes or Skerry.
"""

import base64
import json
import os
import random
import re
import shutil
import ssl
import subprocess
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path

import boto3
import botocore.exceptions
import nbd

import chart
from csi.world import Plugin, capability, entries
from hosts import API_ADDRESS, IMAGE, STATE, UNVERIFIED, Refused, Site, https, kube, run, secret
from nvme_host import Controller

CRDS = "/apis/skerry.io/v1alpha1"
CORE = "/api/v1/namespaces/storage"
CLUSTER, POOLS, BUCKETS = f"{CRDS}/skerryclusters/skerry", f"{CRDS}/skerrypools", f"{CRDS}/namespaces/default/skerrybuckets"
CLASSES = "/apis/storage.k8s.io/v1/storageclasses"
ATTACHMENTS = "/apis/storage.k8s.io/v1/volumeattachments"
PATIENCE = int(os.environ.get("PATIENCE", 300))
STEPS = ("schemas key access volumes pools buckets restore service failure drain upgrade grow replace shrink renumber "
         "reinstall").split()
BLOCK, BLOCKS = 64 << 10, 256


def until(predicate):
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            if result := predicate():
                return result
        except (Refused, OSError, LookupError) as error:
            result = error
        assert time.monotonic() < deadline, f"timed out with {result!r}"
        time.sleep(0.5)


def refusal(call, *args):
    try:
        call(*args)
    except Refused as error:
        return error.status


def reason(path, kind="Ready"):
    resource = kube("GET", path)
    condition = {c["type"]: c for c in resource["status"]["conditions"]}[kind]
    return condition["observedGeneration"] == resource["metadata"]["generation"] and condition["reason"]


def rows():
    return {row["name"]: row for row in kube("GET", CLUSTER)["status"]["nodes"]}


def create(collection, name, **spec):
    kind = {POOLS: "SkerryPool", BUCKETS: "SkerryBucket"}.get(collection, "SkerryCluster")
    kube("POST", collection, {"apiVersion": "skerry.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec})
    return f"{collection}/{name}"


def select(host, is_selected):
    kube("PATCH", f"/api/v1/nodes/{host}", {"metadata": {"labels": {"storage": "yes" if is_selected else None}}})


def taint(host, key):
    kube("PATCH", f"/api/v1/nodes/{host}", {"spec": {"taints": key and [{"key": key, "effect": "NoSchedule"}]}})


def helm_error(*arguments):
    result = subprocess.run(["helm", "-n", "storage", *arguments], capture_output=True, text=True)
    assert result.returncode != 0, result
    return result.stderr


def cordon(host, is_cordoned):
    kube("PATCH", f"/api/v1/nodes/{host}", {"spec": {"unschedulable": is_cordoned}})


def evict(host):
    name = f"skerry-node-{host}"
    kube("POST", f"{CORE}/pods/{name}/eviction", {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})


class Load(threading.Thread):
    """Checks a block and overwrites it, again and again, through whichever node answers."""

    def __init__(self, hosts):
        super().__init__(daemon=True)
        self.hosts, self.handle, self.lock = hosts, None, threading.Lock()
        self.blocks, self.writes, self.longest = [bytes(BLOCK)] * BLOCKS, 0, 0

    def attempt(self, command, buffer, index):
        deadline = time.monotonic() + 10
        if self.handle is None:
            self.handle = nbd.NBD()
            self.handle.aio_connect_uri(f"nbd://{random.choice(self.hosts).address}/load")
        cookie = None
        while cookie is None or not self.handle.aio_command_completed(cookie):
            if cookie is None and not self.handle.aio_is_connecting():
                cookie = getattr(self.handle, command)(buffer, index * BLOCK)
            self.handle.poll(100)
            if time.monotonic() > deadline:
                raise TimeoutError

    def transfer(self, command, data, index):
        buffer, begin = nbd.Buffer.from_bytearray(bytearray(data)), time.monotonic()
        while True:
            with suppress(nbd.Error, TimeoutError):
                self.attempt(command, buffer, index)
                self.longest = max(self.longest, time.monotonic() - begin)
                return buffer.to_bytearray()
            self.handle = None
            time.sleep(0.05)

    def check(self, index):
        assert self.transfer("aio_pread", b"?" * BLOCK, index) == self.blocks[index], f"block {index} is wrong"

    def run(self):
        while True:
            with self.lock:
                index = random.randrange(BLOCKS)
                self.check(index)
                self.blocks[index] = random.randbytes(BLOCK)
                self.transfer("aio_pwrite", self.blocks[index], index)
                self.writes += 1
            time.sleep(0.04)

    def verify(self):
        """Returns the longest request since the last call."""
        before = self.writes
        until(lambda: self.writes > before or not self.is_alive())
        assert self.is_alive(), "the load has failed"
        with self.lock:
            for index in range(BLOCKS):
                self.check(index)
            longest, self.longest = self.longest, 0
        return longest


class Test:
    def __init__(self, build, logs):
        self.interrupts, self.operator_starts, self.unsafe_stops, self.expects_outage = True, 0, [], False
        self.site = Site(Path(build, "skerry"), logs, ["h1", "h2", "h3", "h4"], self.on_start, self.on_stop)
        self.hosts = self.site.hosts
        self.load = Load(list(self.hosts.values()))
        self.values = {"image": {"tag": "1"}, "cluster": {
            "nodeSelector": {"storage": "yes"},
            "devices": [{"path": "/dev/disk/by-id/data-*"}],
            "encryptDevices": True,
            "nodes": [{"name": "h3", "location": "hall/h3", "devices": [{"file": "trial", "size": "512Mi"}]}],
            "gateways": {"nbd": {"enabled": True}},
            "resources": {"limits": {"cpu": 2}}}}

    def on_start(self, container):
        if container.name != "operator" or not self.interrupts:
            return []
        self.operator_starts += 1
        # Once a new credential was lost, it takes three writes in a row: delete it, create another, store that.
        last = container.log.read_text()[-100:] if container.log.exists() else ""
        return ["--max-changes", "3" if re.search(r'POST /api/v1/(users|s3-keys)(\?.*)?"$', last) else "1"]

    def on_stop(self, pod):
        """A node that serves is stopped only while all other pods are ready, and Skerry agrees."""
        if self.expects_outage or not pod.name.startswith("skerry-node-") or not pod.containers[0].is_ready:
            return
        others = [other for other in self.site.live_pods("skerry-node-") if other is not pod]
        if len(others) < 2 or any(other.deleted.is_set() for other in others):
            self.unsafe_stops.append((pod.name, "another pod is gone"))
        with suppress(Refused):  # it was removed
            answer = self.skerry("GET", f"osds/{pod.host.name}/ok-to-stop")
            if not answer["ok"]:
                self.unsafe_stops.append((pod.name, answer["why"]))

    def skerry(self, method, path, body=None, user="skerry-admin"):
        login = secret("storage", user)
        return json.loads(https(self.hosts["h3"].address, 7480, ssl.create_default_context(cadata=login["ca.crt"]), method,
                                f"/api/v1/{path}", body, {"Authorization": f"Bearer {login['token']}"}))

    def names(self, path):
        return {row["name"] for row in self.skerry("GET", path)}

    def helm(self, verb, **cluster):
        self.values["cluster"].update(cluster)
        (STATE / "values.json").write_text(json.dumps(self.values))
        run("helm", verb, "skerry", chart.CHART, "-n", "storage", "--create-namespace", "-f", STATE / "values.json")

    def settle(self, count=3):
        def is_settled():
            status = self.skerry("GET", "status")
            return (status["nodes"]["total"] == status["osds"]["up"] == count and status["survives_another_failure"] and
                    status["pgs"]["whole"] == status["pgs"]["total"] and all(osd["pgs"] for osd in self.skerry("GET", "osds")))
        until(lambda: reason(CLUSTER, "Progressing") == "UpToDate" and reason(CLUSTER) == "Writable" and len(rows()) == count and
              is_settled())

    def tags(self):
        return sorted(pod.containers[0].spec["image"].split(":")[1] for pod in self.site.live_pods("skerry-node-"))

    def s3(self, name):
        login = secret("default", name)
        return boto3.client("s3", login["AWS_REGION"], endpoint_url=f"http://{self.hosts['h3'].address}:9000",
                            aws_access_key_id=login["AWS_ACCESS_KEY_ID"], aws_secret_access_key=login["AWS_SECRET_ACCESS_KEY"])

    # ---- The steps ----

    def install(self):
        for name in "h1", "h2", "h4":
            self.hosts[name].add_device("data-blank")
        self.spared = [self.hosts["h2"].add_device("data-used", "mkfs.ext4", "-q"), self.hosts["h2"].add_device("unselected")]
        self.checksums = run("cksum", *self.spared)
        select("h1", True)
        taint("h2", "node.kubernetes.io/disk-pressure")
        (self.hosts["h2"].root / "dev/disk/by-id/data-blank_1").symlink_to("data-blank")
        # An earlier cluster was erased from the hosts, but is still recorded.
        kube("POST", "/api/v1/namespaces", {"metadata": {"name": "storage"}})
        run("kubectl", "label", "namespace", "storage", "pod-security.kubernetes.io/enforce=privileged")
        kube("POST", f"{CORE}/configmaps", {"metadata": {"name": "skerry-state"}, "data": {"id": "erased"}})
        self.helm("install")
        until(lambda: reason(CLUSTER) == "DataMissing")
        kube("DELETE", f"{CORE}/configmaps/skerry-state")
        until(lambda: "pools.default.replicas to 2" in str(kube("GET", CLUSTER)["status"]["conditions"]))
        select("h2", True)
        self.settle()
        assert reason(CLUSTER, "ResourcesReserved") == "Requested"
        self.id = kube("GET", CLUSTER)["status"]["id"]
        assert self.id == self.skerry("GET", "status")["cluster"]
        assert "hall/h3" in {node["location"] for node in self.skerry("GET", "nodes")}
        until(lambda: [device["state"] for device in rows()["h2"]["devices"]] == ["InUse", "Refused"])
        assert all("encrypted" in osd["tags"] for osd in self.skerry("GET", "osds"))
        until(lambda: kube("GET", f"{CLASSES}/skerry")["parameters"] == {"pool": "default"})
        self.skerry("POST", "images", {"name": "load", "size_bytes": BLOCK * BLOCKS})
        self.skerry("POST", "images/load/allow", {"who": API_ADDRESS, "access": "write"})
        self.load.start()

    def schemas(self):
        chart.check()
        for value in "csi.prefix=other-", "csi.driverName=other.example.org":
            assert "cannot change" in helm_error("upgrade", "skerry", chart.CHART, "--reuse-values", "--set", value)
        assert refusal(lambda: create(f"{CRDS}/skerryclusters", "second", image="x")) == 422
        assert refusal(lambda: create(POOLS, "both", replicas=2, erasureCoding="2+1")) == 422
        for spec in {"dataDir": "/other"}, {"devices": [{"file": "no-size"}]}, {"devices": [{"path": "sda"}]}:
            assert refusal(kube, "PATCH", CLUSTER, {"spec": spec}) == 422
        table = run("kubectl", "get", "skerry")
        print(table)
        assert re.search(r"skerry +True +\w+ +3/3 +3 ", table)

    def key(self):
        """The chart's DH-HMAC-CHAP key survives an upgrade, and so does one that the user has created."""
        def keys():
            return [kube("GET", f"{CORE}/secrets/skerry-csi-{name}")["data"] for name in ("generated-key", "dhchap")]

        kube("POST", f"{CORE}/secrets", {"metadata": {"name": "skerry-csi-dhchap"}, "stringData": {"dhchap-key": "k" * 32}})
        before = keys()
        self.helm("upgrade")
        assert keys() == before and len(base64.b64decode(before[0]["generated-key"])) == 32

    def access(self):
        for account in "skerry-operator", "skerry-node":
            for verb, resource, namespace in map(str.split, ["get secrets default", "list secrets storage", "create pods default"]):
                review = {"user": f"system:serviceaccount:storage:{account}",
                          "resourceAttributes": {"verb": verb, "resource": resource, "namespace": namespace}}
                assert not kube("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": review})["status"]["allowed"]
        slices = kube("GET", "/apis/discovery.k8s.io/v1/namespaces/storage/endpointslices")["items"]
        assert {(s["ports"][0]["port"], len(s["endpoints"])) for s in slices if s["ports"]} == {(2049, 3), (7480, 3), (9000, 3)}
        until(lambda: self.skerry("GET", "status", user="skerry-metrics"))
        assert refusal(self.skerry, "POST", "images", {"name": "k8s-x", "size_bytes": BLOCK}, "skerry-csi-node") == 403
        # Revoked tokens are replaced, and a new CA is handed out.
        old_ca = secret("storage", "skerry-csi-node")["ca.crt"]
        self.skerry("DELETE", "users/k8s-csi-controller")
        self.skerry("DELETE", "users/k8s-operator")
        until(lambda: self.skerry("POST", "authority", {"overlap_seconds": 0}))
        until(lambda: old_ca not in secret("storage", "skerry-csi-node")["ca.crt"])
        until(lambda: self.skerry("GET", "images", user="skerry-csi-controller") == [])

    def volumes(self):
        """The chart's CSI controller works with the operator's Secret and StorageClass."""
        pod = until(lambda: [pod for pod in self.site.live_pods("skerry-csi-controller") if pod.containers[0].is_ready])[0]
        until((pod.volumes["socket"] / "csi.sock").exists)
        pod.update_volumes()
        csi, storage_class = Plugin(f"unix:{pod.volumes['socket']}/csi.sock"), kube("GET", f"{CLASSES}/skerry")
        assert csi("GetPluginInfo").name == storage_class["provisioner"]
        volume = csi("CreateVolume", name="claim", capacity_range={"required_bytes": 32 << 20},
                     volume_capabilities=[capability("raw")], parameters=entries(storage_class["parameters"])).volume.volume_id
        csi("ControllerPublishVolume", volume_id=volume, node_id=f"worker@{API_ADDRESS}", volume_capability=capability("raw"))
        (attachment,) = until(lambda: self.skerry("GET", "images/k8s-claim/attachments", user="skerry-csi-node"))["attachments"]
        portal = attachment["nvme"]["portals"][0]
        disk = Controller((portal["address"], portal["port"]), attachment["nvme"]["nqn"], attachment["host"], source=API_ADDRESS)
        until(disk.is_active)
        assert disk.write(b"x" * 4096) == 0
        assert disk.read() == b"x" * 4096
        cordon(portal["node"], True)  # it has this worker's only path
        until(lambda: "NVMe" in rows()[portal["node"]]["message"])
        assert refusal(evict, portal["node"]) == 429
        cordon(portal["node"], False)
        disk.close()
        csi("ControllerUnpublishVolume", volume_id=volume)
        csi("DeleteVolume", volume_id=volume)

    def pools(self):
        kept = create(POOLS, "kept", quota="100Mi", teams="off", perDomain=2, lead="tag:encrypted")
        coded = create(POOLS, "coded", erasureCoding="2+1", deletionPolicy="Delete")
        wide = create(POOLS, "wide", replicas=7)
        until(lambda: [reason(path) for path in (kept, coded, wide)] == ["Provisioned", "Provisioned", "Failed"])
        self.skerry("POST", "images", {"name": "tenant", "size_bytes": BLOCK, "pool": "coded"})
        assert [self.skerry("GET", "pools/kept")[key] for key in ("teams", "per_domain", "lead")] == ["off", 2, "tag:encrypted"]
        kube("PATCH", kept, {"spec": {"quota": "200Mi", "lead": "", "storageClass": {"parameters": {"iops": "500"}}}})
        until(lambda: kube("GET", f"{CLASSES}/skerry-kept")["parameters"] == {"pool": "kept", "iops": "500"})
        for path in kept, coded, wide:
            kube("DELETE", path)
        until(lambda: reason(coded) == "DeletionBlocked")
        self.skerry("DELETE", "images/tenant/now")
        until(lambda: len(kube("GET", POOLS)["items"]) == len(kube("GET", CLASSES)["items"]) == 1)
        assert self.names("pools") == {"default", "kept"} and self.skerry("GET", "pools/kept")["quota_bytes"] == 200 << 20
        self.skerry("DELETE", "pools/kept")

    def buckets(self):
        cat = {"Bucket": "default-photos", "Key": "cat"}
        kube("POST", "/api/v1/namespaces/default/secrets", {"metadata": {"name": "mine"}, "stringData": {"a": "b"}})
        photos, scratch = create(BUCKETS, "photos", quota="10Mi"), create(BUCKETS, "scratch", deletionPolicy="Delete")
        until(lambda: reason(photos) == reason(scratch) == "Provisioned")
        assert self.skerry("GET", "buckets/default-photos")["quota_bytes"] == 10 << 20
        self.s3("photos").put_object(**cat, Body=b"meow")
        with suppress(botocore.exceptions.ClientError):
            assert not self.s3("scratch").get_object(**cat), "a key opens another bucket"
        clashes = [create(BUCKETS, "twin", bucketName=cat["Bucket"], deletionPolicy="Delete"), create(BUCKETS, "mine")]
        until(lambda: all(reason(path) == "Conflict" for path in clashes))
        for path in photos, scratch, *clashes:
            kube("DELETE", path)
        until(lambda: kube("GET", BUCKETS)["items"] == self.skerry("GET", "s3-keys") == [])
        assert self.names("buckets") == {cat["Bucket"]} and secret("default", "mine") == {"a": "b"}
        create(BUCKETS, "photos", keyPreset="objects-only")
        until(lambda: reason(photos) == "Provisioned")
        (key,) = self.skerry("GET", "s3-keys")
        assert key["preset"] == "objects-only"
        kube("PATCH", photos, {"spec": {"keyPreset": "read-only"}})
        until(lambda: self.skerry("GET", f"s3-keys/{key['id']}")["preset"] == "read-only")
        assert self.s3("photos").get_object(**cat)["Body"].read() == b"meow"

    def restore(self):
        """As Velero does it: without owners, and without what has its label for exclusion."""
        def saved(item):
            return item | {"metadata": {key: item["metadata"].get(key) for key in ("name", "labels", "annotations")}}

        secrets, dog = "/api/v1/namespaces/default/secrets", {"Bucket": "default-saved", "Key": "dog"}
        bucket = create(BUCKETS, "saved")
        until(lambda: reason(bucket) == "Provisioned")
        self.s3("saved").put_object(**dog, Body=b"woof")
        query = "fieldSelector=metadata.name=saved&labelSelector=velero.io/exclude-from-backup!=true"
        backup = [(path, saved(item)) for path in (secrets, BUCKETS) for item in kube("GET", f"{path}?{query}")["items"]]
        kube("DELETE", bucket)
        until(lambda: refusal(secret, "default", "saved") == 404 and "/saved" not in str(self.skerry("GET", "s3-keys")))
        for path, item in backup:
            kube("POST", path, item)
        until(lambda: reason(bucket) == "Provisioned")
        assert self.s3("saved").get_object(**dog)["Body"].read() == b"woof"

        copy = saved(kube("GET", f"{CLASSES}/skerry"))
        copy["metadata"]["name"] = "a-copy"
        copy = kube("POST", CLASSES, copy)
        kube("PATCH", f"{CLASSES}/skerry", {"metadata": {"ownerReferences": None, "labels": None}})
        until(lambda: reason(f"{POOLS}/default") == "Failed")  # it could be the user's
        kube("PATCH", f"{CLASSES}/skerry", {"metadata": {"labels": copy["metadata"]["labels"]}})
        until(lambda: reason(f"{POOLS}/default") == "Provisioned")
        assert kube("GET", f"{CLASSES}/skerry")["metadata"]["ownerReferences"] and kube("GET", f"{CLASSES}/a-copy") == copy
        kube("DELETE", f"{CLASSES}/a-copy")

    def service(self):
        """A worker's export holds wherever the NFS Service leads, its own host included, and for no other worker."""
        def mounts(host, address):
            url = f"nfs://{address}/shared?version=3&nfsport=2049&mountport=2049"
            return subprocess.run(["ip", "netns", "exec", host, "nfs-ls", url], capture_output=True, timeout=PATIENCE).returncode == 0

        self.skerry("POST", "volumes", {"name": "shared"})
        self.skerry("POST", "exports", {"volume": "shared", "network": self.hosts["h1"].address})
        for address, endpoint in ("10.96.0.2", "h2"), ("10.96.0.3", "h1"):
            for host in "h1", "h2":
                self.hosts[host].route_service(address, self.hosts[endpoint].address)
            until(lambda: mounts("h1", address))
            assert not mounts("h2", address)

    def failure(self):
        """A host with a failed disk stays in the Services, and the status names the disk."""
        host, before = self.hosts["h2"], self.names("osds")
        file, link = host.add_device("data-doomed"), host.root / "dev/disk/by-id/data-doomed"
        (osd,) = until(lambda: {row["name"] for row in self.skerry("GET", "osds") if row["up"] and row["pgs"]} - before)
        os.truncate(file, 0)
        run("losetup", "--set-capacity", f"/dev/{link.resolve().name}")
        link.unlink()
        self.skerry("POST", "pools", {"name": "new"})  # which writes to every disk
        until(lambda: f"{osd} is down" in rows()["h2"]["message"])
        (pod,) = self.site.live_pods("skerry-node-h2")
        for path, status in ("/readyz", 503), (pod.containers[0].spec["readinessProbe"]["httpGet"]["path"], None):
            assert refusal(https, host.address, 7480, UNVERIFIED, "GET", path) == status
        run("/run/image/skerry", "--admin", host.root / "run/skerry-pod/run/admin.sock", "osd", "remove", osd, "--lost")
        self.skerry("DELETE", "pools/new")
        self.settle()

    def drain(self):
        budget = "/apis/policy/v1/namespaces/storage/poddisruptionbudgets/skerry-operator"
        until(lambda: kube("GET", budget)["status"]["currentHealthy"] == 1)
        labels_in_0_3 = {"app.kubernetes.io/name", "app.kubernetes.io/component"}
        assert set(kube("GET", budget)["spec"]["selector"]["matchLabels"]) - labels_in_0_3, "a rollback would block drains"
        taint("h1", "karpenter.sh/disrupted")
        until(lambda: "karpenter.sh/disrupted, but only a cordon" in rows()["h1"]["message"])
        assert refusal(evict, "h1") == 429 and "taint" not in rows()["h2"].get("message", "")
        taint("h1", None)
        cordon("h2", True)  # which must not hold up h1
        run("kubectl", "drain", "h1", "--ignore-daemonsets", "--delete-emptydir-data", f"--timeout={PATIENCE}s")
        until(lambda: "cannot stop yet" in rows()["h2"]["message"])
        assert refusal(evict, "h2") == 429
        cordon("h1", False)
        until(lambda: refusal(evict, "h2") is None)
        until(lambda: rows()["h2"]["state"] == "NotReady")
        cordon("h2", False)
        self.settle()

    def upgrade(self):
        self.helm("upgrade", image=f"{IMAGE}:missing", holdLastNode=True)
        until(lambda: any("ImagePullBackOff" in row.get("message", "") for row in rows().values()))
        assert self.tags() == ["1", "1", "missing"]
        del self.values["cluster"]["image"]
        self.values["image"]["tag"] = "2"
        self.helm("upgrade")
        until(lambda: reason(CLUSTER, "Progressing") == "Held")
        assert self.tags() == ["1", "2", "2"]
        self.helm("upgrade", holdLastNode=False)
        self.settle()
        assert self.tags() == ["2", "2", "2"]

    def grow(self):
        select("h1", False)
        until(lambda: "cannot drain yet" in rows()["h1"]["message"])
        select("h1", True)
        select("h4", True)
        self.settle(4)

    def replace(self):
        """The founder loses its system disk."""
        cordon("h1", True)
        until(lambda: refusal(evict, "h1") is None)
        until(lambda: not self.site.live_pods("skerry-node-h1"))
        shutil.rmtree(self.hosts["h1"].root / "var/lib/skerry-k8s")
        self.hosts["h1"].add_device("data-spare")
        cordon("h1", False)
        until(lambda: "--lost" in rows()["h1"]["message"])
        run("/run/image/skerry", "--admin", self.hosts["h3"].root / "run/skerry-pod/run/admin.sock", "node", "remove", "h1", "--lost")
        self.settle(4)

    def shrink(self):
        """A client that stays connected to the node does not hold up its removal."""
        client = nbd.NBD()
        client.connect_uri(f"nbd://{self.hosts['h1'].address}/load")
        select("h1", False)
        self.settle()
        assert self.names("nodes") == {"h2", "h3", "h4"}

    def renumber(self):
        self.site.has_power = False
        until(lambda: all(pod.is_off for pod in self.site.live_pods()))
        for i, host in enumerate(self.hosts.values()):
            host.move(f"10.0.2.{101 + i}")
        self.site.has_power = True
        self.settle()
        until(lambda: secret("storage", "skerry-csi-node")["endpoints"].count("//10.0.2.10") == 3)

    def reinstall(self):
        """Kubernetes forgets everything, and the first host is blank: it must join, not found."""
        self.expects_outage, self.interrupts = True, False
        was_removed = "h1" not in rows()
        for driver in "csi.skerry.io", "other.example.org":
            kube("POST", ATTACHMENTS, {"metadata": {"name": driver},
                                       "spec": {"attacher": driver, "nodeName": "h2", "source": {"persistentVolumeName": "pv"}}})
        helm_error("uninstall", "skerry")
        assert "pv is still attached to h2" in next(self.site.logs.glob("*.check.log")).read_text()
        latest = json.loads(run("helm", "history", "skerry", "-n", "storage", "-o", "json"))[-1]
        run("helm", "rollback", "skerry", str(latest["revision"]), "-n", "storage")
        for part in "operator", "csi":
            assert "still attached" in helm_error("upgrade", "skerry", chart.CHART, "--reuse-values", f"--set={part}.enabled=false")
        kube("DELETE", f"{ATTACHMENTS}/csi.skerry.io")
        run("helm", "uninstall", "skerry", "-n", "storage")
        until(lambda: not kube("GET", f"{CORE}/pods")["items"])
        assert kube("GET", f"{CORE}/configmaps/skerry-state")["data"]["id"] == self.id
        kube("DELETE", f"{CORE}/configmaps/skerry-state")
        if was_removed:
            shutil.rmtree(self.hosts["h1"].root / "var/lib/skerry-k8s")
            self.hosts["h1"].add_device("data-new")
            select("h1", True)
        self.helm("install", resources={"limits": {"cpu": 2}, "requests": {"memory": "0"}})
        self.settle(3 + was_removed)
        assert reason(CLUSTER, "ResourcesReserved") == "NoRequests"
        assert self.skerry("GET", "status")["cluster"] == self.id
        reasons = {event["reason"] for event in kube("GET", "/api/v1/namespaces/default/events")["items"]}
        assert {"ClusterRecorded", "PodCreated", "UpToDate"} <= reasons

    def run(self, steps):
        for step in ["install", *steps]:
            begin = time.monotonic()
            getattr(self, step)()
            longest = self.load.verify()
            assert not self.unsafe_stops, self.unsafe_stops
            print(f"{step}: ok in {time.monotonic() - begin:.0f} s; the longest request took {longest:.1f} s")
        assert run("cksum", *self.spared) == self.checksums, "a device was overwritten"
        assert all(log == "skerry-node-h1.node.log" and 0 < code < 128 for log, code in self.site.exits), self.site.exits
        print(f"{self.load.writes} verified writes; the operator was started {self.operator_starts} times")


def main():
    logs = Path(os.environ.get("LOGS", STATE), "pods")
    shutil.rmtree(logs, ignore_errors=True)
    logs.mkdir(parents=True)
    try:
        Test(sys.argv[1], logs).run(sys.argv[2:] or STEPS)
    except Exception:
        for log in sorted(logs.iterdir()):
            print(f"--- {log.name}", *log.read_text().splitlines()[-5:], sep="\n")
        for collection in f"{CRDS}/skerryclusters", POOLS, BUCKETS:
            with suppress(Refused):
                print(*(json.dumps(item.get("status")) for item in kube("GET", collection)["items"]), sep="\n")
        raise


main()
