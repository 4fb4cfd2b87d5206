"""Schedules, retention, health, and a run that outlives its leader, a CA rotation and a pool conversion."""

import subprocess

from sites import DIR, MIB, Site, noise, step, until

REPO = DIR / "repo"
site = Site("a", nodes=3, empty=True)
site("backup", "target", "add", "off", REPO, "--new-key", DIR / "key")
site("image", "create", "vm", "40M")
site.write("vm", (0, noise(1, MIB)))


def points():
    return [row["point"] for row in site("backup", "list", "off")]


def metrics():
    return subprocess.check_output(["curl", "-sf", site.node["metrics"]], text=True)


step("a schedule makes points, and keeps what its rules say")
site.refuses(2, "--keep", "backup", "schedule", "off", "--all", "--every", "1h", "--keep", "fortnightly=2")
site.refuses(2, "what to back up", "backup", "schedule", "off", "--every", "1h", "--keep", "last=2")
site("backup", "schedule", "off", "--all", "--every", "2s", "--keep", "last=2", "--yes")
first = until(points)[0]
assert len(until(lambda: (now := points())[0] > first and now)) == 2

step("a failing schedule raises BACKUP_LATE until it succeeds")
REPO.rename(DIR / "away")
until(lambda: "BACKUP_LATE" in site.checks())
assert 'skerry_cluster_backup_points{target="off"} 2' in metrics()
(DIR / "away").rename(REPO)
until(lambda: "BACKUP_LATE" not in site.checks())
site("backup", "schedule", "off", "--every", "none")

step("the key outlives the cluster's secret, and a conversion only costs a base")
site("ca", "rotate")
site("pool", "convert", "default", "--ec", "2+1")
assert site("backup", "run", "off")["counters"]["chunks"] == 0

step("a run shows its progress, and goes on where it was when its leader dies")
data = noise(2, 40 * MIB)
site.write("vm", (0, data))
site("backup", "target", "set", "off", "--rate", "2M")
leader = next(index for index, row in enumerate(site("node", "list")) if row["leader"])
site.index = (leader + 1) % 3
heads = len(list(REPO.glob("[!p]*/*")) + list(REPO.glob("points/*")))
name = site("backup", "run", "off", "--background")["name"]
until(lambda: len(list(REPO.glob("[!p]*/*")) + list(REPO.glob("points/*"))) > heads + 1)
assert any(job["name"] == name and job["percent"] > 0 for job in site("jobs"))
site("backup", "target", "set", "off", "--rate", "none")
site.kill(leader)
job = until(lambda: (row := site.job(name))["due_ms"] in (0, "0") and row)
assert job["problem"] == 0 and job["turn"] > 1 and int(job["bytes"]) < 30 * MIB, job

step("a restore that was stopped goes on where it was, and shows nothing until it is complete")
site("backup", "target", "set", "off", "--rate", "2M")
name = site("backup", "restore", "off", "vm", "--as", "again", "--background")["name"]
until(lambda: any(int(note["copy_done"]) > 0 for note in site.state("note")))
site("jobs", "pause", "restore")
assert [row["name"] for row in site("image", "list")] == ["vm"]
site("backup", "target", "set", "off", "--rate", "none")
assert site.run("backup", "work", name).returncode == 0
job = site.job(name)
assert job["problem"] == 0 and job["turn"] == 2 and int(job["bytes"]) < 30 * MIB and site.read("again") == data, job
