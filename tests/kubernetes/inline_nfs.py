#!/usr/bin/python3 -B
"""The chart refuses pods whose `nfs` volumes could lead the kubelet to Skerry: control_plane.sh run inline_nfs.py

There is no kubelet, so nothing is mounted. The namespace `default` has the Pod Security level `baseline`.
"""

import subprocess
import time

import chart
from hosts import Refused, kube

PODS = "/api/v1/namespaces/default/pods"
SKERRY, NAS = "skerry-nfs.storage.svc", "nas.example.org"


def pod(name, *volumes):
    return {"metadata": {"name": name}, "spec": {
        "automountServiceAccountToken": False, "containers": [{"name": "main", "image": "none"}],
        "volumes": [{"name": f"v{n}", **volume} for n, volume in enumerate(volumes)]}}


def nfs(server, path="/data"):
    return {"nfs": {"server": server, "path": path}}


def is_admitted(*volumes):
    try:
        kube("POST", f"{PODS}?dryRun=All", pod("new", *volumes))
    except Refused as error:
        assert error.status == 403 and "csi.inlineNfsServers" in str(error), error
        return False
    return True


def wait_for(condition):
    """The API server loads a policy in the background."""
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.2)


def helm(*values):
    """Installs or upgrades. Returns the error, if any."""
    result = subprocess.run(["helm", "upgrade", "--install", "skerry", chart.CHART, "-n", "storage", "--create-namespace",
                             "--reset-values", *(f"--set={value}" for value in values)], capture_output=True, text=True)
    return result.stderr if result.returncode else None


def test_the_defaults_refuse_every_server():
    assert is_admitted(nfs(SKERRY, "/"))
    assert helm() is None
    wait_for(lambda: not is_admitted(nfs(SKERRY, "/")))
    for server in SKERRY, "10.0.2.11", "[fd00::1]", NAS:
        assert not is_admitted({"emptyDir": {}}, nfs(server, "/k8s-pvc-1"))
    assert is_admitted()
    assert is_admitted({"emptyDir": {}}, {"persistentVolumeClaim": {"claimName": "mine"}})
    kube("POST", "/api/v1/persistentvolumes?dryRun=All", {"metadata": {"name": "nas"}, "spec": {
        "accessModes": ["ReadWriteMany"], "capacity": {"storage": "1Gi"}, **nfs(NAS)}})


def test_only_listed_servers_are_admitted():
    assert helm(f"csi.inlineNfsServers={{{NAS},10.2.0.5}}") is None
    wait_for(lambda: is_admitted(nfs(NAS, "/"), nfs("10.2.0.5")))
    for server in SKERRY, f"{NAS}.example.net", f"{SKERRY},{NAS}", "10.2.0.50":
        assert not is_admitted(nfs(NAS), nfs(server))


def test_a_star_admits_all():
    assert helm("csi.inlineNfsServers={*}") is None
    wait_for(lambda: is_admitted(nfs(SKERRY)))


def test_helm_names_the_servers_in_use_before_it_adds_the_policy():
    kube("POST", PODS, pod("old", {"emptyDir": {}}, nfs(NAS)))
    kube("POST", PODS, pod("finished", nfs("10.2.0.6")))
    kube("PATCH", f"{PODS}/finished/status", {"status": {"phase": "Succeeded"}})
    error = helm()
    assert f"{NAS} (default/old)" in error and "10.2.0.6" not in error, error
    assert helm(f"csi.inlineNfsServers={{{NAS}}}") is None
    wait_for(lambda: not is_admitted(nfs(SKERRY)))


def test_existing_pods_can_be_changed_and_deleted():
    assert helm() is None
    wait_for(lambda: not is_admitted(nfs(NAS)))
    kube("PATCH", f"{PODS}/old", {"metadata": {"labels": {"a": "b"}}})
    kube("DELETE", f"{PODS}/old")


def test_it_is_rendered_offline_from_kubernetes_1_30_on():
    for version, count in ("1.29.9", 0), ("1.30.0-gke.1", 2):
        text = subprocess.check_output(["helm", "template", chart.CHART, "--kube-version", version], text=True)
        assert text.count("\nkind: ValidatingAdmissionPolicy") == count
    assert "ValidatingAdmissionPolicy" not in chart.kinds("csi.enabled=false")


for name, test in list(globals().items()):
    if name.startswith("test_"):
        test()
        print("ok", name, flush=True)
