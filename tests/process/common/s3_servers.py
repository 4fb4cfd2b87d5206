"""Other S3 servers, for the tests of backups and for bench/s3: on loopback, and without telemetry or update checks.

tests/process/backup/servers.sh installs them.
"""

import contextlib
import json
import os
import re
import socket
import subprocess
from pathlib import Path

KEY = {"id": "backup", "secret": "backup-secret"}
MINIO_SETTINGS = {"MINIO_ROOT_USER": KEY["id"], "MINIO_ROOT_PASSWORD": KEY["secret"], "MINIO_UPDATE": "off",
                  "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "1"}


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def seaweedfs_commands(homes, port):
    """A volume server for each home, whose folder `data` gets a copy of every object.

    The first process also has the master, the filer, and the S3 gateway on `port`.
    """
    first = homes[0]
    identity = {"name": "backup", "credentials": [{"accessKey": KEY["id"], "secretKey": KEY["secret"]}], "actions": ["Admin"]}
    (first / "s3.json").write_text(json.dumps({"identities": [identity]}))
    ports = [other for other in free_ports(2 * len(homes) + 6) if other != port]
    commands = [["weed", "server", f"-dir={home}/data", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
                 "-volume.max=64", "-volume.preStopSeconds=0", f"-volume.port={ports.pop()}", f"-volume.port.grpc={ports.pop()}"]
                for home in homes]
    master, master_grpc, filer, filer_grpc, s3_grpc = ports[:5]
    commands[0] += ["-master.peers=none", f"-master.port={master}", f"-master.port.grpc={master_grpc}",
                    f"-master.defaultReplication=00{len(homes) - 1}",  # the last digit counts further copies in the same rack
                    f"-filer.port={filer}", f"-filer.port.grpc={filer_grpc}", f"-filer.localSocket={first}/filer.sock",
                    "-s3", f"-s3.port={port}", f"-s3.port.grpc={s3_grpc}", f"-s3.localSocket={first}/s3.sock",
                    "-s3.port.iceberg=0", f"-s3.config={first}/s3.json"]
    for command in commands[1:]:
        command += ["-master=false", f"-master.peers=127.0.0.1:{master}.{master_grpc}"]
    return commands


def start_server(command, settings, home, log):
    """The server inherits only PATH, since other variables can name a proxy, or a place to report to."""
    env = {"PATH": os.environ["PATH"], "HOME": str(home), "TMPDIR": str(home), **settings}
    with log.open("a") as out:
        return subprocess.Popen(command, env=env, cwd=home, stdout=out, stderr=out)


def stop_server(process):
    """With SIGKILL, because SeaweedFS's filer retries its last write for ever once a volume server is gone."""
    process.kill()
    process.wait()
    # SeaweedFS 4.18 has no flag that moves these sockets.
    for part, port in re.findall(r" -(\w+)\.port\.grpc=(\d+)", " ".join(map(str, process.args))):
        Path(f"/tmp/seaweedfs-{part}-grpc-{port}.sock").unlink(missing_ok=True)
