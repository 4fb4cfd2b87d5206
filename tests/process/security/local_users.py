"""The scenarios of local_users.sh: `local_users.py SKERRY DIR PREFIX_OF_NAMESPACES CLASS`. All clients run on n1."""

import contextlib
import ctypes
import json
import os
import pathlib
import socket
import subprocess
import sys
import time
import unittest

import nbd
import nfs_load
import nvme_host
from nvme_dhchap import Dhchap, new_secret

SKERRY, DIR, PREFIX = sys.argv.pop(1), pathlib.Path(sys.argv.pop(1)), sys.argv.pop(1)
ROOT, GROUP, QEMU, ALICE = 0, 61000, 61001, 61002
N1, N2, FLOATING, SOCKET = "10.77.0.1", "10.77.0.2", "10.77.0.50", str(DIR / "nbd.sock")
LOOPBACK = SOCKET, "127.0.0.1", "::1", "::ffff:127.0.0.1"
DATA = b"d" * 512


def cli(command):
    done = subprocess.run([SKERRY, "--admin", DIR / "n2.sock", "-o", "json", *command.split()],
                          stdout=subprocess.PIPE, check=True, timeout=60)
    return json.loads(done.stdout or "null")


@contextlib.contextmanager
def user(uid, groups=()):
    os.setgroups(groups)
    os.setegid(uid)
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(ROOT)
        os.setegid(ROOT)


def connect(where, image, source=None):
    family = socket.AF_UNIX if where == SOCKET else socket.AF_INET6 if ":" in where else socket.AF_INET
    connection = socket.socket(family)
    if source:
        connection.bind((source, 0))
    connection.connect(where if where == SOCKET else (where, 10809))
    client = nbd.NBD()
    client.set_export_name(image)
    client.connect_socket(connection.detach())
    return client


def opens(uid, where, image, groups=(), source=None):
    try:
        with user(uid, groups):
            client = connect(where, image, source)
    except nbd.Error:
        return False
    client.pread(512, 0)
    client.shutdown()
    return True


def create(name, *commands):
    cli(f"image create {name} 4M")
    return [cli(f"image {verb} {name} {arguments}") for verb, arguments in commands]


def create_for_nvme(name, options=""):
    return create(name, ("attach", f"{nvme_host.HOST} --from {N1} {options}"))[0]["nvme"]["nqn"]


def controller(uid, portal, subsystem, **options):
    with user(uid):
        return nvme_host.Controller((portal, 4420), subsystem, source=N1, **options)


class NodeIsUp(unittest.TestCase):
    def assert_only_privileged_users_open(self, image, places):
        for where in places:
            with self.subTest(where):
                self.assertEqual([opens(uid, where, image) for uid in (ROOT, QEMU, ALICE)], [True, True, False])

    def test_an_image_without_rules(self):
        create("plain")
        self.assert_only_privileged_users_open("plain", LOOPBACK)

    def test_an_image_that_is_attached_to_the_node(self):
        create("attached", ("attach", "n1"))
        self.assert_only_privileged_users_open("attached", (*LOOPBACK, N1, N2))

    def test_a_rule_for_the_nodes_address(self):
        create("ruled", ("allow", "10.77.0.0/24"))
        self.assert_only_privileged_users_open("ruled", (N1, N2, FLOATING))
        self.assertEqual([opens(uid, N1, "ruled", source=FLOATING) for uid in (ROOT, ALICE)], [True, False])

    def test_a_network_in_the_setting(self):
        create("networked")
        cli("config set nbd.allow 10.77.0.0/24")
        self.addCleanup(cli, "config unset nbd.allow")
        self.assert_only_privileged_users_open("networked", (N1, N2))

    def test_a_rule_for_a_user_holds_at_every_node(self):
        create("hers", ("allow", f"user:{ALICE}@n1"))
        create("named", ("allow", "user:alice@n1"))
        create("elsewhere", ("allow", f"user:{ALICE}@n2"))
        for where in *LOOPBACK, N1, N2:
            for image in "hers", "named":
                self.assertEqual([opens(uid, where, image) for uid in (ALICE, ALICE + 1)], [True, False], (where, image))
            self.assertFalse(opens(ALICE, where, "elsewhere"), where)

    def test_the_socket_also_goes_by_the_groups_of_the_process(self):
        create("grouped")
        self.assertTrue(opens(ALICE, SOCKET, "grouped", groups=[GROUP]))

    def test_root_of_a_user_namespace_is_no_root(self):
        create("contained")
        client = "import nbd; nbd.NBD().connect_uri('nbd://127.0.0.1/contained')"
        for uid, code in (QEMU, 0), (ALICE, 1):
            contained = ["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups", "unshare", "--map-root-user"]
            if subprocess.run([*contained, "true"], check=False).returncode != 0:
                self.skipTest("unprivileged user namespaces are disabled")
            done = subprocess.run([*contained, sys.executable, "-c", client], cwd="/", capture_output=True, check=False)
            self.assertEqual(done.returncode, code, done.stderr)

    def test_nvme_admits_an_unprivileged_user_with_a_secret(self):
        secret = new_secret()
        (DIR / "secret").write_text(secret)
        plain, guarded = create_for_nvme("nvme1"), create_for_nvme("nvme2", f"--dhchap-secret-file {DIR}/secret")
        for portal in N1, N2:
            controller(ROOT, portal, plain).close()
            controller(QEMU, portal, plain).close()
            with self.assertRaises(nvme_host.Refused) as refusal:
                controller(ALICE, portal, plain)
            self.assertEqual(refusal.exception.args, (nvme_host.INVALID_HOST,))
            controller(ALICE, portal, guarded, authenticate=Dhchap(secret)).close()
            log = controller(ALICE, portal, nvme_host.DISCOVERY, queues=0).log(0x70, 8192)
            self.assertEqual([name.encode() in log for name in (plain, guarded)], [False, True])

    def test_nvme_follows_a_rule_for_a_user(self):
        subsystem = create_for_nvme("nvme4")
        cli(f"image allow nvme4 user:{ALICE}@n1 --read-only")
        self.assertRaises(nvme_host.Refused, controller, ALICE, N2, subsystem)
        cli(f"image allow nvme4 user:{ALICE}@n1")
        program = controller(ALICE, N2, subsystem)
        cli(f"image deny nvme4 user:{ALICE}@n1")
        program.admin.ends()

    def test_nfs_admits_an_unprivileged_user_only_with_any_port(self):
        cli("volume create files")
        cli("export add files 127.0.0.1")
        with user(ALICE):
            self.assertRaises(RuntimeError, nfs_load.Client([2049]).mount, "files")
        cli("export add files 127.0.0.1 --any-port")
        time.sleep(0.5)
        with user(ALICE):
            self.assertTrue(nfs_load.Client([2049]).mount("files"))

    def test_the_group_gives_no_secrets_and_no_administration(self):
        for path in DIR / "n1", *(DIR / "n1").rglob("*"), DIR / "d1":
            self.assertEqual(path.stat().st_mode & 0o070, 0, path)
        with user(QEMU, [GROUP]), socket.socket(socket.AF_UNIX) as admin:
            admin.connect(str(DIR / "n1.sock"))
            admin.sendall(b"GET /api/v1/status HTTP/1.0\r\n\r\n")
            self.assertEqual(admin.recv(100).split()[1], b"403")

    def test_a_guest_writes_and_does_not_disconnect(self):
        create("running", ("attach", "n1"))
        create("stopped", ("attach", "n1"))
        with user(QEMU):
            guest = connect(N2, "running")
        guest.pwrite(DATA, 0)
        self.assertEqual(guest.pread(512, 0), DATA)


class NodeIsDown(unittest.TestCase):
    def test_guests_fail_over_and_users_are_checked_when_the_node_returns(self):
        self.assertFalse(opens(ALICE, N2, "stopped"))
        subsystem = create_for_nvme("nvme3")
        with user(QEMU):
            guest = connect(N2, "running")
        with user(ALICE):
            unchecked = connect(N2, "ruled")
        kernel, program = controller(ROOT, N2, subsystem), controller(ALICE, N2, subsystem)
        (DIR / "start-n1").touch()

        program.admin.ends()
        with self.assertRaises(nbd.Error):
            for _ in range(300):
                unchecked.pread(512, 0)
                time.sleep(0.1)
        self.assertEqual(guest.pread(512, 0), DATA)
        kernel.admin.ok(nvme_host.KEEP_ALIVE)


with open(f"/run/netns/{PREFIX}1", "rb") as namespace:
    assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
unittest.main()
