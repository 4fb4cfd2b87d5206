"""The commands, routes and protocols that release 0.5 added, on a cluster of their own."""

import struct

import lock_client
from nfs4_client import ALLOCATE, ANONYMOUS, DEALLOCATE, GETXATTR, LISTXATTRS, REMOVEXATTR, SEEK, SETXATTR, words
from nfs_load import CREATE, GUARDED, Client, opaque

from interface import admin, figures, s3
from interface.level4 import run_all
from interface.program import Program

HOSTS = """
    token create --client --dir {NODE}
    join {TOKEN} --dir {DIR}/client --name client
    host set client --address 192.0.2.9
    token create --dir {NODE}
    token list
    token revoke {TOKEN}
    token revoke 00ffffffff000009
"""
POOLS = """
    pool create led --per-domain 1 --teams 1 --lead n2 --pgs 4
    pool set led --teams auto --dry-run
    pool set led --lead none
    pool set led --teams 33
    pool show led
    pg list
    pg list --pool led --osd n1 --state whole
    pg list --state nonsense
    osd list
    osd ok-to-stop n1
"""
DATA = """
    image import {DIR}/data vm --raw --ignore-manifest
    volume create files
    export add files 127.0.0.1 --squash none --any-port
    volume move files n3
    volume move files none
"""
BACKUPS = """
    backup target add off {DIR}/repository --new-key {DIR}/backup.key
    backup run off vm
    backup run off --all
    backup browse off
    backup browse off volume:files --point 2
    backup browse off bucket:summed
    backup browse off volume:none
    backup find off vm
    backup find off volume:files file
    backup restore off volume:files --path file --as again
    backup restore off bucket:summed --as again
    backup extract {DIR}/repository --list --key {DIR}/backup.key
    backup extract {DIR}/repository volume:files {DIR}/extracted --path file --point 2 --key {DIR}/backup.key
    backup forget off 1
    backup forget off 1 --yes
    backup prune off
    backup target show off
"""
AT_THE_END = """
    bucket delete summed --force
    bucket delete summed --cancel
    bucket delete summed --force --yes
    cluster stop
    cluster stop --yes
"""
REQUESTS: list[tuple[str, str, object]] = [
    ("POST", "tokens", {"id": "00ffffffff000001", "client": True, "prefix": "vms/"}),
    ("GET", "tokens", None),
    ("DELETE", "tokens/00ffffffff000001", None),
    ("GET", "pgs?pool=led", None),
    ("GET", "pools/led/plan?replicas=2", None),
    ("POST", "volumes/files/move", {"node": "n2"}),
    ("GET", "backup-targets/off/contents?object=volume:files", None),
    ("GET", "backup-targets/off/matches?object=vm", None),
    ("POST", "buckets/again/deletion", None),
    ("DELETE", "buckets/summed/deletion", None),
    ("POST", "shutdown", {}),
]
S3_REQUESTS: list[s3.Request] = [
    ("PUT", "/summed", {}, b""),
    ("PUT", "/summed/key", {"x-amz-checksum-md5": "1B2M2Y8AsgTpgAmY7PhCfg=="}, b""),
    ("HEAD", "/summed/key", {"x-amz-checksum-mode": "ENABLED"}, b""),
    ("PUT", "/summed/copy", {"x-amz-copy-source": "summed/key", "x-amz-checksum-algorithm": "SHA512"}, b""),
    ("HEAD", "/summed/copy", {"x-amz-checksum-mode": "ENABLED"}, b""),
]
NFS_OPERATIONS = {
    "ALLOCATE": words(ALLOCATE) + ANONYMOUS + struct.pack(">QQ", 0, 8192),
    "DEALLOCATE": words(DEALLOCATE) + ANONYMOUS + struct.pack(">QQ", 0, 4096),
    "SEEK": words(SEEK) + ANONYMOUS + struct.pack(">QI", 0, 1),
    "SETXATTR": words(SETXATTR, 0) + opaque(b"name") + opaque(b"value"),
    "GETXATTR": words(GETXATTR) + opaque(b"name"),
    "LISTXATTRS": words(LISTXATTRS, 0, 0, 4096),
    "REMOVEXATTR": words(REMOVEXATTR) + opaque(b"name"),
    "GETXATTR of a free name": words(GETXATTR) + opaque(b"name"),
}


def record_nfs42(program: Program) -> None:
    client = Client([program.demo["nodes"][0]["nfs"]["port"]])
    file = client.make(CREATE, client.mount("files"), "file", GUARDED)
    session = lock_client.Nfs4(client, minor_version=2)
    for what, operation in NFS_OPERATIONS.items():
        program.facts.add("nfs4.2 operations", f"{what}: {session.run(file, operation)[0]}")


def record(program: Program) -> None:
    program.names["NODE"] = program.demo["nodes"][0]["dir"]
    (program.directory / "data").write_bytes(b"data" * (1 << 18))
    run_all(program, HOSTS + POOLS + DATA)
    record_nfs42(program)
    s3.record_requests(program, S3_REQUESTS)
    run_all(program, BACKUPS)
    for method, path, body in REQUESTS:
        admin.record_request(program, method, path, body)
    figures.record(program)
    run_all(program, AT_THE_END)
