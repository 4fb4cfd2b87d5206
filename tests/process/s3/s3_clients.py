"""boto3 and the CLI, for the demo cluster whose demo.json is $DEMO. $SKERRY is the program."""

import json
import os
import subprocess
import time

import boto3
from botocore import UNSIGNED
from botocore.config import Config
from botocore.exceptions import ClientError

with open(os.environ["DEMO"]) as file:
    DEMO = json.load(file)


def cli(*words, fails=None):
    """Its JSON; or it fails, and says this."""
    run = subprocess.run([os.environ["SKERRY"], "--admin", DEMO["nodes"][0]["admin"], "-o", "json", *words],
                         capture_output=True, text=True)
    assert (run.returncode != 0 and fails in run.stdout + run.stderr) if fails else run.returncode == 0, run
    return None if fails else json.loads(run.stdout)


def client(node=0, key=DEMO["s3_key"], secret=DEMO["s3_secret"], attempts=8, signature="s3v4"):
    config = Config(signature_version=signature if key else UNSIGNED, retries={"total_max_attempts": attempts})
    return boto3.client("s3", endpoint_url=DEMO["nodes"][node]["s3"], region_name="us-east-1", config=config,
                        aws_access_key_id=key or "none", aws_secret_access_key=secret)


def user(name, *options):
    key = cli("s3", "key", "create", name, *options)
    s3 = client(0, key["id"], key["secret"])
    eventually(lambda: outcome(s3.list_buckets) == "OK")
    return s3


def outcome(call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "OK"


def refused(code, call, **arguments):
    got = outcome(call, **arguments)
    assert got == code, f"{got}, not {code}"


def read(s3, **arguments):
    return s3.get_object(**arguments)["Body"].read()


def eventually(test, seconds=60):
    end = time.monotonic() + seconds
    while not test():
        assert time.monotonic() < end, "timed out"
        time.sleep(0.2)
