"""The scenarios of lockout.sh: `lockout.py DEMO_DIR TEST_PROGRAMS_DIR [SCENARIO]...`."""

import contextlib
import errno
import http.client
import json
import os
import pathlib
import socket
import subprocess
import sys
import time
import traceback
import urllib.parse

import nbd
import nvme_host as nvme

FOLDER, PROGRAMS = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2])
A, B = "10.0.0.7", "10.0.0.8"
BLOCK = 4096
demo = nvme.Demo(FOLDER)
SKERRY = demo.nodes[0]["argv"][0]
cleanup = contextlib.ExitStack()
scenarios = []


def scenario(function):
    scenarios.append(function)


def wait_for(condition):
    deadline = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)


def start(*argv, **options):
    process = cleanup.enter_context(subprocess.Popen(argv, text=True, **options))
    cleanup.callback(process.kill)
    return process


def lockouts(image):
    return {row["host"]: row["cause"] for row in demo.cli(f"image attachments {image}").get("locked_out", [])}


class Guest:
    """An NBD client, of a node's port or of a mapping's socket."""

    def __init__(self, image, host=None, node=0, path=None):
        self.nbd = nbd.NBD()
        self.nbd.set_export_name(image)
        if path:
            self.socket = socket.socket(socket.AF_UNIX)
            self.socket.connect(str(path))
        else:
            url = urllib.parse.urlparse(demo.nodes[node]["nbd"])
            self.socket = socket.create_connection((url.hostname, url.port), source_address=(host, 0))
        with self.socket:
            self.nbd.connect_socket(os.dup(self.socket.fileno()))

    def write(self, byte):
        self.nbd.pwrite(byte * BLOCK, 0)
        return self

    def read(self):
        return self.nbd.pread(BLOCK, 0)[:1]

    def write_is_refused(self):
        try:
            self.write(b"!")
        except nbd.Error as error:
            return error.errnum == errno.EPERM
        return False

    def quit(self):
        self.nbd.shutdown()

    def lose_connection(self):
        self.nbd = None


def is_refused(*args, **options):
    try:
        Guest(*args, **options).quit()
    except nbd.Error as error:
        return "policy" in error.string
    return False


def on_node(node, *words):
    return [SKERRY, "--dir", demo.nodes[node]["dir"], *map(str, words)]


def serve(node, image, *, vhost=False):
    """Starts a mapping or vhost server on that node's host, and returns its socket and its process."""
    path = FOLDER / f"{image}-{node}.sock"
    words = ("vhost", image, path) if vhost else ("map", image, "--foreground", "--socket", path)
    process = start(*on_node(node, *words), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    assert "served at" in process.stdout.readline()
    return path, process


@scenario
def a_takeover_goes_in_one_direction():
    for node in 0, 1:
        image = demo.cli(f"image create taken{node} 4M")["name"]
        first, second = Guest(image, A).write(b"a"), Guest(image, B, node).write(b"b")
        assert first.write_is_refused()
        first.lose_connection()
        assert all(is_refused(image, A, gateway) for gateway in range(3))
        assert second.read() == b"b" and lockouts(image) == {A: "takeover"}
        assert demo.cli(f"image admit {image} {A}")["locked_out"] == []
        Guest(image, A).write(b"c")
        assert second.write_is_refused()


@scenario
def a_refusal_names_the_command_that_lets_the_host_in():
    demo.cli("image create told 4M")
    holder = Guest("told", "127.0.0.1").write(b"a")
    demo.cli("image fence told")
    info = ["qemu-img", "info", demo.nodes[1]["nbd"] + "/told"]
    refusal = subprocess.run(info, capture_output=True, text=True).stderr
    demo.cli(refusal[refusal.index("image admit"):].splitlines()[0])
    subprocess.run(info, stdout=subprocess.DEVNULL, check=True)
    assert holder.write_is_refused()


@scenario
def hosts_alternate_with_many_writers():
    demo.cli("image create many 4M --writers many")
    first, second = Guest("many", A), Guest("many", B, 1)
    for _ in range(2):
        assert first.write(b"a") and second.write(b"b") and first.read() == b"b"


@scenario
def a_fenced_or_rolled_back_host_stays_out():
    for cause, command in ("fence", "image fence fence"), ("rollback", "snapshot rollback rollback@s --yes"):
        demo.cli(f"image create {cause} 4M")
        demo.cli(f"snapshot create {cause}@s")
        Guest(cause, A).write(b"a").lose_connection()
        demo.cli(command)
        assert is_refused(cause, A, 2)
        assert lockouts(cause) == {A: cause} and Guest(cause, B, 1).write(b"b").read() == b"b"


@scenario
def a_reconnect_gets_no_other_image():
    for image, command in ("trashed", "image delete trashed --yes"), ("erased", "image delete erased --yes --now"):
        demo.cli(f"image create {image} 4M")
        writer, reader = Guest(image, A).write(b"a"), Guest(image, B)
        demo.cli(command)
        writer.lose_connection()
        reader.lose_connection()
        demo.cli(f"image create {image} 4M")
        assert is_refused(image, A, 1) and is_refused(image, B, 1)
        assert lockouts(image) == {A: "name_reused", B: "name_reused"}
        demo.cli(f"image admit {image} --all")
        assert Guest(image, A).read() == b"\0"


@scenario
def a_renamed_image_lends_its_name_to_no_other():
    demo.cli("image create renamed 4M")
    Guest("renamed", A).write(b"a").lose_connection()
    wait_for(lambda: not demo.cli("client list renamed"))
    assert "has_clients" in demo.cli("image rename renamed aside", fails=True)
    demo.cli("image rename renamed aside --force")
    demo.cli("image create renamed 4M")
    assert is_refused("renamed", A) and Guest("aside", A).read() == b"a"


@scenario
def a_guest_that_reconnects_during_a_switch_can_write():
    def get(path):
        api.request("GET", f"/api/v1/{path}")
        return json.load(api.getresponse())

    def show():
        return get("images/switching?usage=false")

    api = http.client.HTTPConnection("localhost")
    api.sock = cleanup.enter_context(socket.socket(socket.AF_UNIX))
    api.sock.connect(demo.nodes[0]["admin"])
    demo.cli("pool create other --pgs 8")
    demo.cli("image create switching 24M")
    guest = Guest("switching", A)
    guest.nbd.pwrite(b"0" * (24 << 20), 0)
    demo.cli("image move switching --pool other --background")
    while not get("snapshots?image=switching&usage=false"):
        time.sleep(0.002)
    guest.nbd.pwrite(b"a" * (6 << 20), 0)  # copying this prolongs the freeze, which may still be missed
    guest.lose_connection()
    while not (image := show())["read_only"] and image["move"]:
        assert image["move"]["state"] != "held_up", image
    guest = Guest("switching", A)
    assert guest.read() == b"a" and guest.write(b"b").read() == b"b"
    wait_for(lambda: (show()["move"] or {"state": "waiting"})["state"] == "waiting")
    guest.write(b"c").quit()
    wait_for(lambda: show()["pool"] == "other")
    assert not lockouts("switching") and Guest("switching", A).read() == b"c"


@scenario
def migration_and_failover_need_no_operator():
    demo.cli("image create moving 4M")
    source = Guest("moving", A).write(b"a")
    Guest("moving", B, 1).quit()  # a migration that fails
    for node in 1, 2, 0:
        source.lose_connection()
        source = Guest("moving", A, node).write(b"a")
    for host in B, A, B:
        target = Guest("moving", host, 1).write(b"t")
        source.quit()
        source = target
    source.quit()
    wait_for(lambda: all(row["name"] != "moving" for row in demo.cli("meta dump")["writer"]))


@scenario
def a_mapping_stays_out_until_it_is_unmapped():
    demo.cli("image create mapped 4M")
    (here, process), (there, _) = serve(0, "mapped"), serve(1, "mapped")
    Guest("mapped", path=here).write(b"a").lose_connection()
    process.kill()
    process.wait()
    _, process = serve(0, "mapped")
    first = Guest("mapped", path=here).write(b"a")
    second = Guest("mapped", path=there).write(b"b")
    assert first.write_is_refused()
    first.lose_connection()
    assert is_refused("mapped", path=here)
    process.terminate()
    process.wait()
    serve(0, "mapped")
    assert is_refused("mapped", path=here) and second.read() == b"b"
    subprocess.run(on_node(0, "unmap", "mapped"), stdout=subprocess.DEVNULL, check=True)
    assert lockouts("mapped") == {}


@scenario
def attaching_again_lets_a_host_in():
    demo.cli("image create shared 4M --closed")
    for host in A, B:
        demo.cli(f"image attach shared {host} --shared")
    first, second = Guest("shared", A).write(b"a"), Guest("shared", B, 1).write(b"b")
    assert first.write_is_refused() and is_refused("shared", A)
    demo.cli(f"image attach shared {A} --shared")
    Guest("shared", A).write(b"c")
    assert second.write_is_refused()
    assert demo.cli(f"image detach shared {B}")["locked_out"] == []


@scenario
def an_nvme_host_stays_out_until_it_shuts_its_paths_down():
    other = nvme.HOST + "2"
    subsystem = demo.create("nvme")
    source = nvme.Controller(demo.portals[0], subsystem).promoted()
    assert source.write(b"a" * BLOCK) == 0
    target = nvme.Controller(demo.portals[1], demo.attach("nvme", "--shared", other), other).promoted()
    assert target.write(b"b" * BLOCK) == 0
    source.close()
    paths = [nvme.Controller(demo.portals[2], subsystem).promoted(), nvme.Controller(demo.portals[0], subsystem)]
    assert paths[0].write(b"!" * BLOCK) == nvme.WRITE_PROTECTED and target.read() == b"b" * BLOCK
    for path in paths:
        assert lockouts("nvme") == {nvme.HOST: "takeover"}
        path.admin.ok(nvme.FABRICS, (0, 0x14, 0x464001), nsid=0)  # CC.SHN
        path.close()
    wait_for(lambda: not lockouts("nvme"))
    assert nvme.Controller(demo.portals[0], subsystem).promoted().write(b"c" * BLOCK) == 0


@scenario
def a_vhost_guest_stays_out():
    demo.cli("image create guest 64M")
    path, _ = serve(0, "guest", vhost=True)
    guest = start(PROGRAMS / "vhost_client", path, "use", FOLDER / "never", stderr=subprocess.DEVNULL)
    wait_for(lambda: any(client["writer"] for client in demo.cli("client list guest")))

    def take_over():
        with contextlib.suppress(nbd.Error):
            return Guest("guest", B).write(b"b")

    wait_for(take_over)
    assert guest.wait(20) != 0
    look = [PROGRAMS / "vhost_client", path, "look"]
    assert subprocess.run(look, capture_output=True).returncode != 0 and lockouts("guest") == {"n1": "takeover"}
    demo.cli("image admit guest n1")
    wait_for(lambda: subprocess.run(look, capture_output=True).returncode == 0)


@scenario
def a_program_that_reopens_its_image_stays_out():
    demo.cli("image create library 4M")
    words = demo.nodes[0]["dir"], "library"
    program = start(PROGRAMS / "library", "lose", *words, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert program.stdout.readline() == "written\n"
    Guest("library", B).write(b"b").quit()
    program.communicate("\n")
    assert program.returncode == errno.EACCES
    demo.cli("image admit library n1")
    subprocess.run([PROGRAMS / "library", "try", *words], check=True)


failed = []
for function in scenarios:
    if sys.argv[3:] and function.__name__ not in sys.argv[3:]:
        continue
    try:
        with cleanup:
            function()
    except Exception:
        traceback.print_exc()
        failed.append(function.__name__)
sys.exit(f"failed: {' '.join(failed)}" if failed else 0)
