"""Files are browsed, found, restored into their volume, and extracted without a cluster."""

import json
import os
import shutil
import signal
import subprocess
import urllib.error
import urllib.request

from nfs_tree import CHARACTER, FIFO, SOCKET, Volume, assert_same, local_tree
from sites import DIR, KIB, MIB, SKERRY, Site, noise, step, until

KEY, REPO, OUT = DIR / "key", DIR / "repo", DIR / "out"
STAGING = b".skerry-restore"
ODD = {b"\x1b[2Jescape\n": r"\x1b[2Jescape\x0a", b"latin\xe9": r"latin\xe9", b"back\\x41": r"back\\x41", b"n" * 255: "n" * 255,
       "c1\u009b\u202e".encode(): r"c1\xc2\x9b\xe2\x80\xae", "grüße <b>".encode(): "grüße <b>", b"...": "...", b"-rf": "-rf"}
site = Site("site")
OUT.mkdir()


def restore(path, *words):
    return site("backup", "restore", "off", "volume:home", "--path", path, *words)


def error_of(exit_code, *words):
    done = site.run("-o", "json", *words, text=True)
    assert done.returncode == exit_code, done
    return json.loads(done.stdout)["error"]


def refusal(exit_code, path, *words):
    return error_of(exit_code, "backup", "restore", "off", "volume:home", "--path", path, *words)


def extract(*words, exit_code=0):
    done = subprocess.run([SKERRY, "backup", "extract", REPO, "--key", KEY, *map(str, words)], capture_output=True, timeout=120)
    assert done.returncode == exit_code, done
    return done


def get(token, path):
    url = site.demo["console"].split("#")[0] + "api/v1/" + path
    request = urllib.request.Request(url, headers={"Authorization": f"Bearer {token}"})
    try:
        return 200, urllib.request.urlopen(request).read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()


step("a tree with every kind of node, and odd names")
site.share("home")
home = Volume(site, "home")
for directory in b"top", b"top/sub", b"top/empty", b"top/odd", b"many", b"big":
    home.mkdir(directory)
for name, size in (b"none", 0), (b"inline", 100), (b"block", 4096), (b"spilled", 4097), (b"large", 3 * MIB + 1):
    home.create(b"top/" + name, (0, noise(size, size)))
home.client.cut(home.create(b"top/sparse", (5, b"start"), ((1 << 40) - 9, b"end")), 1 << 40)
cut = home.create(b"top/cut", (0, noise(1, 200 * KIB)))
home.client.cut(cut, 70 * KIB)
home.client.cut(cut, 300 * KIB)
home.link(b"top/large", b"top/sub/same")
home.link(b"top/inline", b"top/inline2")
home.link(b"top/spilled", b"outside")
home.symlink(b"top/away", bytes(OUT))
home.symlink(b"top/sub/up", b"../../..\x1b")
home.mknod(b"top/fifo", FIFO)
home.mknod(b"top/socket", SOCKET)
home.mknod(b"top/device", CHARACTER, 1, 3)
for number, name in enumerate(ODD):
    home.create(b"top/odd/" + name, (0, noise(number, 5000)))
deep = b"top"
for _ in range(20):  # longer than PATH_MAX
    deep += b"/" + b"d" * 250
    home.mkdir(deep)
home.create(deep + b"/leaf", (0, b"deep"))
XATTRS = {b"": {b"empty": b""}, b"/sub": {b"of a directory": b"\0"}, b"/large": {b"n" * 120 + b"%d" % n: b"v" for n in range(3)},
          b"/inline": {b"latin\xe9": noise(3, 1000)}}
for path, xattrs in XATTRS.items():
    for name, value in xattrs.items():
        home.set_xattr(b"top" + path, name, value)
LABELS = {b"%0255d" % number: b"%d" % number for number in range(128)}  # more than one listing holds
home.create(b"labelled")
for name, value in LABELS.items():
    home.set_xattr(b"labelled", name, value)
home.change(b"top/large", 0o6750, 1000, 2000)
home.change(b"top/sub", 0o2500, 7, 8, time=2_000_000_000)
home.change(b"top", 0o555, 1000, 1000)
for number in range(1100):
    home.create(b"many/%d" % number, *[(0, noise(number, 6000))] * (number % 5 == 0))
home.create(b"big/data", (0, noise(2, 24 * MIB)))
home.create(b"secret-name", (0, b"first"))
site("image", "create", "vm", "1M")
top, many, big = home.tree(b"top"), home.tree(b"many"), home.tree(b"big")
site("backup", "target", "add", "off", REPO, "--new-key", KEY)
first = site("backup", "run", "off", "--all")["point"]
second = site("backup", "run", "off", "--all")["point"]
home.remove(b"secret-name")
site("image", "delete", "vm", "--now", "--yes")
third = site("backup", "run", "off", "--all")["point"]

step("browsing")
listing = site("backup", "browse", "off", "--point", first)
assert {(row["name"], row["kind"]) for row in listing["entries"]} == {
    ("vm", "image"), ("volume:home", "volume"), ("volume:s3", "buckets"),
    *((f"bucket:{row['name']}", "bucket") for row in site("bucket", "list"))}
rows = {row["name"]: row for row in site("backup", "browse", "off", "volume:home", "/top/")["entries"]}
assert rows.keys() == {name.decode() for name in home.names(b"top")}
assert rows["large"] == {"name": "large", "kind": "file", "size_bytes": 3 * MIB + 1, "mode": "6750", "uid": 1000, "gid": 2000,
                         "modified": "2001-09-09T01:46:40Z"}
assert rows["away"]["target"] == str(OUT)
assert [row["name"] for row in site("backup", "browse", "off", "volume:home", "many")["entries"]] == list(map(str, range(1100)))
assert [row["name"] for row in site("backup", "browse", "off", "volume:home", "top/odd")["entries"]] == list(ODD.values())
assert len(site("backup", "browse", "off", "volume:home", "top" + ("/" + "d" * 250) * 12)["entries"]) == 1
for directory in "top/odd", "top/sub":
    shown = site.run("backup", "browse", "off", "volume:home", directory).stdout.decode()
    assert all(line.isprintable() for line in shown.split("\n")) and "\\x1b" in shown
    assert extract("volume:home", "--list", "--path", directory).stdout.decode() == shown
for path, exit_code, code in [("top/../top", 2, "invalid_value"), ("a\\b", 2, "invalid_value"),
                              ("a\\x00", 2, "invalid_value"), ("n" * 256, 2, "invalid_value"),
                              ("top/away/x", 3, "not_in_backup"), ("top/large/x", 3, "not_in_backup")]:
    assert error_of(exit_code, "backup", "browse", "off", "volume:home", path)["code"] == code
    assert refusal(exit_code, path)["code"] == code
assert error_of(3, "backup", "browse", "off", "--point", 99)["code"] == "no_restore_point"

step("finding")
for place in ["vm"], ["volume:home", "secret-name"]:
    assert [row["point"] for row in site("backup", "find", "off", *place)] == [second, first]
assert [row["point"] for row in site("backup", "find", "off", "volume:home", r"top/odd/latin\xe9")] == [third, second, first]
assert error_of(3, "backup", "find", "off", "volume:home", "never")["code"] == "not_in_backup"
for error in error_of(3, "backup", "restore", "off", "vm"), refusal(3, "secret-name"):
    assert error["code"] == "not_in_backup" and error["action"].endswith(f"--point {second}"), error

step("a deleted file comes back under its name, and others beside their originals")
job = restore("secret-name", "--point", second)
assert site.get_file("home/secret-name") == b"first" and home.stat(b"secret-name")["links"] == 1
assert job["counters"]["received_bytes"] < 4 * MIB, job
assert refusal(4, "secret-name", "--point", second)["code"] == refusal(4, "top/inline", "--as", "empty")["code"] == "exists"
assert refusal(4, "top/sub", "--as", "empty")["code"] == "exists"
restore("top", "--as", "top-old")
assert_same(home.tree(b"top-old"), top)
assert_same(home.tree(b"top"), top)
assert {path: home.xattrs(b"top-old" + path) for path in XATTRS} == XATTRS
restore("labelled", "--as", "labelled-old")
assert home.xattrs(b"labelled-old") == LABELS
assert home.stat(b"top-old/sparse")["used"] < MIB and home.stat(b"top-old/large")["atime"] == home.stat(b"top/large")["atime"]
assert home.stat(b"top-old/spilled")["links"] == 1
assert restore("many", "--as", "/big/many")["counters"]["requests"] < 40
assert_same(home.tree(b"big/many"), many)
restore(r"top/odd/latin\xe9", "--as", r"again\xff")
assert_same(home.tree(b"top/odd/again\xff"), home.tree(b"top/odd/latin\xe9"))
restore("top/away", "--as", "/link")
assert_same(home.tree(b"link"), home.tree(b"top/away"))
home.symlink(b"into", b"top")
site("snapshot", "create", "volume:home@s")
for path in "/into/x", "/missing/x", "/.snapshot/s/x":
    assert refusal(3, "top/inline", "--as", path)["code"] == "not_found"
for path in "../x", "..", ".", "/", "n" * 256:
    assert refusal(2, "top/inline", "--as", path)["code"] == "invalid_value"
assert not home.has(STAGING)

step("a clone has the extended attributes of its snapshot, and changes only its own")
home.set_xattr(b"top/sub", b"later", b"than the snapshot")
site("volume", "clone", "home@s", "twin")
site("export", "add", "twin", "127.0.0.1", "--squash", "none", "--any-port")
twin = Volume(site, "twin")
assert {path: twin.xattrs(b"top" + path) for path in XATTRS} == XATTRS
twin.set_xattr(b"top", b"empty", b"no longer")
assert twin.xattrs(b"top") == {b"empty": b"no longer"} and home.xattrs(b"top") == XATTRS[b""]

step("a point that has carried the volume over says so")
site("image", "create", "other", "1M")
site("backup", "run", "off", "other")
assert "older than the point" in restore("top/inline", "--as", "/stale")["result"] and "older" not in job["result"]

step("a staging directory that a user has made is not used, and a full volume is left as it was")
home.mkdir(STAGING)
home.change(STAGING, 0o700, 1000, 1000)
assert refusal(4, "top/inline", "--as", "x")["code"] == "exists"
home.remove(STAGING)
names = home.names()
site("volume", "set", "home", "--size", "48M")
assert refusal(1, "big", "--as", "full")["code"] == "write_failed" and home.names() == names
site("volume", "set", "home", "--size", "none")

step("only admins see names")
viewer, operator, admin = (site("user", "create", f"a-{role}", "--role", role)["token"] for role in ("viewer", "operator", "admin"))
for route in "contents?object=volume:home&point=1", "matches?object=volume:home&path=secret-name":
    assert [get(token, f"backup-targets/off/{route}")[0] for token in (viewer, operator, admin)] == [403, 403, 200]
assert get(admin, "backup-targets/off/contents?object=%ff")[0] == get(admin, "backup-targets/off/matches")[0] == 400
for route in "backup-jobs", "jobs", "events", "status":
    status, body = get(viewer, route)
    assert status == 200 and b"secret-name" not in body and b"top-old" not in body, (route, body)

step("nothing is visible before it is complete: after a killed worker, and after a cancellation")
site("backup", "target", "set", "off", "--rate", "8M")


def begin(name):
    job = restore("big", "--as", name, "--point", first, "--background")["name"]
    until(lambda: home.has(STAGING) and any(home.names(STAGING + b"/" + draft) for draft in home.names(STAGING)))
    assert not home.has(name.encode())
    return job


def worker():
    return int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(site.pid(0))]))


job = begin("killed")
os.kill(worker(), signal.SIGKILL)
assert not home.has(b"killed")
until(lambda: int(site.job(job)["due_ms"]) == 0, 30)
assert site.job(job)["turn"] == 2 and not home.has(STAGING)
assert_same(home.tree(b"killed"), big)
site("jobs", "cancel", begin("cancelled"))
until(lambda: not home.has(STAGING), 30)
job = begin("frozen")
site.freeze_worker()
site("jobs", "cancel", job)
site("backup", "target", "set", "off", "--rate", "none")
restore("top/inline", "--as", "/sweeper")
assert home.names() == names | {b"killed", b"sweeper"}
site("volume", "check", "home")
site.stop()

step("on another cluster, whose node dies while it owns the volume")
site = Site("three", nodes=3)
site.share("home")
until(lambda: json.loads(site.run("-o", "json", "status").stdout)["raft"]["voters"] == 3)
owner = int(until(lambda: site("volume", "show", "home")["owner"])[1:]) - 1
site.index = (owner + 1) % 3
home = Volume(site, "home")
site("backup", "target", "add", "off", REPO, "--key", KEY, "--rate", "8M")
job = begin("survivor")
site.kill(owner)
until(lambda: home.has(b"survivor"), 60)
assert_same(home.tree(b"survivor"), big)
site.stop()

step("without a cluster")
extract("volume:home", OUT / "top", "--path", "top", exit_code=0 if os.geteuid() == 0 else 8)
if os.geteuid() == 0:
    assert_same(local_tree(OUT / "top"), top)
    for path, xattrs in XATTRS.items():
        assert all(os.getxattr(bytes(OUT / "top") + path, b"user." + name) == value for name, value in xattrs.items())
    # With their prefix, these names are too long for Linux.
    assert b"skipped: labelled" in extract("volume:home", DIR / "labelled", "--path", "labelled", exit_code=8).stderr
assert (OUT / "top/sparse").stat().st_blocks < 1000 and (OUT / "top/spilled").stat().st_nlink == 1
extract("volume:home", OUT / "top", "--path", "top", exit_code=4)
extract("volume:home", OUT / "one", "--path", "secret-name", "--point", first)
assert (OUT / "one").read_bytes() == b"first"
assert extract("volume:home", "-", "--path", "top/cut").stdout == noise(1, 200 * KIB)[:70 * KIB] + bytes(230 * KIB)
assert f"--point {second}".encode() in extract("volume:home", "-", "--path", "secret-name", exit_code=3).stderr
extract("volume:home", "-", "--path", "top", exit_code=2)
extract("volume:home", exit_code=2)

step("a directory that takes the name of the unfinished result is left alone")
SHARED = DIR / "shared"
while True:  # until the command is stopped in time
    SHARED.mkdir()
    process = subprocess.Popen([SKERRY, "backup", "extract", REPO, "--key", KEY, "volume:home", SHARED / "big", "--path", "big"])
    while process.poll() is None and not (SHARED / "big.unready/tree").exists():
        pass
    process.send_signal(signal.SIGSTOP)
    if process.poll() is None and (SHARED / "big.unready/tree").exists():
        break
    process.send_signal(signal.SIGCONT)
    assert process.wait() == 0
    shutil.rmtree(SHARED)
(SHARED / "big.unready").rename(SHARED / "moved")
(SHARED / "big.unready/precious").mkdir(parents=True)
process.send_signal(signal.SIGCONT)
assert process.wait() == 0 and (SHARED / "big/data").exists() and (SHARED / "big.unready/precious").exists()

if os.geteuid() == 0:
    step("another user gets neither devices nor set-user-id files")
    OWN = DIR / "own"
    shutil.copytree(REPO, OWN / "repo")
    for file in SKERRY, KEY:
        shutil.copy(file, OWN)
    subprocess.run(["chown", "-R", "65534", OWN], check=True)
    DIR.chmod(0o711)
    words = "-o json backup extract repo volume:home top --path top --key key".split()
    done = subprocess.run(["./skerry", *words], cwd=OWN, user=65534, capture_output=True)
    assert done.returncode == 8 and [row["path"] for row in json.loads(done.stdout)["skipped"]] == ["top/device"], done
    assert [(OWN / path).stat().st_mode & 0o7777 for path in ("top", "top/large")] == [0o555, 0o750]
    assert not (OWN / "top.unready").exists()

step("damage fails an extraction, and leaves nothing; a salvage names the file")
with max((REPO / "packs").iterdir(), key=lambda pack: pack.stat().st_size).open("r+b") as pack:
    pack.seek(-MIB, os.SEEK_END)
    pack.write(b"these bytes are not authentic")
assert json.loads(extract("volume:home", OUT / "all", "-o", "json", exit_code=1).stdout)["error"]["code"] == "backup_damaged"
assert sorted(os.listdir(OUT)) == ["one", "top"]
lost = json.loads(extract("volume:home", OUT / "all", "--salvage", "-o", "json", exit_code=8).stdout)["lost"]
assert [row["path"] for row in lost] == ["big/data"] and (OUT / "all/top/large").read_bytes() == noise(3 * MIB + 1, 3 * MIB + 1)
