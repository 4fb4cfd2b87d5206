"""A worker with a real kubelet, kube-proxy, udev and two NVMe disks, in a guest."""

import atexit
import hashlib
import json
import os
import pathlib
import re
import shutil
import ssl
import urllib.request

from guests import FILES, ROOT, Guest, copy_programs, start_network
from world import DIR, run, until

HERE = pathlib.Path(__file__).resolve().parent
STATE = pathlib.Path(os.environ["KUBE_STATE"])
TUTORIAL = (ROOT / "docs/tutorials/kubernetes.md").read_text()
IMAGE, BUSYBOX = re.search(r"podman push (\S+)", TUTORIAL)[1], re.search(r"image: (busybox\S+)", TUTORIAL)[1]
HOST, WORKER_ID = "worker-1", "worker-1@10.0.2.101"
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


def pack_image(root, tags, **config):
    """Returns its entry in the manifest of `docker save`."""
    run("tar", "-C", root, "-cf", f"{root}.tar", ".")
    shutil.rmtree(root)
    digest = hashlib.sha256(root.with_suffix(".tar").read_bytes()).hexdigest()
    root.with_suffix(".json").write_text(json.dumps({
        "architecture": "amd64", "os": "linux", "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
        "config": {"Env": ["PATH=/bin"], **config}}))
    return {"Config": f"{root.name}.json", "RepoTags": tags, "Layers": [f"{root.name}.tar"]}


def make_images(busybox, archive):
    """Under the tutorial's names, so that nothing is pulled."""
    work = DIR / "images"
    copy_programs(work / "skerry", "skerry", "mount", "modprobe", "nft", "mkfs.ext4", "e2fsck", "resize2fs")
    run("install", "-D", busybox, work / "busybox/bin/busybox")
    for applet in ("sh", "sleep", "date", "dd", "cmp", "cat"):
        (work / "busybox/bin" / applet).symlink_to("busybox")
    (work / "manifest.json").write_text(json.dumps([
        pack_image(work / "skerry", [IMAGE], User="7400:7400"),
        pack_image(work / "busybox", [f"docker.io/library/{BUSYBOX}", "localhost/pause:test"], Cmd=["sleep", "999999"])]))
    archive.parent.mkdir()
    run("tar", "-cf", archive, *os.listdir(work), cwd=work)


def make_disks():
    """Returns their options for QEMU."""
    disk = shutil.copytree(run(HERE / "runtime.sh"), DIR / "disk")
    for program in ("kubelet", "kube-proxy"):
        shutil.copy(shutil.which(program), disk)
    copy_programs(disk, "socat", "iptables-nft")
    shutil.copytree("/usr/lib/x86_64-linux-gnu/xtables", disk / "lib/x86_64-linux-gnu/xtables", symlinks=True)
    for name in ("iptables", "iptables-save", "iptables-restore"):
        (disk / "bin" / name).symlink_to("iptables-nft")
    make_images(disk / "busybox", disk / "images/all.tar")
    run("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", "-d", disk, DIR / "disk.img", "8G")
    run("truncate", "--size", "2G", DIR / "blank.img")
    run("mke2fs", "-q", "-t", "ext4", DIR / "used.img", "1G")
    return f"-drive file={DIR}/disk.img,format=raw,if=virtio,cache=unsafe " + " ".join(
        f"-drive file={DIR}/{name}.img,format=raw,if=none,cache=unsafe,id={name} -device nvme,serial={name},drive={name}"
        for name in ("blank", "used"))


def start_worker():
    start_network()
    run("ip", "route", "add", "10.244.0.0/24", "via", "10.0.2.101")
    for name, subject in (("kubelet", f"/O=system:nodes/CN=system:node:{HOST}"), ("proxy", "/CN=system:kube-proxy")):
        run(HERE.parent / "control_plane.sh", "kubeconfig", name, subject, "10.0.2.2")
    for file in (*STATE.glob("kubelet.*"), STATE / "proxy.conf", STATE / "ca.crt", HERE / "start_kubelet.sh"):
        shutil.copy(file, FILES)
    guest = Guest(101, f"-m 3072 {make_disks()}", ("--udev", "--tsc"))
    api("api/v1/nodes", {"metadata": {"name": HOST}})  # or a slow kubelet fails to initialize its CSINode
    run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=privileged")
    guest.wait_for_boot()
    atexit.register(guest.save_logs)
    atexit.register(lambda: (DIR / "events.log").write_text(run("kubectl", "get", "pods,events", "--all-namespaces")))
    guest.sh(". /x/start_kubelet.sh", timeout=600)
    return guest


def create_pod(name, script, claims, **container):
    """Each claim is at /CLAIM, and the guest's /tmp at /out. It runs as root only if it has the claim `raw`."""
    api(f"{CORE}/pods", {"metadata": {"name": name}, "spec": {
        "hostNetwork": True, "restartPolicy": "Never", "automountServiceAccountToken": False,
        "securityContext": {"runAsUser": 7400, "fsGroup": 2000}, "terminationGracePeriodSeconds": 1,
        "volumes": [{"name": "out", "hostPath": {"path": "/tmp"}},
                    *({"name": claim, "persistentVolumeClaim": {"claimName": claim}} for claim in claims)],
        "containers": [{
            "name": name, "image": BUSYBOX, "command": ["sh", "-ec", script], **container,
            "terminationMessagePolicy": "FallbackToLogsOnError",
            "volumeMounts": [{"name": claim, "mountPath": f"/{claim}"} for claim in ("out", *claims) if claim != "raw"],
            "volumeDevices": [{"name": claim, "devicePath": f"/{claim}"} for claim in claims if claim == "raw"],
            "securityContext": {"runAsUser": 0} if "raw" in claims else {}}]}})


def wait_for_success(pod):
    until(lambda: api(f"{CORE}/pods/{pod}")["status"]["phase"] in ("Succeeded", "Failed"), 300)
    status = api(f"{CORE}/pods/{pod}")["status"]
    assert status["phase"] == "Succeeded", status


def create_claim(name, mode, volume_mode="Filesystem"):
    api(f"{CORE}/persistentvolumeclaims", {"metadata": {"name": name}, "spec": {
        "accessModes": [mode], "volumeMode": volume_mode, "storageClassName": "skerry",
        "resources": {"requests": {"storage": "32Mi"}}}})


def wait_until_detached():
    until(lambda: not api(f"{STORAGE}/volumeattachments")["items"], 240)


def mounts_and_paths():
    return worker.sh("find /sys/class/nvme-fabrics/ctl/ -name 'nvme*' -prune; sed -n '/kubernetes.io.csi/p' /proc/mounts")


worker = start_worker()
