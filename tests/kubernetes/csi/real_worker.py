"""The chart's node plugin under a real kubelet in a guest, for a Skerry cluster outside Kubernetes."""

import atexit
import hashlib
import json
import os
import pathlib
import shutil
import ssl
import urllib.request

from guests import FILES, NFS, ROOT, Guest, copy_programs
from world import DIR, run, until

HERE = pathlib.Path(__file__).resolve().parent
STATE = pathlib.Path(os.environ["KUBE_STATE"])
IMAGE = "localhost/skerry:test"
CORE, STORAGE = "api/v1/namespaces/default", "apis/storage.k8s.io/v1"
tls = ssl.create_default_context(cafile=STATE / "ca.crt")
tls.load_cert_chain(STATE / "admin.crt", STATE / "admin.key")


def api(path, body=None, method=None):
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    request = urllib.request.Request(f"https://127.0.0.1:6443/{path}", body and json.dumps(body).encode(),
                                     {"Content-Type": kind}, method=method)
    try:
        return json.load(urllib.request.urlopen(request, timeout=60, context=tls))
    except urllib.error.HTTPError as error:
        raise AssertionError(error.read()) from None


def make_image(busybox, archive):
    """In the format of `docker save`. It is also the pause image, and that of the test's pods."""
    work = DIR / "image"
    copy_programs(work / "root", "mount", "modprobe", "mkfs.ext4", "e2fsck", "resize2fs")
    shutil.copy(busybox, work / "root/bin")
    for applet in ("sh", "sleep", "dd", "seq", "cmp", "cat"):
        (work / "root/bin" / applet).symlink_to("busybox")
    run("tar", "-C", "root", "-cf", "layer.tar", ".", cwd=work)
    digest = hashlib.sha256((work / "layer.tar").read_bytes()).hexdigest()
    (work / "config.json").write_text(json.dumps({
        "architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
        "config": {"Env": ["PATH=/bin"], "User": "7400", "Cmd": ["sleep", "999999"]}}))
    (work / "manifest.json").write_text(json.dumps([
        {"Config": "config.json", "RepoTags": [IMAGE], "Layers": ["layer.tar"]}]))
    run("tar", "-cf", archive, "manifest.json", "config.json", "layer.tar", cwd=work)


def install_chart():
    for name, role in (("skerry-csi-controller", "operator"), ("skerry-csi-node", "viewer")):
        api(f"{CORE}/secrets", {"metadata": {"name": name},
                                "stringData": {file.name: file.read_text() for file in (DIR / role).iterdir()}})
    values = {"operator": {"enabled": False}, "image": {"tag": "test"},
              "csi": {"nfsAddress": NFS, "controller": {"replicas": 0}, "storageClasses": [{"name": "skerry"}]}}
    run("helm", "install", "skerry", ROOT / "deploy/helm/skerry", "--values", "-", input=json.dumps(values))


def start_worker(gateway):
    disk = shutil.copytree(run(HERE / "runtime.sh"), DIR / "disk")
    shutil.copy(shutil.which("kubelet"), disk)
    make_image(disk / "busybox", disk / "image.tar")
    run("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", "-d", disk, DIR / "disk.img", "4G")
    run(HERE.parent / "control_plane.sh", "kubeconfig", "kubelet", "/O=system:nodes/CN=system:node:guest101", "10.0.2.2")
    for file in (*STATE.glob("kubelet.*"), HERE / "start_kubelet.sh"):
        shutil.copy(file, FILES)
    worker = Guest(101, f"-m 2048 -drive file={DIR}/disk.img,format=raw,if=virtio,cache=unsafe")
    api("api/v1/nodes", {"metadata": {"name": worker.name}})  # or a slow kubelet fails to initialize its CSINode
    install_chart()
    worker.wait_for_boot()
    atexit.register(worker.save_logs)
    atexit.register(lambda: (DIR / "events.log").write_text(run("kubectl", "get", "events")))
    worker.route_nfs(gateway)
    worker.sh(". /x/start_kubelet.sh", timeout=600)
    (driver,) = until(lambda: api(f"{STORAGE}/csinodes/{worker.name}")["spec"]["drivers"], 600)
    assert driver["nodeID"] == worker.id
    return worker


def create_pod(name, script, claims):
    """Each claim is at /CLAIM, and the guest's /tmp at /out. It runs as root only if it has the claim `raw`."""
    api(f"{CORE}/pods", {"metadata": {"name": name}, "spec": {
        "hostNetwork": True, "restartPolicy": "Never", "automountServiceAccountToken": False,
        "securityContext": {"fsGroup": 2000}, "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "out", "hostPath": {"path": "/tmp"}},
                    *({"name": claim, "persistentVolumeClaim": {"claimName": claim}} for claim in claims)],
        "containers": [{
            "name": name, "image": IMAGE, "command": ["sh", "-ec", script],
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": [{"name": claim, "mountPath": f"/{claim}"} for claim in ("out", *claims) if claim != "raw"],
            "volumeDevices": [{"name": claim, "devicePath": f"/{claim}"} for claim in claims if claim == "raw"],
            "securityContext": {"runAsUser": 0} if "raw" in claims else {}}]}})


def wait_for_success(pod):
    until(lambda: api(f"{CORE}/pods/{pod}")["status"]["phase"] in ("Succeeded", "Failed"), 300)
    status = api(f"{CORE}/pods/{pod}")["status"]
    assert status["phase"] == "Succeeded", status
