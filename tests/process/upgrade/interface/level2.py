"""The commands, routes and names that release 0.2 added.

They get a cluster and groups of their own, so that they do not change what is recorded of release 0.1's.
"""

import json
import re

from interface import admin
from interface.facts import SIZE
from interface.program import Program, wait_until

COMMANDS = """
    status --check
    health
    health explain NO_QUORUM
    health explain NONE
    health mute NODE_DOWN --for 1h
    health unmute NODE_DOWN
    config set scrub.period 7d
    config set scrub.period never
    config get scrub.period
    config get none
    config list
    config explain scrub.period
    config unset scrub.period
    jobs pause scrub
    jobs resume scrub
    jobs cancel none
    token create --for 1h --dir {NODE}
    token revoke {TOKEN} --dir {NODE}
    user create ann --role viewer --for 1d
    user create ann --role viewer
    user list
    user delete ann
    user delete ann
    ca show --dir {NODE}
    osd ok-to-stop osd.1
    osd ok-to-stop osd.1 osd.2
    osd set osd.1 --class ssd --tag fast
    osd reweight osd.1 100
    osd in osd.1
    osd drain osd.1
    osd remove osd.1
    osd replace osd.9 {DIR}/none
    node drain n3
    node remove n3
    node rename n3 third
    pool create ec --ec 2+1 --pgs 8
    pool create spare --replicas 2 --min-size 2 --domain host --quota 1G --object-size 4M --pgs 8
    pool set spare --quota 2G
    pool show ec
    pool convert spare --ec 2+1 --dry-run
    pool delete spare
    image import {DIR}/data disk --raw
    image set disk --access write --protect off --cache none --labels a=b --description text --iops 9000 --bandwidth 1G --burst 1s
    image list --label a=b
    image resize disk 67M
    image resize disk 1M
    snapshot create disk@one
    snapshot create disk@one
    snapshot create disk@two
    snapshot list disk
    image export disk@one {DIR}/whole
    image export disk@two {DIR}/diff --since one
    image copy disk@one copy --pool ec
    image clone disk@one clone
    image flatten clone
    snapshot rollback disk@two
    snapshot rollback disk@two --yes
    snapshot delete disk@two
    snapshot schedule disk --every 1d --keep 2
    image allow disk 10.0.0.0/8 --read-only
    image deny disk 10.1.0.0/16
    image lock disk 10.0.0.1
    image show disk
    image unlock disk --force
    image rename copy old
    image delete old --yes
    trash list
    trash restore old back
    pool delete ec
    image delete back --yes
    trash purge back --yes
    volume create files
    snapshot create volume:files@one
    volume clone files@one branch
    client list
    df
    events --last 1
    support-bundle {DIR}/bundle
    ca rotate --overlap 1h
    node --check {DIR}/good.conf
    node --check {DIR}/bad.conf
"""

REQUESTS: list[tuple[str, str, object]] = [
    ("GET", "authority", None),
    ("POST", "users", {"name": "bob", "role": "operator", "seconds": 3600}),
    ("GET", "users", None),
    ("DELETE", "users/bob", None),
    ("PATCH", "settings/ops.slow", {"value": "1m"}),
    ("GET", "settings", None),
    ("GET", "settings/ops.slow", None),
    ("DELETE", "settings/ops.slow", None),
    ("POST", "health/NODE_DOWN/mute", {"seconds": 60}),
    ("POST", "health/NODE_DOWN/unmute", None),
    ("POST", "jobs/scrub/pause", None),
    ("POST", "jobs/scrub/resume", None),
    ("PATCH", "nodes/third", {"name": "n3"}),
    ("DELETE", "nodes/n3", None),
    ("PATCH", "osds/osd.2", {"share_percent": 100, "class": "ssd"}),
    ("GET", "osds/osd.2", None),
    ("GET", "osds/osd.2/ok-to-drain", None),
    ("DELETE", "osds/osd.2", None),
    ("POST", "images", {"name": "i", "size_bytes": SIZE, "writers": "one"}),
    ("PATCH", "images/i", {"read_only": False, "protected": False, "writeback": False, "description": "text", "iops": 1000}),
    ("POST", "images/i/allow", {"who": "10.0.0.0/8", "access": "read"}),
    ("POST", "images/i/lock", {"host": "10.0.0.1"}),
    ("DELETE", "images/i/lock", None),
    ("POST", "snapshots", {"name": "s", "images": ["i"]}),
    ("GET", "snapshots", None),
    ("POST", "snapshots/i@s/rollback", None),
    ("POST", "snapshots/i@s/clone", {"name": "j"}),
    ("POST", "images/j/flatten", None),
    ("DELETE", "images/j/now", None),
    ("DELETE", "snapshots/i@s", None),
    ("DELETE", "images/i", None),
    ("GET", "trash", None),
    ("POST", "trash/i/restore", {"name": "k"}),
    ("DELETE", "trash/i", None),
    ("PATCH", "volumes/files", {"snapshot_every_seconds": 86400, "snapshots_kept": 2}),
    ("POST", "pools", {"name": "p", "replicas": 2, "quota_bytes": 1 << 30, "pg_count": 8}),
    ("PATCH", "pools/p", {"quota_bytes": 2 << 30}),
    ("DELETE", "pools/p", None),
]
# What these return depends on the moment or on the machine.
VOLATILE = ["events", "traffic", "clients", "possible-clients", "operations", "log", "metrics", "jobs", "disks",
            "osds/osd.1/ok-to-stop"]


def record_names(program: Program) -> None:
    """Also of the metrics and health codes that a healthy cluster does not show."""
    for topic in ("metrics", "health", "settings"):
        names = re.findall(r"^(?:\| `|#+ `?)([a-z][a-z0-9_.]+|[A-Z][A-Z0-9_]+)\b", program.output("help", "--" + topic), re.MULTILINE)
        program.facts.add(f"names of {topic}", *names)


def is_whole(program: Program) -> bool:
    pgs = json.loads(program.output("-o", "json", "status"))["pgs"]
    return bool(pgs["whole"] == pgs["total"])


def record(program: Program) -> None:
    program.names["NODE"] = program.demo["nodes"][0]["dir"]
    (program.directory / "data").write_bytes(b"data" * (1 << 18))
    (program.directory / "good.conf").write_text("[nbd]\nlisten = off\n")
    (program.directory / "bad.conf").write_text("[nbd]\nlisten = none\n")
    record_names(program)
    for line in COMMANDS.strip().splitlines():
        answer = program.run(line.strip())
        if "token create" in line:
            program.names["TOKEN"] = answer["token"]
        if "pool create" in line:
            wait_until(lambda: is_whole(program), "a new pool does not become whole")
    for request in REQUESTS:
        admin.record_request(program, *request)
    for path in VOLATILE:
        program.facts.add("admin (any)", f"{admin.send(program, 'GET', path)[0]}: GET {path}")
    program.run("osd out osd.1")  # last: it leaves too few hosts
