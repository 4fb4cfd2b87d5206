"""A token with a scope manages what is inside, and neither sees nor changes anything else. Run by api.sh."""

import json
import pathlib
import subprocess
import sys

import nbd
from admin_api import Api, path_of

SKERRY, DIR = sys.argv[1:]
HTTP = json.loads(pathlib.Path(DIR, "n/ports").read_text())["http"]
SIZE = 1 << 20
root = Api(f"{DIR}/n.sock")


def user(name, options):
    return Api(HTTP, subprocess.check_output([SKERRY, "user", "create", name, *options.split()], text=True).strip())


def populate(api, name):
    """One of everything. Returns the names and references by collection."""
    image, trashed, _ = (api("POST", "images", {"name": name + end, "size_bytes": SIZE}, key="same" + end)
                         for end in ("", "-trashed", "-hidden"))
    volume = api("POST", "volumes", {"name": name})
    assert api("POST", "exports", {"volume": name, "network": "10.0.0.1"})["volume"] == name
    api("POST", "snapshots", {"name": "s", "images": [name, f"{name}-hidden", f"volume:{name}"]})
    assert api("DELETE", path_of("images", trashed["name"]))["name"] == trashed["name"]
    api("POST", path_of("images", f"{name}-hidden", "delete"), {"keep_snapshots": True})
    return {"images": [name, image["ref"], f"volume:{name}"], "volumes": [name, volume["ref"]],
            "snapshots": [f"{name}@s"] + [row["ref"] for row in api("GET", f"snapshots?prefix={name}")],
            "trash": [trashed["name"], trashed["id"], trashed["ref"]], "pools": [],
            "exports": [f"{name}:10.0.0.1", f"{volume['ref']}:10.0.0.1"]}


def check_every_route(api, foreign):
    for (method, template), operation in api.operations().items():
        body = {} if "requestBody" in operation else None
        if not operation.get("x-scoped"):
            api(method, template.format(name="x"), body, status=403)
        elif "{name}" in template:
            missing = json.dumps(api(method, template.format(name="secreu"), body, status=404))
            for name in foreign[template.split("/")[0]]:
                error = api(method, template.format(name=name), body, status=404)
                assert json.dumps(error) == missing.replace("secreu", name) and "secret" not in missing, error
        elif method == "GET" and template != "openapi.json":
            rows = api(method, template)
            assert "secret" not in json.dumps(rows) and (rows or template == "clients"), (template, rows)
    for name in foreign["images"]:
        api("POST", "snapshots", {"name": "t", "images": [name]}, status=404)
        assert api("GET", f"snapshots?image={name}") == []
    for name in foreign["volumes"]:
        api("POST", "exports", {"volume": name, "network": "10.0.0.2"}, status=404)
    assert api("GET", "images?prefix=s&limit=5") == []
    api("POST", "volumes", {"name": "a/buckets", "buckets": True}, status=403)
    assert api.send("GET", "/metrics")[0] == 403


root("POST", "pools", {"name": "rented", "replicas": 1, "pg_count": 1})
by_prefix = user("ann", "--role operator --prefix a/")
by_pool = user("bob", "--role operator --pool rented")
foreign = populate(root, "secret")
populate(by_prefix, "a/own")
populate(by_pool, "own")
reader = nbd.NBD()
reader.connect_uri(root("GET", "images/secret")["nbd"])
root("POST", "snapshots/secret@s/clone", {"name": "a/gift"})
root("POST", "snapshots/a%2Fown@s/clone", {"name": "secret-clone"})

check_every_route(by_prefix, foreign)
check_every_route(by_pool, {**foreign, "pools": ["default"]})
assert "secret" not in json.dumps(by_prefix("DELETE", "images/a%2Fown", status=428))

# Nothing leaves the scope under a new name.
for n, (method, path) in enumerate([("POST", "volumes"), ("POST", "images/a%2Fown/clone"), ("PATCH", "images/a%2Fgift"),
                                    ("POST", "snapshots/a%2Fown@s/clone"), ("POST", "trash/a%2Fown-trashed/restore")]):
    by_prefix(method, path, {"name": "outside"}, status=403)
    assert by_prefix(method, path, {"name": f"a/{n}"})["name"] == f"a/{n}"
by_prefix("PATCH", "volumes/a%2Fown", {"name": "outside"}, status=403)
by_prefix("POST", "images", {"name": "outside", "size_bytes": SIZE}, status=403)
by_pool("POST", "images", {"name": "outside", "size_bytes": SIZE, "pool": "default"}, status=403)
by_pool("POST", "images", {"name": "secret", "size_bytes": SIZE, "exist_ok": True}, status=409)

assert by_pool("POST", "images/own/attach", {"host": "10.0.0.1"})["pool"] == "rented"
by_pool("POST", "images/own/detach", {"all": True})
by_pool("POST", "snapshots/own@s/rollback")
assert by_pool("PATCH", "volumes/own", {"labels": "a=b"})["labels"] == "a=b"
for holders in ("a,b", ""):
    assert by_pool("PATCH", "exports/own:10.0.0.1", {"holders": holders})["holders"] == holders
for holders in ("a,", "a@b", "a," * 128 + "a"):
    by_pool("PATCH", "exports/own:10.0.0.1", {"holders": holders}, status=400)
by_pool("PATCH", "exports/own:10.0.0.9", {"holders": "a"}, status=404)
assert by_pool("DELETE", "exports/own:10.0.0.1")["volume"] == "own"
by_pool("POST", "volumes/own/delete", {"any_order": True, "if_unused": True})

# No move leaves a scope, and a token sees no pool but its own.
root("POST", "jobs/move/pause")
by_pool("POST", "images/own/move", {"pool": "default"}, status=403)
assert root("POST", "images/own/move", {"pool": "default"})["move"]["pool"] == "default"
assert by_pool("GET", "images/own")["move"] is None
by_pool("DELETE", "images/own/move", status=403)
assert root("DELETE", "images/own/move")["move"] is None
by_prefix("POST", "images", {"name": "a/mobile", "size_bytes": SIZE})
assert by_prefix("POST", "images/a%2Fmobile/move", {"pool": "rented"})["move"]["state"] == "paused"
assert by_prefix("DELETE", "images/a%2Fmobile/move")["move"] is None
assert "secret" not in json.dumps(by_prefix("POST", "images/a%2Fown/move", {"pool": "rented"}, status=428))
root("POST", "jobs/move/resume")

by_pool("POST", "images", {"name": "a/both", "size_bytes": SIZE})
viewer = user("eve", "--role viewer --pool rented --prefix a/")
assert [row["name"] for row in viewer("GET", "images?limit=9")] == ["a/both"]
viewer("DELETE", "images/a%2Fboth", status=403)

for scope in {"prefix": ""}, {"prefix": "a b"}, {"prefix": "x" * 55, "pool": "rented"}, {"prefix": "a", "role": "admin"}:
    root("POST", "users", {"name": "bad", "role": "viewer", **scope}, status=400)
root("POST", "users", {"name": "bad", "role": "viewer", "pool": ""}, status=404)
assert root("POST", "users", {"name": "long", "role": "viewer", "prefix": "x" * 60})["prefix"] == "x" * 60
