"""The chart renders, rejects bad values, and its values schema agrees with the CRDs."""

import json
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import yaml

CHART = Path(__file__).resolve().parents[2] / "deploy/helm/skerry"
RANDOM_KEY = re.compile(r"generated-key: .*")


def values_schema(schema):
    """The structure of a CRD's schema. Helm rejects misspelt keys with it, which the API server would drop."""
    result = {"type": schema.get("type", ["integer", "string"])}
    if "properties" in schema:
        result["additionalProperties"] = False
        result["properties"] = {key: values_schema(value) for key, value in schema["properties"].items()}
    result.update({key: values_schema(schema[key]) for key in ("items", "additionalProperties") if key in schema})
    return result


def spec_schema(kind):
    crd = yaml.safe_load((CHART / f"crds/{kind}.yaml").read_text())
    return values_schema(crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"])


def render(values, chart=CHART):
    return subprocess.run(["helm", "template", chart, "--set", values], capture_output=True, text=True)


def kinds(values):
    result = render(values)
    assert result.returncode == 0, result.stderr
    return {item["kind"]: item for item in yaml.safe_load_all(result.stdout) if item}


def check_requests():
    for values, requests in (("cluster.resources=null", {"cpu": "500m", "memory": "1Gi"}),
                             ("cluster.resources.limits.memory=512Mi", {"cpu": "500m"}),
                             ("cluster.resources.requests.cpu=0", {"cpu": 0, "memory": "1Gi"})):
        assert kinds(values)["SkerryCluster"]["spec"]["resources"]["requests"] == requests


def check_reused_values():
    """With --reuse-values, the defaults are those of the old chart."""
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(CHART, folder, dirs_exist_ok=True)
        shutil.copy(Path(__file__).with_name("values-0.3.yaml"), f"{folder}/values.yaml")
        old, new = (render("image.tag=x", chart) for chart in (folder, CHART))
    assert old.returncode == 0 and RANDOM_KEY.sub("", old.stdout) == RANDOM_KEY.sub("", new.stdout), old.stderr


def check_access():
    def options(values):
        return kinds(values)["DaemonSet"]["spec"]["template"]["spec"]["containers"][0]["args"][7:]

    assert options("image.tag=x") == []
    assert options("csi.firewall.enabled=false") == ["--no-firewall"]
    assert options("cluster.gateways.nfs.port=2050,csi.firewall.ports={99},csi.firewall.allowTo={10.0.0.0/8,fd00::/8},"
                   "csi.firewall.allowFrom={10.1.0.7}") == [
        "--allow-from=10.1.0.7", "--allow-to=10.0.0.0/8,fd00::/8", "--firewall-ports=99,2050"]
    assert kinds("operator.enabled=false")["Secret"]["data"] != kinds("operator.enabled=false")["Secret"]["data"]
    assert "Secret" not in kinds("csi.generateKey=false")


def check():
    check_requests()
    check_reused_values()
    check_access()
    classes = ",".join(f"{part}.priorityClassName=high" for part in ("operator", "cluster", "csi.controller", "csi.node"))
    plain = render(f"{classes},priorityQuota=false").stdout
    assert plain.count("high") == 4 and "-critical" not in plain
    assert "Job" not in kinds("allowUninstallWhileAttached=true")
    schema = json.loads((CHART / "values.schema.json").read_text())["properties"]
    assert schema["cluster"] == spec_schema("skerrycluster")
    assert schema["pools"]["additionalProperties"] == spec_schema("skerrypool")
    assert "devcies" in render("cluster.nodes[0].name=a,cluster.nodes[0].devcies=b").stderr
    monitored = kinds("prometheus.rules=true,prometheus.podMonitor=true,prometheus.labels.release=x")
    assert monitored["PrometheusRule"]["spec"] == yaml.safe_load((CHART / "../../prometheus/alerts.yml").read_text())
    assert monitored["PodMonitor"]["metadata"]["labels"]["release"] == "x"
    assert not {"SkerryCluster", "Service", "PrometheusRule"} & set(kinds("operator.enabled=false"))
