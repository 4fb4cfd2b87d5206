"""The chart renders, rejects bad values, and its values schema agrees with the CRDs."""

import json
import subprocess
from pathlib import Path

import yaml

CHART = Path(__file__).resolve().parents[2] / "deploy/helm/skerry"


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


def render(values):
    return subprocess.run(["helm", "template", CHART, "--set", values], capture_output=True, text=True)


def kinds(values):
    result = render(values)
    assert result.returncode == 0, result.stderr
    return {item["kind"]: item for item in yaml.safe_load_all(result.stdout) if item}


def check():
    schema = json.loads((CHART / "values.schema.json").read_text())["properties"]
    assert schema["cluster"] == spec_schema("skerrycluster")
    assert schema["pools"]["additionalProperties"] == spec_schema("skerrypool")
    assert "devcies" in render("cluster.nodes[0].name=a,cluster.nodes[0].devcies=b").stderr
    monitored = kinds("prometheus.rules=true,prometheus.podMonitor=true,prometheus.labels.release=x")
    assert monitored["PrometheusRule"]["spec"] == yaml.safe_load((CHART / "../../prometheus/alerts.yml").read_text())
    assert monitored["PodMonitor"]["metadata"]["labels"]["release"] == "x"
    assert not {"SkerryCluster", "Service", "PrometheusRule"} & set(kinds("operator.enabled=false"))
