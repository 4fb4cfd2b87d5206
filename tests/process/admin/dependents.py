"""The steps of dependents.sh."""

import atexit
import http.client
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import nbd
from nfs_load import NFS, Client, opaque
from s3_sign import signed

DIR = Path(sys.argv[1])
DEMO = json.loads((DIR / "demo/demo.json").read_text())
NODES = {node["name"]: node for node in DEMO["nodes"]}
SKERRY = NODES["n1"]["argv"][0]
GETATTR = 1


def directory(host):
    return NODES[host]["dir"] if host in NODES else str(DIR / host)


def run(command, on="n1", code=0, stdin=""):
    done = subprocess.run([SKERRY, "--dir", directory(on), *command.split()],
                          input=stdin, capture_output=True, text=True, timeout=120)
    assert done.returncode == code, done
    return done


def cli(command, **how):
    return json.loads(run(f"{command} -o json", **how).stdout)


def named(report):
    return [(row["kind"], row["name"], row["uses"]) for row in report["dependents"]]


def until(condition):
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.2)


def open_nbd(uri):
    client = nbd.NBD()
    client.connect_uri(uri)
    client.pwrite(b"x" * 4096, 0)
    return client


def start_mapping(host, image):
    """Returns the process, and a client of it."""
    cli(f"image create {image} 4M")
    path = DIR / f"{image}.sock"
    process = subprocess.Popen([SKERRY, "--dir", directory(host), "map", image, "--foreground", "--socket", path],
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    atexit.register(process.kill)
    until(path.exists)
    return process, open_nbd(f"nbd+unix:///{image}?socket={path}")


def mount(node, volume):
    client = Client([NODES[node]["nfs"]["port"]])
    client.call(NFS, GETATTR, opaque(client.mount(volume)))
    return client


def get(address, path, headers):
    """Returns the connection, which is still open."""
    connection = http.client.HTTPConnection(address, timeout=30)
    connection.request("GET", path, headers=headers)
    response = connection.getresponse()
    assert response.status == 200, response.read()
    response.read()
    return connection


def list_bucket(node, bucket, key):
    address = NODES[node]["s3"].removeprefix("http://")
    return get(address, f"/{bucket}", signed(address, key["id"], key["secret"], "GET", f"/{bucket}", {}, "UNSIGNED-PAYLOAD"))


def remove_is_refused(node):
    error = cli(f"node remove {node}", code=6)["error"]
    return (error["code"], error["reason"]) == ("in_use", "has_clients")


print("a node that is unknown, or not drained", flush=True)
assert cli("node remove n9", code=3)["error"]["code"] == "node_not_found"
assert "node drain n1" in cli("node remove n1", on="n2", code=6)["error"]["action"]
assert "osd drain osd.1" in cli("osd remove osd.1", code=6)["error"]["action"]

print("every node names the same clients of n4, and only removal is refused", flush=True)
for setup in ("image create disk 4M", "volume create home", "export add home 127.0.0.0/8 --any-port",
              "export add home 127.0.0.1 --any-port"):
    cli(setup)
key = cli("s3 key create ann")
cli("bucket create photos --user ann")
mapping, guest = start_mapping("n4", "vm4")
clients = [open_nbd(f"{NODES['n4']['nbd']}/disk"), mount("n4", "home"), list_bucket("n4", "photos", key)]
NBD, MAPPING = ("nbd", "n4", "disk"), ("mapping", "n4", "vm4")
NFS_CLIENT, S3_CLIENT = ("nfs", "127.0.0.1", "home"), ("s3", "127.0.0.1", "photos")
for name in NODES:
    verdict = cli("osd ok-to-stop n4", on=name)
    assert verdict["ok"] and verdict["unanswered"] == [], verdict
    assert named(verdict) == [MAPPING, NBD, NFS_CLIENT, S3_CLIENT], verdict
assert named(cli("osd ok-to-stop n2")) == []
assert named(cli("node drain n4")) == [MAPPING, NBD, NFS_CLIENT, S3_CLIENT]
assert remove_is_refused("n4")
assert any(osd["node"] == "n4" for osd in cli("osd list")), "the refusal has cost the node its disk"
assert guest.pread(4096, 0) == b"x" * 4096

print("a silent node is not taken for one without clients", flush=True)
os.kill(NODES["n4"]["pid"], signal.SIGSTOP)
try:
    verdict = cli("osd ok-to-stop n4")
finally:
    os.kill(NODES["n4"]["pid"], signal.SIGCONT)
assert verdict["unanswered"] == ["n4"] and named(verdict) == [MAPPING, NBD], verdict
until(lambda: cli("osd ok-to-stop n4")["unanswered"] == [])

print("deletions name their dependents", flush=True)
assert named(cli("export remove home 127.0.0.1")) == [], "the other export admits that client"
assert "nfs 127.0.0.1" in cli("volume delete home", code=6)["error"]["why"]
assert named(cli("export remove home 127.0.0.0/8")) == [NFS_CLIENT]
limited = cli("s3 key create ann --bucket photos")
assert named(cli("bucket delete photos")) == [S3_CLIENT, ("s3-key", limited["id"], "photos")]
assert named(cli(f"s3 key delete {limited['id']}")) == []
assert named(cli(f"s3 key delete {key['id']}")) == [S3_CLIENT]
run("image allow disk all")
assert named(cli("image deny disk 192.0.2.0/24")) == [NBD]
assert named(cli("image delete disk --yes")) == [NBD]
token = cli("user create robot --role viewer")["token"]
get(cli("console on")["url"].removeprefix("http://"), "/api/v1/status", {"Authorization": f"Bearer {token}"})
assert named(cli("user delete robot", on="n2")) == [("api", "127.0.0.1", "robot")]

print("client hosts and scopes", flush=True)
cli("pool create rented --pgs 4")
cli("user create tenant --role operator --pool rented")
run("join - --name pve", on="pve", stdin=run("token create --client").stdout)
run("join - --name renter", on="renter", stdin=run("token create --client --pool rented").stdout)
assert named(cli("pool delete rented")) == [("host", "renter", None), ("user", "tenant", None)]
assert "pve" in run("console off").stdout
users = cli("user list")
cli("console on")
assert cli("user list") == users
until(lambda: subprocess.run([SKERRY, "--dir", directory("pve"), "image", "list"], capture_output=True).returncode == 0)
on_client_host = start_mapping("pve", "vm9")
assert named(cli("host set pve --access write")) == [("mapping", "pve", "vm9")]
assert named(cli("host remove pve")) == [("mapping", "pve", "vm9")]

print("a closed port and a stopped cluster", flush=True)
closed = named(cli("config set console.port off"))
assert ("api", "127.0.0.1", "robot") in closed and [row for row in closed if row[0] != "api"] == [("host", "renter", None)], closed
assert "mapping n4 (vm4)" in cli("cluster stop", code=6)["error"]["why"]

print("--force removes a node that is in use", flush=True)
assert MAPPING in named(cli("node remove n4 --force"))
mapping.wait(30)
error = cli("join -", on="n4", code=4, stdin=run("token create").stdout)["error"]
assert error["code"] == "node_exists" and "delete" not in error["action"], error

print("the sessions of a dead host do not block its removal", flush=True)
cli("image create other 4M")
cli("config set session.timeout 5s")
mapping, guest = start_mapping("n5", "vm5")
clients.append(open_nbd(f"{NODES['n5']['nbd']}/other"))
cli("node drain n5")
mapping.kill()
os.kill(NODES["n5"]["pid"], signal.SIGKILL)
removed = cli("node remove n5")  # It still counts as up.
assert removed["unanswered"] == ["n5"] and not any(row["running"] for row in removed["dependents"]), removed
