"""The cases of consent.sh."""

import json
import os
import subprocess
import time
import unittest
from pathlib import Path

import nbd
from admin_api import Api

DIR = Path(os.environ["DEMO"])
NODE = json.loads((DIR / "demo.json").read_text())["nodes"][0]
MIB = 1 << 20
api = Api(NODE["admin"])


def cli(command, *more, code=0):
    """Returns the command's result, or its error."""
    done = subprocess.run([os.environ["SKERRY"], "--admin", NODE["admin"], "-o", "json", *command.split(), *more],
                          capture_output=True, text=True, timeout=120)
    assert done.returncode == code, done
    return json.loads(done.stdout)["error"] if code else json.loads(done.stdout)


def refused(command, *more):
    error = cli(command, *more, code=6)
    assert error["code"] == "needs_yes", error
    return error


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.2)


def snapshots(image):
    return [row["snapshot"] for row in cli(f"snapshot list {image}")]


def rules(days):
    return {"Rules": [{"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": days}}]}


def setUpModule():
    """A second scheduled snapshot takes up to a minute, in which the other cases run."""
    for image in "timed", "untimed":
        cli(f"image create {image} 1M")
        cli(f"snapshot schedule {image} --every 1m --keep 9")


class Changes(unittest.TestCase):
    def test_the_trash_keeps_its_promise(self):
        cli("image create deleted 1M")
        promised = cli("image delete deleted --yes")["trash"]["until"]
        self.addCleanup(cli, "config unset trash.keep")
        for keep in "1m", "off":
            cli(f"config set trash.keep {keep}")
            self.assertEqual([row["until"] for row in cli("trash list")], [promised])
        cli("trash restore deleted")

    def test_a_file_with_data_after_zeros_is_no_disk(self):
        path, data = DIR / "precious", bytes(MIB) + b"precious"
        path.write_bytes(data)
        self.assertEqual(cli(f"disk add {path} --size 256M", code=6)["code"], "disk_in_use")
        self.assertEqual(path.read_bytes(), data)

    def test_fewer_replicas_need_consent_to_just_that(self):
        cli("pool create few --replicas 3 --pgs 4")
        cli("pool set few --replicas 2")
        cli("image create few 1M --pool few")
        code = refused("pool set few --replicas 1")["confirm"]
        cli("pool set few --replicas 3")
        for also in "", "--teams off":
            self.assertNotEqual(refused(f"pool set few --replicas 1 --confirm {code} {also}")["confirm"], code)
        self.assertEqual(cli("pool show few")["replicas"], 3)
        code = api("PATCH", "pools/few?preview=true", {"replicas": 2}, status=202)["confirm"]
        self.assertEqual(cli(f"pool set few --replicas 2 --confirm {code}")["replicas"], 2)
        self.assertEqual(cli("pool set few --replicas 1 --yes")["replicas"], 1)

    def test_a_preview_changes_nothing(self):
        cli("image create seen 1M")
        self.assertIsNone(api("PATCH", "images/seen?preview=true", {"labels": "a"}, status=202)["loss"])
        self.assertIsNotNone(api("DELETE", "images/seen?preview=true", status=202)["loss"])
        self.assertEqual(api("POST", "images/seen/close?preview=true", status=400)["code"], "invalid_query")
        self.assertEqual(api("DELETE", "images/seen?confirm=0000000000000000", status=400)["code"], "invalid_query")
        self.assertLessEqual({"labels": "", "closed": False}.items(), cli("image show seen").items())
        cli(f"image delete seen --now --confirm {refused('image delete seen --now')['confirm']}")

    def test_a_parameter_without_its_value_changes_nothing(self):
        cli("image create bare 1M")
        for query in "preview", "preview=", "confirm", "yes=true&confirm=":
            self.assertEqual(api("DELETE", f"images/bare?{query}", status=400)["code"], "invalid_query")
        cli("image delete bare --confirm", "", code=2)
        cli("image show bare")

    def test_a_preview_and_its_change_may_share_a_key(self):
        cli("image create keyed 1M")
        for query, status in ("?preview=true", 202), ("", 200), ("?preview=true", 202):
            self.assertEqual(api.send("PATCH", f"images/keyed{query}", {"labels": "a"}, key="shared")[0], status)

    def test_a_scoped_user_is_told_the_loss(self):
        cli("image create mine/vm 1M")
        token = DIR / "token"
        token.touch(mode=0o600)
        token.write_text(cli("user create tenant --role operator --prefix mine/")["token"])
        url = json.loads((DIR / "demo.json").read_text())["console"].split("/#")[0]
        command = [os.environ["SKERRY"], "--connect", url, "--token-file", token, "-o", "json", "image", "delete", "mine/vm"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=120)
        self.assertEqual(json.loads(done.stdout)["error"].get("confirm"), refused("image delete mine/vm")["confirm"], done)

    def test_an_export_that_is_added_again_keeps_its_restrictions(self):
        def add(options):
            row = cli(f"export add shared 192.0.2.0/24 {options}")
            return [row[key] for key in ("read_only", "squash", "anon_uid", "server_groups", "any_port")]

        cli("volume create shared")
        add("--read-only --squash all --anon-uid 7 --server-groups")
        self.assertEqual(add("--any-port"), [True, "all", 7, True, True])
        self.assertEqual(add("--read-write --squash none --client-groups"), [False, "none", 65534, False, False])
        self.assertEqual(add(""), [False, "root", 65534, False, False])

    def test_a_limit_without_its_unit_is_refused(self):
        for command in "volume create limited", "bucket create limited --user demo", "image create limited 1M":
            cli(command)
        self.addCleanup(cli, "pool set default --quota none")
        for command in ("pool set default --quota", "volume set limited --size", "bucket set limited --quota",
                        "image set limited --bandwidth"):
            for number in "20", "2048":
                self.assertEqual(cli(command, number, code=2)["code"], "invalid_size")
            cli(command, "20G")
        self.assertEqual(cli("image resize limited 1024 --shrink", code=2)["code"], "invalid_size")

    def test_a_rollback_names_the_new_size_and_the_clients(self):
        for command in "image create grown 1M", "snapshot create grown@small", "image resize grown 3M":
            cli(command)
        idle = refused("snapshot rollback grown@small")
        self.assertRegex(idle["message"], r"3\.00 MiB.*1\.00 MiB")
        client = nbd.NBD()
        client.connect_uri(f"{NODE['nbd']}/grown")
        client.pwrite(b"x" * 4096, 0)
        refused(f"snapshot rollback grown@small --confirm {idle['confirm']}")
        used = refused("snapshot rollback grown@small")
        self.assertIn("nbd n1", used["why"])
        cli(f"snapshot rollback grown@small --confirm {used['confirm']}")
        self.assertEqual(cli("image show grown")["size_bytes"], MIB)

    def test_rules_that_expire_existing_objects_need_consent(self):
        key = cli("s3 key create ann")
        cli("bucket create logs --user ann")
        outdated = cli("bucket set logs --lifecycle", json.dumps(rules(30)))
        subprocess.run(["curl", "-fsS", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", f"{key['id']}:{key['secret']}",
                        "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "-X", "PUT", "-d", "text", f"{NODE['s3']}/logs/a"], check=True)
        cli("bucket set logs --lifecycle", json.dumps(rules(30)))
        code = refused("bucket set logs --lifecycle", json.dumps(rules(2)))["confirm"]
        refused(f"bucket set logs --confirm {code} --lifecycle", json.dumps(rules(1)))
        cli(f"bucket set logs --confirm {code} --lifecycle", json.dumps(rules(2)))
        error = api("PATCH", "buckets/logs", {"lifecycle": None, "rules_version": outdated["rules_version"]}, status=409)
        self.assertEqual(error["reason"], "changed_meanwhile")
        self.assertEqual(cli("bucket show logs")["lifecycle"], rules(2))

    def test_a_shorter_lifecycle_day_needs_consent(self):
        self.addCleanup(cli, "config unset s3.lifecycle_day")
        refused("config set s3.lifecycle_day 22h")
        cli("config set s3.lifecycle_day 22h --yes")
        cli("config set s3.lifecycle_day 23h")

    def test_a_retention_that_drops_restore_points_needs_consent(self):
        cli("image create saved 1M")
        cli(f"backup target add off {DIR}/off --new-key {DIR}/off.key")
        for _ in range(2):
            cli("backup run off saved")
        schedule = "backup schedule off saved --every 365d --keep"
        refused(schedule, "last=2")
        self.assertIsNone(cli("backup target show off")["schedule"])
        cli(schedule, "last=3")
        until(lambda: cli("backup target show off")["schedule"]["state"] == "waiting")
        cli(schedule, "last=3")
        cli(schedule, "last=1", "--confirm", refused(schedule, "last=1")["confirm"])


class Schedules(unittest.TestCase):
    def test_keeping_fewer_snapshots_needs_consent(self):
        until(lambda: len(snapshots("timed")) >= 2)
        oldest = snapshots("timed")[0]
        refused("snapshot schedule timed --every 1d --keep 1")
        cli("snapshot schedule timed --every 1d --keep 1 --yes")
        until(lambda: oldest not in snapshots("timed"))

    def test_the_snapshots_of_a_removed_schedule_stay(self):
        until(lambda: len(snapshots("untimed")) >= 2)
        cli("snapshot schedule untimed --every none")
        kept = snapshots("untimed")
        cli("snapshot schedule untimed --every 1d --keep 1")
        until(lambda: set(snapshots("untimed")) != set(kept))  # The new schedule takes one, or deletes one.
        self.assertLess(set(kept), set(snapshots("untimed")))


unittest.main()
