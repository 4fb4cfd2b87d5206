"""The API's description is valid OpenAPI, and the node's requests and responses match it. Run by api.sh."""

import json
import pathlib
import re
import subprocess
import sys
import time

import jsonschema
import nbd
from admin_api import Api
from audit_log import AuditLog

DIR = sys.argv[2]
STANDARD = pathlib.Path("/usr/share/openapi-specification/schemas/v3.0/schema.json")
TYPES = {"an object": "object",
         "a string": "string", "a number": "integer", "true or false": "boolean", "an array": "array"}

# A successful request for each route, in an order that works. A plain GET needs no line.
CREATIONS = [
    ("POST", "pools", {"name": "p", "replicas": 1, "pg_count": 1}),
    ("PATCH", "pools/p", {"quota_bytes": 1 << 30}),
    ("GET", "pools/p/missing"),
    ("POST", "images", {"name": "a", "size_bytes": 1 << 20}),
    ("PATCH", "images/a", {"iops": 1000}),
    ("POST", "images/a/allow", {"who": "all", "access": "write"}),
    ("DELETE", "images/a/allow"),
    ("POST", "images/a/lock", {"host": "10.0.0.1"}),
    ("DELETE", "images/a/lock"),
    ("POST", "images/a/fence"),
    ("POST", "images/a/admit", {"host": "10.0.0.1"}),
    ("POST", "snapshots", {"name": "s", "images": ["a"]}),
    ("POST", "snapshots/a@s/rollback"),
    ("POST", "snapshots/a@s/clone", {"name": "b"}),
    ("POST", "images/a/clone", {"name": "c"}),
    ("POST", "jobs/move/pause"),
    ("POST", "images/c/move", {"pool": "p", "flatten": True}),
    ("DELETE", "images/c/move"),
    ("POST", "jobs/move/resume"),
    ("POST", "jobs/flatten/pause"),
    ("POST", "images/b/flatten"),
    ("POST", "images/b/close"),
    ("POST", "images/b/attach", {"host": "10.0.0.1"}),
    ("POST", "snapshots/a@s/attach", {"host": "nqn.2000-01.com.example:a", "from": "10.0.0.1"}),
    ("DELETE", "images/c"),
    ("POST", "volumes", {"name": "v"}),
    ("PATCH", "volumes/v", {"labels": "a=b"}),
    ("POST", "volumes/v/check"),
    ("POST", "volumes/v/move", {"node": "one"}),
    ("POST", "volumes/v/check", {"id": 1}),
    ("PATCH", "volumes/v", {"size_bytes": 1 << 30}),
    ("PATCH", "volumes/v/root", {"mode": "777"}),
    ("POST", "volumes/v/break-locks", {"host": "gone"}),
    ("POST", "exports", {"volume": "v", "network": "10.0.0.1"}),
    ("POST", "s3-keys", {"user": "ann"}),
    ("POST", "s3-keys", {"user": "ann", "id": "imported", "secret": "its-secret"}),
    ("PATCH", "s3-keys/imported", {"preset": "append-only", "expires": "1d"}),
    ("POST", "buckets", {"name": "bucket"}),
    ("PATCH", "buckets/bucket", {"versioning": "enabled", "quota_bytes": 1 << 20, "tags": {"a": "b"}}),
    ("POST", "users", {"name": "u", "role": "viewer"}),
    ("PATCH", "settings/trash.keep", {"value": "1h"}),
    ("POST", "health/PAUSED/mute", {"seconds": 60}),
    ("PATCH", "nodes/one", {"leaving": False}),
    ("PATCH", "osds/osd.1", {"tags": "fast"}),
    ("POST", "backup-targets", {"name": "off", "url": f"{DIR}/backups", "key": "0" * 64, "create": True}),
    ("PATCH", "backup-targets/off", {"bytes_per_second": 1 << 20}),
    ("POST", "jobs/backup/pause"),
    ("POST", "backup-targets/off/schedule", {"all": True, "every_seconds": 3600, "keep": "last=1"}),
    ("POST", "backup-targets/off/verify", {"every_seconds": 3600}),
    ("POST", "backup-targets/off/refresh"),
    ("POST", "backup-targets/off/prune"),
    ("POST", "backup-targets/off/forget", {"point": 1}),
    ("POST", "backup-targets/off/restore", {"names": ["a"], "as": "again"}),
    ("POST", "backup-targets/off/demote"),
]
NAMES = {"images": "a", "snapshots": "a@s", "volumes": "v", "pools": "p", "osds": "osd.1", "nodes": "one",
         "settings": "trash.keep", "health": "PAUSED", "trash": "c", "buckets": "bucket", "backup-targets": "off",
         "s3-users": "ann"}
DELETIONS = [
    ("DELETE", "backup-targets/off/schedule"),
    ("DELETE", "backup-targets/off/verify"),
    ("DELETE", "backup-targets/off"),
    ("POST", "health/PAUSED/unmute"),
    ("DELETE", "images/b/flatten"),
    ("POST", "jobs/flatten/resume"),
    ("POST", "images/b/detach", {"all": True}),
    ("DELETE", "images/b/close"),
    ("POST", "snapshots/a@s/detach", {"all": True}),
    ("DELETE", "snapshots/a@s"),
    ("POST", "images/a/delete", {"any_order": True}),
    ("GET", "hidden"),
    ("POST", "trash/c/restore", {}),
    ("DELETE", "images/c/now"),
    ("DELETE", "images/b"),
    ("DELETE", "trash/b"),
    ("PATCH", "exports/v:10.0.0.1", {"holders": "a,b"}),
    ("DELETE", "exports/v:10.0.0.1"),
    ("POST", "volumes/v/delete", {}),
    ("DELETE", "buckets/bucket/deletion"),
    ("DELETE", "buckets/bucket"),
    ("POST", "buckets", {"name": "forced"}),
    ("POST", "buckets/forced/deletion"),
    ("DELETE", "s3-users/ann"),
    ("POST", "s3-users/ann/restore"),
    ("DELETE", "volumes/s3"),
    ("DELETE", "users/u"),
    ("POST", "tokens", {"id": "00ffffffff000001", "client": True, "prefix": "vms/"}),
    ("POST", "tokens", {"id": "00ffffffff000002"}),
    ("DELETE", "tokens/00ffffffff000002"),
    ("DELETE", "settings/trash.keep"),
    ("DELETE", "pools/p"),
    ("POST", "disks", {"path": f"{DIR}/disk2", "size_bytes": 256 << 20, "sparse": True, "encrypt": True}),
    ("POST", "osds/osd.2/rewrap", {"key_name": "cluster"}),
    ("POST", "osds/osd.2/grow", {"size_bytes": 320 << 20, "sparse": True}),
    ("POST", "host-enforcement", {"yes": True}),
    ("PATCH", "hosts/h", {"prefix": "vms/"}),
    ("DELETE", "hosts/h"),
    ("POST", "recovery-key", {"public_key": "09" + "00" * 31}),
    ("POST", "authority", {}),
    ("DELETE", "authority"),
    ("POST", "shutdown", {"yes": True}),  # last: the node exits
]
# These succeed only with another host, or after a failure.
NOT_RUN = {("DELETE", "nodes/{name}"), ("DELETE", "osds/{name}"), ("POST", "osds/{name}/lost"),
           ("POST", "pools/{name}/accept-loss"),
           ("POST", "backup-targets/{name}/follow"), ("POST", "backup-targets/{name}/promote")}

api = Api(f"{DIR}/n.sock")
operations = api.operations()
faults = []


def attempt(check, *arguments):
    try:
        check(*arguments)
    except AssertionError as fault:
        faults.append(str(fault))


def check_routes():
    assert api.description == json.loads(subprocess.check_output([sys.argv[1], "help", "--openapi"]))
    assert len({operation["operationId"] for operation in operations.values()}) == len(operations)


def check_request_keys(method, path, schema):
    """The node lists the keys that it knows when it meets another one. A long list is cut short."""
    why = api(method, path, {"no such key": 1}, status=400)["why"]
    for key, kind, optional in re.findall(r"(\w+) \(([a-z ]+)(; optional)?\)", why):
        assert schema["properties"].get(key, {}).get("type") == TYPES[kind], f"{method} {path} takes {key}, {kind}"
        assert bool(optional) != (key in schema.get("required", [])), f"{method} {path}: is {key} required?"
    for key in schema["properties"]:
        assert "wrong type" in api(method, path, {key: 0.5}, status=400)["message"], f"{method} {path} lacks {key}"


def check_ranges(method, path, schema):
    valid = next((row[2] for row in CREATIONS + DELETIONS if row[:-1] == (method, path)), {})
    for key, field in schema["properties"].items():
        outside = [field[bound] + step for bound, step in (("minimum", -1), ("maximum", 1)) if bound in field]
        for value in outside + ["no such choice"] * ("enum" in field):
            assert api(method, path, {**valid, key: value}, status=400)["code"] != "invalid_body", (method, path, key)


def read_a_restore_point():
    api("POST", "images", {"name": "saved", "size_bytes": 1 << 20})
    for request in [("backup-targets", {"name": "read", "url": f"{DIR}/read", "key": "0" * 64, "create": True}),
                    ("backup-targets/read/run", {"names": ["saved"]})]:
        job = api("POST", *request)
        while (job := api("GET", f"backup-jobs/{job['name']}"))["state"] != "done":
            assert job["failures"] == 0, job
            time.sleep(0.1)
    assert api("GET", "backup-targets/read/contents")["entries"] and api("GET", "backup-targets/read/matches?object=saved")["points"]
    api("DELETE", "backup-targets/read")


jsonschema.Draft4Validator(json.loads(STANDARD.read_text())).validate(api.description)
attempt(check_routes)
token = subprocess.check_output([sys.argv[1], "token", "create", "--client", "--dir", f"{DIR}/n"])
subprocess.check_output([sys.argv[1], "join", "-", "--name", "h", "--dir", f"{DIR}/h"], input=token)
NAMES.update(hosts="h", protocols="nbd", exports="v:10.0.0.1", users="u")
attempt(api, "POST", "hosts/h/rekey", {"fingerprint": api("GET", "hosts")[-1]["fingerprint"]})
attempt(read_a_restore_point)
for request in CREATIONS:
    attempt(api, *request)
NAMES["s3-keys"] = "imported"
NAMES["backup-jobs"] = api("GET", "backup-jobs")[0]["name"]
attempt(api, "DELETE", "backup-jobs/" + api("POST", "backup-targets/off/run")["name"])
client = nbd.NBD()
client.connect_uri(api.send("GET", "images/a")[1]["nbd"])
client.pwrite(b"x" * 4096, 0)
for (method, template), operation in operations.items():
    path = template.format(name=NAMES.get(template.split("/")[0]))
    if method == "GET" and not template.endswith(("/contents", "/matches")):
        attempt(api, method, path)
    elif "requestBody" in operation:
        for check in check_request_keys, check_ranges:
            attempt(check, method, path, api.schema_of(operation["requestBody"]))
client.shutdown()
attempt(api, "DELETE", "s3-keys/" + api.send("GET", "s3-keys")[1][0]["id"])
for request in DELETIONS:
    attempt(api, *request)
faults += [f"no request to {route} succeeded" for route in operations.keys() - api.succeeded - NOT_RUN]
audited = {record["action"] for record in AuditLog(f"{DIR}/n.log").find(type="change", via="socket", result="ok")}
faults += [f"{route} is not in the audit log" for route in api.succeeded
           if route[0] != "GET" and operations[route]["operationId"] not in audited]
sys.exit("\n".join(faults) or None)
