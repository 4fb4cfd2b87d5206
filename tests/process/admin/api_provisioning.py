"""What a platform's driver does: one-step creation, retries, pages, and deletion in any order. Run by api.sh."""

import concurrent.futures
import json
import pathlib
import subprocess
import sys
import time

import nbd
from admin_api import Api, path_of

SKERRY, DIR = sys.argv[1:]
MIB = 1 << 20
PORTS = json.loads(pathlib.Path(DIR, "n/ports").read_text())
api = Api(f"{DIR}/n.sock")


def cli(command, code=0):
    done = subprocess.run([SKERRY, "-o", "json", *command.split()], capture_output=True, text=True)
    assert done.returncode == code, done
    return json.loads(done.stdout or done.stderr)


def connect(name):
    client = nbd.NBD()
    client.connect_uri(f"nbd://{PORTS['nbd']}/{name}")
    return client


def is_refused(function, *arguments):
    try:
        function(*arguments)
    except nbd.Error:
        return True
    return False


def wait_for(get, expected):
    deadline = time.monotonic() + 60
    while (got := get()) != expected:
        assert time.monotonic() < deadline, (got, expected)
        time.sleep(0.2)


def names(rows):
    return [row["name"] for row in rows]


def space():
    pool = cli("df")["pools"][0]
    return pool["stored_bytes"], pool["hidden_bytes"], pool["trash_bytes"]


def a_parent_stays_hidden_until_its_last_user_goes():
    cli("image create parent 4M")
    writer = connect("parent")
    writer.pwrite(b"p" * MIB, 0)
    cli("snapshot create parent@s")
    writer.pwrite(b"q" * MIB, MIB)
    ref = cli("snapshot show parent@s")["ref"]
    cli("image clone parent@s first")
    cli("image delete parent --yes", 6)
    assert cli("image delete parent --yes --keep-snapshots")["hidden"]
    assert is_refused(writer.pwrite, b"r" * 4096, 0) and is_refused(connect, ref.split("@")[0])
    assert names(cli("image list")) == ["first"] and cli("trash list") == []
    assert [(row["name"], row["snapshots"]) for row in cli("image list --hidden")] == [("parent", 1)]
    cli("trash restore parent", 3)
    wait_for(space, (MIB, MIB, 0))

    cli("image create parent 1M")
    assert cli("snapshot list parent") == [] and names(cli("snapshot list")) == [ref]
    assert cli(f"snapshot show {ref}")["deleted_image"] == "parent"
    cli(f"image clone {ref} second")
    cli(f"snapshot delete {ref}")
    assert cli(f"image clone {ref} second --exist-ok")["source"] == ref
    cli("image delete first --yes --now")
    assert connect("second").pread(2 * MIB, 0) == b"p" * MIB + bytes(MIB)
    assert cli("image delete second --yes --any-order")["trash"]
    cli("trash purge second --yes")
    assert cli("image list --hidden") == []
    wait_for(space, (0, 0, 0))


def a_volume_can_go_before_its_clones():
    def url_of(volume):
        cli(f"export add {volume} 127.0.0.1 --any-port --squash none")
        port = PORTS["nfs"].split(":")[1]
        return f"nfs://127.0.0.1/{volume}/file?nfsport={port}&mountport={port}"

    assert cli("volume create home --size 9M --labels a=b")["id"] == cli("volume create home --size 9M --exist-ok")["id"]
    subprocess.run(["nfs-cp", __file__, url_of("home")], check=True)
    cli("snapshot create volume:home@s")
    ref = cli("snapshot show volume:home@s")["ref"]
    cli("volume clone home live --live --labels a=c")
    assert names(cli("volume list --label a=c")) == ["live"]
    assert "127.0.0.1" in cli("volume delete home --yes --any-order --if-unused", 6)["error"]["why"]
    assert cli("volume delete home --yes --if-unused", 6)["error"]["reason"] == "exported"
    assert cli("volume delete home --yes --keep-snapshots")["hidden"]
    assert cli("export list") == [] and cli("image list --hidden")[0]["used_bytes"] > 0
    clone = cli(f"volume clone {ref} home")
    assert (clone["source"], clone["size_bytes"]) == (ref, 9 * MIB)
    cli(f"snapshot delete {ref}")
    for volume in "live", "home":
        assert subprocess.check_output(["nfs-cat", url_of(volume)]) == pathlib.Path(__file__).read_bytes()
        cli(f"volume delete {volume} --yes")
    assert cli("image list --hidden") == []


def an_image_in_use_is_spared_and_its_users_are_named():
    cli("image create busy 1M")
    reader = connect("busy")
    address = cli("client list busy")[0]["client"]
    [dependent] = api("GET", "images/busy/dependents")["dependents"]
    assert (dependent["kind"], dependent["running"]) == ("nbd", True)
    assert f"nbd {dependent['name']} (busy)" in cli("image delete busy", 6)["error"]["why"]
    assert address in cli("image delete busy --yes --if-unused", 6)["error"]["why"]
    assert cli("image delete busy --yes --if-unused", 6)["error"]["reason"] == "has_clients"
    reader.shutdown()
    wait_for(lambda: cli("client list busy"), [])
    cli("image attach busy 10.1.2.3")
    for options in "", "--yes --if-unused":
        assert "10.1.2.3" in cli(f"image delete busy {options}", 6)["error"]["why"]
    assert cli("image delete busy --yes --if-unused", 6)["error"]["reason"] == "attached"
    cli("image detach busy --all")
    for _ in range(2):
        api("POST", "images/busy/delete", {"if_unused": True, "now": True}, key="deletion")
    cli("image delete busy --yes --if-unused", 3)


def labels_and_access_come_with_the_image_or_nothing_does():
    labels = "claim=" + "x" * 505
    cli(f"image create ruled 1M --labels {labels} --access read --allow fd00::/8,key:backup=read --writers one")
    image = api("GET", "images/ruled")
    assert (image["labels"], image["read_only"], image["writers"]) == (labels, True, "one")
    assert image["allowed"] == [{"who": "fd00::/8", "access": "write"}, {"who": "key:backup", "access": "read"}]
    assert cli("image clone ruled shut --live --closed --size 2M")["size_bytes"] == 2 * MIB
    assert is_refused(connect, "ruled") and is_refused(connect, "shut")
    for options in f"--labels {labels}x", "--allow nobody", "--closed --writers many", "--size 4K":
        cli(f"image clone ruled never --live {options}", 2)
    api("POST", "images", {"name": "never", "size_bytes": MIB, "allow": [1]}, status=400)
    cli("image show never", 3)


def every_step_can_be_repeated():
    body = {"name": "again", "size_bytes": MIB, "exist_ok": True}
    with concurrent.futures.ThreadPoolExecutor() as threads:
        assert len(set(threads.map(lambda _: api("POST", "images", body)["ref"], range(5)))) == 1
    for _ in range(2):
        cli("image resize again 2M")
        cli("snapshot create again@s --exist-ok")
        cli("image clone again@s of-snapshot --exist-ok")
        cli("image clone again of-live --live --exist-ok")
        api("POST", "images/again/clone", {"name": "keyed"}, status=201, key="clone")
    for other in "create again 1M", "create of-live 2M", "clone again@s of-live", "clone again of-snapshot --live":
        cli(f"image {other} --exist-ok", 4)
    cli("image create again 2M", 4)


def a_live_clone_is_one_moment_of_an_image_under_writes():
    cli("image create running 1M")
    writer = connect("running")
    writer.pwrite(bytes(4096), 0)
    count = 0
    with concurrent.futures.ThreadPoolExecutor() as threads:
        clone = threads.submit(cli, "image clone running moment --live")
        while not clone.done():
            count += 1
            for offset in 0, MIB // 2:
                writer.pwrite(count.to_bytes(4096, "big"), offset)
    writer.pwrite(b"later".ljust(4096), 0)
    first, second = (int.from_bytes(connect("moment").pread(4096, at), "big") for at in (0, MIB // 2))
    assert first <= count and first - second in (0, 1) and cli("snapshot list running") == []


def pages_list_each_row_once():
    for n in 3, 0, 4, 1, 2:
        api("POST", "images", {"name": f"page/{n}", "size_bytes": MIB, "labels": f"odd={n % 2},paged"})
    api("POST", "snapshots", {"name": "s", "images": ["page/0", "page/2", "page/3"]})
    assert names(cli("image list --label paged,odd=0 --limit 2")) == ["page/0", "page/2"]
    assert names(cli("image list --prefix page/ --limit 2")) == ["page/0", "page/1"]
    api("DELETE", path_of("images", "page/1"))
    assert names(cli("image list --prefix page/ --limit 2 --after page/1")) == ["page/2", "page/3"]
    assert names(cli("image list --prefix page/ --limit 2 --after page/3")) == ["page/4"]
    assert cli("image list --pool none") == []
    page = cli("snapshot list --prefix page/ --limit 2")
    assert names(page + cli(f"snapshot list --label odd --after {page[1]['ref']}")) == ["page/3@s", "page/0@s", "page/2@s"]
    assert names(api("GET", "images?17&t=1700000000")) == names(api("GET", "images"))
    for query in "limit=0", "prefix=%", "prefix=a&prefix=b", "prefix=" + "x" * 5000:
        api("GET", f"images?{query}", status=400)


def a_pool_with_a_hidden_parent_can_be_converted():
    cli(f"disk add {DIR}/disk2 --size 256M")
    cli(f"disk add {DIR}/disk3 --size 256M")
    cli("pool create old --replicas 1 --domain osd --pgs 2")
    cli("image create base 1M --pool old")
    connect("base").pwrite(b"b" * 4096, 0)
    cli("snapshot create base@s")
    ref = cli("image clone base@s heir")["source"]
    cli("image delete base --yes --keep-snapshots")
    convert = f"--dir {DIR}/n pool convert old --ec 2+1 --flatten"
    assert "kept snapshots" in cli(convert, 6)["error"]["message"]
    cli(f"snapshot delete {ref}")
    cli(convert)
    assert connect("heir").pread(4096, 0) == b"b" * 4096 and cli("image list --hidden") == []


a_parent_stays_hidden_until_its_last_user_goes()
a_volume_can_go_before_its_clones()
an_image_in_use_is_spared_and_its_users_are_named()
labels_and_access_come_with_the_image_or_nothing_does()
every_step_can_be_repeated()
a_live_clone_is_one_moment_of_an_image_under_writes()
pages_list_each_row_once()
a_pool_with_a_hidden_parent_can_be_converted()
