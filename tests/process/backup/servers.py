"""Starts one of the real S3 servers that servers.sh provides: on loopback, and without telemetry or update checks."""

import atexit
import time

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError
from s3_servers import KEY, MINIO_SETTINGS, free_ports, seaweedfs_commands, start_server, stop_server


def minio(home, port):
    return ["minio", "server", "--address", f"127.0.0.1:{port}", home / "data"], MINIO_SETTINGS


def rclone(home, port):
    return ["rclone", "serve", "s3", home / "data", "--addr", f"127.0.0.1:{port}", "--config", "",
            "--auth-key", f"{KEY['id']},{KEY['secret']}"], {}


def seaweedfs(home, port):
    return [*seaweedfs_commands([home], port)[0], "-master.volumeSizeLimitMB=64"], {}


class Server:
    def __init__(self, name, folder):
        home, (port,) = folder / name, free_ports(1)
        (home / "data").mkdir(parents=True)
        command, settings = {"minio": minio, "rclone": rclone, "seaweedfs": seaweedfs}[name](home, port)
        self.url, self.key = f"http://127.0.0.1:{port}", KEY
        self.process = start_server(command, settings, home, folder / f"{name}.out")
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
        stop_server(self.process)
