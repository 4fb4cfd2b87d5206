"""Repeating a schedule does nothing, and neither a quota nor a deletion stops the backup of others."""

import json
import subprocess

from sites import DIR, MIB, Site, noise, step, until

site = Site("a")
site("backup", "target", "add", "off", DIR / "repo", "--new-key", DIR / "key")
for name in "one", "two":
    site("image", "create", name, "4M")


def standing(kind):
    """The job's row in the state, once it has nothing to do."""
    return site.job(until(lambda: (job := site.target("off")[kind])["state"] == "waiting" and job)["name"])


def post_schedule(**body):
    subprocess.run(["curl", "-sSf", "--unix-socket", site.node["admin"], "-H", "Content-Type: application/json",
                    "-d", json.dumps(body), "http://skerry/api/v1/backup-targets/off/schedule"], check=True, stdout=subprocess.DEVNULL)


def hidden_snapshots(image):
    (row,) = [row for row in site.state("image") if row["name"] == image]
    return [snapshot for snapshot in site.state("snapshot") if snapshot["image"] == row["id"]]


def run_while(disturb, image, *selection):
    """Slows a run down, and disturbs it once it has taken a new snapshot of the image."""
    before = hidden_snapshots(image)
    site("backup", "target", "set", "off", "--rate", "6M")
    name = site("backup", "run", "off", *selection, "--background")["name"]
    until(lambda: len(hidden_snapshots(image)) > len(before) and int(site.job(name)["bytes"]) > 0)
    disturb()
    site("backup", "target", "set", "off", "--rate", "none")
    job = until(lambda: int((row := site.job(name))["due_ms"]) == 0 and row)
    assert job["problem"] == 0, job


step("an unchanged schedule stays as it is, however it is spelled")
SCHEDULE = ["backup", "schedule", "off", "one", "two", "--every", "365d", "--keep", "last=2,daily=1"]
VERIFY = ["backup", "verify", "off", "--every", "365d"]
site(*SCHEDULE)
schedule = standing("schedule")
site(*VERIFY)
verification = standing("verification")
site(*SCHEDULE)
site(*VERIFY)
post_schedule(keep="daily=1,last=2", together=False, every_seconds=365 * 86400, names=["two", "one"])
assert standing("schedule") == schedule and standing("verification") == verification
assert len(site("backup", "list", "off")) == 1

step("a changed one runs at once")
site(*SCHEDULE, "--together")
assert standing("schedule")["point"] > schedule["point"]
site("backup", "schedule", "off", "--every", "none")

step("a pool at its quota stops neither its own backup, nor that of other buckets")
site("pool", "create", "acme")
site("volume", "create", "s3/acme", "--buckets", "--pool", "acme")
site("bucket", "create", "acme-data", "--pool", "acme")
site("bucket", "create", "bolt-data")
site.s3().put_object(Bucket="acme-data", Key="large", Body=noise(1, 96 * MIB))
site.s3().put_object(Bucket="bolt-data", Key="today", Body=b"x")
site("pool", "set", "acme", "--quota", "96M")
until(lambda: "POOL_QUOTA" in site.checks())
site("backup", "target", "set", "off", "--rate", "12M")
site("backup", "run", "off", "volume:s3")
for bucket, key in ("acme-data", b"large"), ("bolt-data", b"today"):
    assert key in site.run("backup", "browse", "off", f"bucket:{bucket}").stdout
until(lambda: any("pool acme needs space" in json.dumps(event) for event in site("events")))

step("a member that is deleted while it is read does not fail its group")
site("image", "create", "short-lived", "96M")
site.write("short-lived", (0, noise(2, 96 * MIB)))
for name in "one", "two":
    site.write(name, (0, noise(name, 4 * MIB)))
for name in "one", "short-lived", "two":
    site("image", "set", name, "--labels", "team=web")
run_while(lambda: site("image", "delete", "short-lived", "--now", "--yes"), "short-lived", "--label", "team=web", "--together")
for name in "one", "two":
    assert site.restored("off", name) == noise(name, 4 * MIB)
