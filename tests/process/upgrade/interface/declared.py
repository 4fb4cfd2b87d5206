"""What a source tree declares: the OpenAPI description, the chart, the custom resources and the drivers' options."""

import ast
import json
import pathlib
import re
import runpy
import sys
from collections.abc import Iterator
from unittest import mock

import yaml  # type: ignore[import]

from interface import library
from interface.facts import Facts
from interface.schemas import ACCEPTS, RETURNS, Json, fields, resolve

CHART = "deploy/helm/skerry"
TUNING = {"resources", "sidecars"}  # chart values whose defaults may change with any release
CSI_PARAMETERS = ["pool", "iops", "bytesPerSecond", "burstSeconds", "maxFiles", "authentication"]
PROXMOX_DUMP = """
    require shift;
    print JSON::encode_json({ map { $_ => PVE::Storage::Custom::SkerryPlugin->$_ } qw(type options properties plugindata) });
"""


def operation_facts(operation: Json, api: Json) -> Iterator[str]:
    yield from (f"{key}: {operation[key]}" for key in ("operationId", "x-role", "x-scoped") if key in operation)
    inputs = {parameter["name"]: parameter for parameter in (resolve(part, api) for part in operation.get("parameters", []))}
    body = operation.get("requestBody", {})
    for media in body.get("content", {}).values():
        inputs["body"] = body | media
    yield from fields(ACCEPTS, "request", {"required": [name for name, part in inputs.items() if part.get("required")]}, api)
    for name, part in inputs.items():
        for fact in fields(ACCEPTS, name, part["schema"], api):
            yield fact
            if name == "body":  # the recording of 0.5 has each of these facts without its range too
                yield re.sub(r'"(minimum|maximum)": \d+, ', "", fact)
    for status, response in operation["responses"].items():
        for media in response.get("content", {}).values():
            yield from fields(RETURNS, status, media["schema"], api)


def read_api(program: pathlib.Path) -> Json:
    return dict(json.loads(library.output(program, "help", "--openapi")))


def record_api(facts: Facts, api: Json) -> None:
    for path, item in api["paths"].items():
        for method in item.keys() - {"parameters"}:
            facts.add(f"openapi {method.upper()} {path}", *operation_facts(item[method], api))
    for name, schema in api["components"]["schemas"].items():
        if not name.endswith("Request"):
            facts.add("openapi schemas", *fields(RETURNS, name, schema, api))


def defaults(values: Json, path: str = "") -> Iterator[str]:
    for name in values.keys() - TUNING:
        if isinstance(values[name], dict):
            yield from defaults(values[name], f"{path}{name}.")
        else:
            yield f"{path}{name} = {json.dumps(values[name], sort_keys=True)}"


def record_chart(facts: Facts, tree: pathlib.Path) -> None:
    schema = json.loads((tree / CHART / "values.schema.json").read_text())
    facts.add("chart values", *fields(ACCEPTS, "values", schema, schema))
    facts.add("chart defaults", *defaults(yaml.safe_load((tree / CHART / "values.yaml").read_text())))


def record_resources(facts: Facts, tree: pathlib.Path) -> None:
    for path in (tree / CHART / "crds").iterdir():
        spec = yaml.safe_load(path.read_text())["spec"]
        for version in spec["versions"]:
            facts.add(f"resource {spec['group']}/{version['name']} {spec['names']['kind']}",
                      f"served: {version['served']}", f"scope: {spec['scope']}", f"plural: {spec['names']['plural']}",
                      *(f"subresource: {name}" for name in version.get("subresources", {})),
                      *fields(ACCEPTS, "self", version["schema"]["openAPIV3Schema"], {}))


def record_csi(facts: Facts, tree: pathlib.Path) -> None:
    """Only the names; tests/kubernetes/csi tests what they do."""
    source = (tree / "src/kube/csi/options.c").read_text()
    facts.add("csi parameters", *(name for name in CSI_PARAMETERS if re.search(rf'({{|key, )"{name}"', source)))


def record_proxmox(facts: Facts, tree: pathlib.Path) -> None:
    plugin = json.loads(library.output("perl", "-I", tree / "tests/drivers/proxmox", "-e", PROXMOX_DUMP,
                                       tree / "deploy/proxmox/SkerryPlugin.pm"))
    options = plugin["options"]
    schema = {"required": sorted(name for name in options if not options[name].pop("optional", False)),
              "properties": {name: options[name] | plugin["properties"].get(name, {}) for name in options}}
    facts.add("proxmox options", *fields(ACCEPTS, plugin["type"], schema, {}),
              *(f"{key}: {name}" for key in ("content", "format") for name in plugin["plugindata"][key][0]))


def record_opennebula(facts: Facts, tree: pathlib.Path) -> None:
    folder = tree / "deploy/opennebula"
    for path in folder.glob("lib/*.rb"):
        for name, default in re.findall(r"store(?:\[|\.yes\?\()'TEMPLATE/(\w+)'.(?: \|\| ('.*?'))?", path.read_text()):
            facts.add("opennebula datastore attributes", name, *([f"{name} defaults to {default}"] if default else []))
    for section, body in re.findall(r"^(\w+) = \[(.*?)\]", (folder / "oned.conf").read_text(), re.MULTILINE | re.DOTALL):
        for name, values in re.findall(r'(\w+) = "(.*?)"', body):
            facts.add("opennebula oned.conf", *(f"{section} {name}: {value}" for value in values.split(",")))


def record_cinder(facts: Facts, tree: pathlib.Path) -> None:
    folder, options = tree / "deploy/openstack/skerry_cinder", {}
    for node in ast.walk(ast.parse((folder / "driver.py").read_text())):
        if isinstance(node, ast.Call) and (kind := re.fullmatch(r"cfg\.(\w+)Opt", ast.unparse(node.func))):
            options[ast.literal_eval(node.args[0])] = {"type": kind[1]} | {
                str(word.arg): word.value.value if isinstance(word.value, ast.Constant) else ast.unparse(word.value)
                for word in node.keywords if word.arg != "help"}
        elif isinstance(node, ast.ClassDef) and node.name.endswith("Driver"):
            facts.add("cinder options", f"volume_driver = skerry_cinder.driver.{node.name}")
    required = [name for name in options if options[name].pop("required", False)]
    facts.add("cinder options", *fields(ACCEPTS, "backend", {"required": required, "properties": options}, {}))
    with mock.patch.dict(sys.modules, {"cinder": mock.Mock(), "cinder.volume": mock.Mock()}):
        facts.add("cinder qos specs", *runpy.run_path(str(folder / "qos.py"))["KEYS"])


def record(tree: pathlib.Path, shared_library: pathlib.Path) -> Facts:
    facts = Facts()
    record_api(facts, read_api(shared_library.with_name("skerry")))
    for part in record_chart, record_resources, record_csi, record_proxmox, record_opennebula, record_cinder, library.record_header:
        part(facts, tree)
    library.record_symbols(facts, shared_library)
    return facts
