"""Starts one of the real S3 servers that servers.sh provides: on loopback, and without telemetry or update checks."""

import atexit
import contextlib
import json
import os
import socket
import subprocess
import time

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

KEY = {"id": "backup", "secret": "backup-secret"}


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1] for _ in range(count)]


def minio(home, port):
    settings = {"MINIO_ROOT_USER": KEY["id"], "MINIO_ROOT_PASSWORD": KEY["secret"], "MINIO_UPDATE": "off",
                "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "1"}
    return ["minio", "server", "--address", f"127.0.0.1:{port}", home / "data"], settings


def rclone(home, port):
    return ["rclone", "serve", "s3", home / "data", "--addr", f"127.0.0.1:{port}", "--config", "",
            "--auth-key", f"{KEY['id']},{KEY['secret']}"], {}


def seaweedfs(home, port):
    identity = {"name": "backup", "credentials": [{"accessKey": KEY["id"], "secretKey": KEY["secret"]}], "actions": ["Admin"]}
    (home / "s3.json").write_text(json.dumps({"identities": [identity]}))
    names = ["s3.port.grpc"] + [f"{part}.port{kind}" for part in ("master", "volume", "filer") for kind in ("", ".grpc")]
    others = [other for other in free_ports(len(names) + 1) if other != port]
    return ["weed", "server", f"-dir={home}/data", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false",
            "-master.peers=none", "-master.volumeSizeLimitMB=64", "-volume.max=64", "-volume.preStopSeconds=0",
            f"-filer.localSocket={home}/filer.sock", "-s3", f"-s3.config={home}/s3.json", f"-s3.localSocket={home}/s3.sock",
            f"-s3.port={port}", "-s3.port.iceberg=0", *(f"-{name}={other}" for name, other in zip(names, others))], {}


class Server:
    def __init__(self, name, folder):
        home, (port,) = folder / name, free_ports(1)
        (home / "data").mkdir(parents=True)
        command, settings = {"minio": minio, "rclone": rclone, "seaweedfs": seaweedfs}[name](home, port)
        self.url, self.key = f"http://127.0.0.1:{port}", KEY
        with (folder / f"{name}.out").open("w") as log:
            self.process = subprocess.Popen(command, env={"PATH": os.environ["PATH"], "HOME": str(home), **settings},
                                            cwd=home, stdout=log, stderr=log)
        atexit.register(self.stop)
        self.await_first_object()

    def await_first_object(self):
        s3 = boto3.client("s3", endpoint_url=self.url, region_name="us-east-1", aws_access_key_id=KEY["id"],
                          aws_secret_access_key=KEY["secret"], config=Config(retries={"total_max_attempts": 1}))
        end = time.monotonic() + 120
        while True:
            try:
                if not s3.list_buckets().get("Buckets"):
                    s3.create_bucket(Bucket="ready")
                s3.put_object(Bucket="ready", Key="ready", Body=b"ready")
                return
            except (BotoCoreError, ClientError) as error:
                assert self.process.poll() is None and time.monotonic() < end, f"the server did not start: {error}"
                time.sleep(0.2)

    def stop(self):
        self.process.kill()
        self.process.wait()
