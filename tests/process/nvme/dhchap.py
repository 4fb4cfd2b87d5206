"""The scenarios of dhchap.sh."""

import json
import pathlib
import subprocess
import sys
import unittest

import nvme_host as nvme
from nvme_dhchap import GROUPS, HASHES, Dhchap, Failed, new_secret
from nvme_host import HOST, Controller

DIR = pathlib.Path(sys.argv.pop(1))
demo = nvme.Demo(DIR / "demo")
N1 = demo.portals[0]
DATA = b"d" * 4096
OURS, THEIRS = new_secret(), new_secret(3, 64)


def attach(name, *secrets, more=""):
    for kind, secret in zip(("secret", "ctrl-secret"), secrets):
        (DIR / kind).write_bytes(f"\ufeff{secret}\r\n".encode())
        more += f" --dhchap-{kind}-file {DIR / kind}"
    return demo.attach(name, more)


def create(name, *secrets):
    demo.cli(f"image create {name} 16M")
    return attach(name, *secrets)


def connect(subsystem, *secrets, portal=N1, digests=0, **options):
    return Controller(portal, subsystem, digests=digests, authenticate=Dhchap(*secrets, **options))


def attachment(name):
    return demo.cli(f"image attachments {name}")["attachments"][0]


def logs():
    return "".join(log.read_text() for log in DIR.glob("demo/*.log"))


class Test(unittest.TestCase):
    def test_every_hash_group_and_kind_of_secret_works(self):
        subsystem = create("kinds")
        for group in GROUPS:
            secrets = new_secret(group % 4, 32 + group % 3 * 16), new_secret(3 - group % 4, 64)
            attach("kinds", *secrets)
            for hash_id in HASHES:
                connect(subsystem, *secrets, hashes=[hash_id], groups=[group], digests=hash_id).close()
        connect(subsystem, *secrets, short=True).close()

    def test_a_refused_host_claims_nothing_and_is_logged(self):
        subsystem = create("refused", OURS)
        before = demo.metric(0, "nvme_auth_failures_total")
        self.assertRaises(Failed, connect, subsystem, THEIRS)
        self.assertRaises(Failed, connect, subsystem, OURS, THEIRS)
        self.assertEqual(attachment("refused")["path_state"], "unused")
        self.assertEqual(demo.metric(0, "nvme_auth_failures_total"), before + 2)
        self.assertRegex(logs(), f"{HOST}.*refused.*authentication_failed.*wrong host secret")
        demo.cli("snapshot create refused@s")
        snapshot = attach("refused@s", THEIRS)
        self.assertRaises(Failed, connect, snapshot, OURS)
        self.assertEqual(connect(snapshot, THEIRS).promoted().read(), bytes(4096))

    def test_secrets_are_added_kept_replaced_and_dropped(self):
        subsystem = create("life")
        plain = Controller(N1, subsystem).promoted()
        self.assertEqual(attach("life", OURS, THEIRS), subsystem)
        plain.io.ends()
        attach("life")
        c = connect(subsystem, OURS, THEIRS).promoted()
        attach("life", new := new_secret())
        self.assertRaises(Failed, connect, subsystem, OURS)
        for queue in c.admin, c.io:
            Dhchap(new, THEIRS)(queue, subsystem, HOST)
        self.assertEqual(attachment("life")["authentication"], "mutual")
        attach("life", new, more="--clear-dhchap")
        self.assertEqual(attachment("life")["authentication"], "host")
        attach("life", more="--clear-dhchap")
        Controller(N1, subsystem)
        self.assertEqual((c.write(DATA), c.read()), (0, DATA))

    def test_bad_secrets_change_nothing(self):
        subsystem = create("bad", OURS)
        command, file = f"image attach bad {HOST} --from 127.0.0.1 --dhchap-secret-file", DIR / "bad"
        self.assertIn("No such file", demo.cli(f"{command} {file}", fails=True))
        self.assertIn("takes a file", demo.cli(f"{command} {OURS}", fails=True))
        for content, why in (b"", "must begin"), (OURS[:-1].encode(), "colon"):
            file.write_bytes(content)
            self.assertIn(why, demo.cli(f"{command} {file}", fails=True))
        for fields, why in (({"dhchap_secret": ""}, "not valid"), ({"dhchap_ctrl_secret": THEIRS}, "needs a host secret"),
                            ({"dhchap_secret": THEIRS, "dhchap_ctrl_secret": THEIRS}, "must differ")):
            self.assertIn(why, subprocess.check_output(
                ["curl", "-s", "--unix-socket", demo.nodes[0]["admin"], "http://localhost/api/v1/images/bad/attach",
                 "--json", json.dumps({"host": HOST, "from": "127.0.0.1", **fields})], text=True))
        file.write_text(OURS)
        self.assertIn("only NVMe hosts", demo.cli(f"image attach bad n1 --dhchap-secret-file {file}", fails=True))
        connect(subsystem, OURS)

    def test_secrets_survive_two_rotations_and_show_nowhere(self):
        subsystems = [create(f"r{n}", OURS, THEIRS) for n in range(40)]  # more than one batch
        for _ in range(2):  # after the second, no node can open the first seal
            demo.cli("ca rotate")
        for n, subsystem in enumerate(subsystems):
            connect(subsystem, OURS, THEIRS, portal=demo.portals[n % 3]).close()
        self.assertEqual(logs().count("secret before are refused"), 6)
        self.assertEqual(demo.cli("meta dump")["attachment"][-1]["controller_secret"], "(sealed)")
        self.assertNotIn("DHHC", logs() + str([demo.cli(each) for each in ("events", "meta dump", "image attachments r0")]))
        raft = b"".join(file.read_bytes() for file in DIR.glob("demo/n1/raft/**/*") if file.is_file())
        self.assertEqual((HOST.encode() in raft, b"DHHC-1" in raft), (True, False))


unittest.main(warnings="ignore")
