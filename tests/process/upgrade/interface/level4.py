"""The commands, routes and protocols that release 0.4 added, on a cluster of their own and on its standby."""

import json
import pathlib
import re
import subprocess
from typing import Any

import nvme_dhchap
import nvme_host

from interface import admin, figures, node, s3
from interface.facts import SIZE
from interface.program import Program, wait_until

HOSTS = """
    token create --client --pool default --prefix vms/ --read-only --dir {NODE}
    join {TOKEN} --dir {DIR}/client --name client
    token create --client --dir {NODE}
    join {TOKEN} --refresh --dir {DIR}/client
    host list
    host set client --pool default --prefix team/ --access write
    host set none --access read
    host enforce --yes --force
    host rekey --dir {NODE}
    host remove none
"""
KEYS = """
    s3 key import ann {DIR}/credentials --id imported --bucket a* --read-only --expires 9d
    s3 key import ann {DIR}/credentials
    s3 key import ann {DIR}/policy
    s3 key create ann --preset objects-only --expires 2120-01-31
    s3 key create ann --policy {DIR}/policy
    s3 key create ann --preset nonsense
    s3 key set imported --preset append-only --expires never
    s3 key show imported
    s3 key show none
    recovery-key verify {DIR}/policy
    recovery-key create {DIR}/recovery.key
    recovery-key create {DIR}/second.key
    recovery-key verify {DIR}/recovery.key
    recovery-key set {DIR}/recovery.key --yes
"""
DATA = """
    image import {DIR}/data vm --raw
    image set vm --labels vm=a
    image export vm {DIR}/export
    image import {DIR}/export imported
    image create nvme 67M
    image attach nvme {NQN} --from 127.0.0.1 --dhchap-secret-file {DIR}/secret --dhchap-ctrl-secret-file {DIR}/ctrl-secret
    image attachments nvme
    volume create files
    volume check files
    export add files 10.0.0.1
    volume locks files --break-lock nonsense --yes
    volume salvage files --dry-run --dir {NODE}
    volume salvage none --dir {NODE}
    pool set default --replicas 2 --dry-run
    jobs pause lifecycle
    jobs resume lifecycle
"""
BACKUPS = """
    backup target add off {DIR}/repository --new-key {DIR}/backup.key --rate 1G
    backup target add off {DIR}/repository --key {DIR}/backup.key
    backup target add other {DIR}/other --key {DIR}/backup.key --create
    backup target set off --rate 2G
    backup run off vm volume:files --together
    backup run off --label vm=a --group-by-label vm
    backup run none --all
    backup verify off --shares 1 --source
    backup verify off --every 365d --background
    backup list off --refresh
    backup list off --point 1 --dir {NODE}
    backup restore off vm --point 1 --as restored --pool default --salvage --skip-space-check
    backup restore off vm
    backup restore off none --as never
    backup extract {DIR}/repository vm {DIR}/extracted --key {DIR}/backup.key
    backup extract {DIR}/repository none {DIR}/never --key {DIR}/backup.key
    backup schedule off vm --every 365d --keep last=9,daily=2
    backup schedule off --all --every 365d
    backup target show off
    backup target show none
    backup target list
    backup schedule off --every none
    backup target remove other
"""
ON_THE_STANDBY = """
    backup target add off {PRIMARY}/repository --key {PRIMARY}/backup.key
    standby promote off
    standby follow off --every 1s --max-lag 1h --pool default --skip-space-check
    backup target show off
    backup target remove off
    standby promote off --point 2
"""
DISKS = """
    disk add {DIR}/plain --size 256M --no-encrypt
    disk add {DIR}/encrypted --size 256M --encrypt
    disk add {DIR}/never --size 256M --key-name ../none
    osd grow osd.4 --size 320M --sparse
    osd grow osd.4 --size 128M
    osd rewrap osd.5 cluster
    osd rewrap osd.4 cluster
"""
WITHOUT_NODES = """
    store check {DIR}/encrypted --quick --dir {NODE}
    store verify {DIR}/encrypted --key {DIR}/recovery.key --key-dir {DIR}
    store verify {DIR}/encrypted --dir {DIR}/none
    store rebuild {DIR}/plain
    store scan {DIR}/demo/n2/disk {DIR}/demo/n3/disk --output {DIR}/scan
    recover {DISKS} {DIR}/scan --key {DIR}/backup.key --dir {DIR}/recovered --yes
    recover {DISKS} {DIR}/scan --key {DIR}/recovery.key --dir {DIR}/recovered
    recover {DISKS} {DIR}/scan --key {DIR}/recovery.key --dir {DIR}/recovered --listen 127.0.0.1:0 --accept-loss --yes
"""
REQUESTS: list[tuple[str, str, object]] = [
    ("GET", "hosts", None),
    ("PATCH", "hosts/client", {"prefix": "vms/"}),
    ("POST", "host-enforcement", {"yes": True}),
    ("POST", "s3-keys", {"user": "ann", "id": "given", "secret": "its-secret"}),
    ("PATCH", "s3-keys/given", {"preset": "read-only", "expires": "1d"}),
    ("GET", "s3-keys/given", None),
    ("GET", "recovery-key", None),
    ("PATCH", "exports/files:10.0.0.1", {"holders": "a,b"}),
    ("POST", "images", {"name": "vm", "size_bytes": SIZE}),
    ("POST", "backup-targets", {"name": "api", "url": "{DIR}/api", "key": "0" * 64, "create": True}),
    ("PATCH", "backup-targets/api", {"bytes_per_second": 1 << 20}),
    ("GET", "backup-targets/off", None),
    ("GET", "backup-targets/off/points", None),
    ("DELETE", "backup-targets/off/verify", None),
    ("POST", "jobs/backup/pause", None),
    ("POST", "backup-targets/off/run", {"names": ["vm"]}),
    ("GET", "backup-jobs", None),
    ("GET", "backup-jobs/{JOB}", None),
    ("DELETE", "backup-jobs/{JOB}", None),
    ("POST", "jobs/backup/resume", None),
    ("DELETE", "backup-targets/api", None),
    ("DELETE", "authority", None),
]
ENCRYPTION = (b"<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm>"
              b"</ApplyServerSideEncryptionByDefault><BucketKeyEnabled>true</BucketKeyEnabled><BlockedEncryptionTypes>"
              b"<EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes></Rule></ServerSideEncryptionConfiguration>")
S3_REQUESTS: list[s3.Request] = [
    ("PUT", "/keyed", {}, b""),
    ("PUT", "/keyed?encryption", {}, ENCRYPTION),
    ("GET", "/keyed?encryption", {}, b""),
]
NODE_KEYS = {"node": {"loops": ["auto", "1", "16"]}, "nvme": {"discovery": ["on", "off"]}, "s3": {"workers": ["auto", "1", "64"]},
             "disk": {"key_dir": ["/a/b"], "key_command": ["/a/b"], "key_name": ["rack1"]}}


def run_all(program: Program, lines: str) -> None:
    for line in filter(None, map(str.strip, lines.splitlines())):
        answer = program.run(line)
        if "token create" in line:
            program.names["TOKEN"] = answer["token"]
        if line.endswith("--name client") and "error" in answer:  # a release cannot join a cluster of a later one
            subprocess.run([program.nodes, *line.format(**program.names).split()], capture_output=True, check=True)
        if line.startswith("backup "):
            wait_until(lambda: not running_backup_jobs(program), "a backup job does not end")


def running_backup_jobs(program: Program) -> list[Any]:
    jobs = admin.send(program, "GET", "jobs")[1]
    return [job for job in jobs if job["kind"] in ("backup", "backup_list", "restore") and job["state"] != "idle"]


def write_inputs(directory: pathlib.Path) -> None:
    (directory / "data").write_bytes(b"data" * (1 << 18))
    (directory / "credentials").write_text("aws_access_key_id = imported\naws_secret_access_key = its-secret\n")
    (directory / "policy").write_text(json.dumps({"Statement": {"Effect": "Allow", "Action": "s3:Get*", "Resource": "*"}}))
    for name in "secret", "ctrl-secret":
        (directory / name).write_text(nvme_dhchap.new_secret())


def record_authentication(program: Program) -> None:
    portal = nvme_host.Demo(program.directory / "demo").portals[0]
    nqn = admin.send(program, "GET", "images/nvme/attachments")[1]["attachments"][0]["nvme"]["nqn"]
    path = nvme_host.Controller(portal, nqn, authenticate=nvme_dhchap.Dhchap((program.directory / "secret").read_text()))
    program.facts.add("nvme connections", f"Write after DH-HMAC-CHAP: {path.promoted().write(bytes(512)):#x}")
    path.close()
    program.run("image attach nvme {NQN} --from 127.0.0.1 --clear-dhchap")


def record_standby(program: Program) -> None:
    (program.directory / "b").mkdir()
    with Program(program.path, program.directory / "b", program.facts, program.nodes) as standby:
        standby.names["PRIMARY"] = str(program.directory)
        standby.start_demo()
        run_all(standby, ON_THE_STANDBY)


def record_audit_log(program: Program) -> None:
    log = (program.directory / "demo/n1.log").read_text()
    for kind, action, rest in re.findall(r' sub=audit (type="change" via="socket") .* (action="\w+")(.*)', log):
        program.facts.add("audit log", *(f"{kind} {action} {field}=" for field in re.findall(r' (target|result)="', rest)))


def record(program: Program) -> None:
    directory = program.directory
    program.names.update(NODE=program.demo["nodes"][0]["dir"], NQN=nvme_host.HOST,
                         DISKS=f"{directory}/demo/n1/disk {directory}/plain {directory}/encrypted")
    write_inputs(directory)
    run_all(program, HOSTS + KEYS + DATA + BACKUPS)
    record_authentication(program)
    record_standby(program)
    for method, path, body in REQUESTS:
        answer = admin.record_request(program, method, path, body)
        if path.endswith("/run"):
            program.names["JOB"] = answer["name"]
    s3.record_requests(program, S3_REQUESTS)
    run_all(program, "host remove client\nstandby demote off\nstandby demote off --yes" + DISKS)
    figures.record(program)
    record_audit_log(program)
    node.record_keys(program, NODE_KEYS)
    program.stop(program.processes[0])
    program.path = program.disk_tools
    run_all(program, WITHOUT_NODES)
