"""Refusals have reasons, hide what a scope hides, and keep the words that released drivers match.

Run by api.sh, and by upgrade/reasons.sh before and after the cluster is upgraded.
"""

import json
import pathlib
import subprocess
import sys

from admin_api import Api

SKERRY, DIR = sys.argv[1:]
MIB = 1 << 20
api = Api(f"{DIR}/n.sock")
LEVEL = api("GET", "status")["level"]
OWN = f"level{LEVEL}-"


def cli(command, code=0):
    done = subprocess.run([SKERRY, *command.split()], capture_output=True, text=True)
    assert done.returncode == code, done
    return done.stdout


def create(name, size=MIB):
    return api("POST", "images", {"name": OWN + name, "size_bytes": size})["name"]


def expect(error, code, reason):
    assert (error["code"], error["reason"]) == (code, reason), error


def reasons_reach_the_cli_and_are_replayed():
    name = create("kept")
    expect(json.loads(cli(f"-o json image create {name} 1M", 4))["error"], "exists", "name_taken")
    expect(api("GET", "images/none", status=404), "image_not_found", "image_not_found")
    for is_protected in True, False:
        api("PATCH", f"images/{name}", {"protected": is_protected})
        expect(api("DELETE", f"images/{name}", key=name, status=428), "in_use", "protected")


def errors_with_one_code_differ_by_reason():
    for reason, code, status, before, command in [
        ("has_snapshots", "in_use", 6, "snapshot create X@s", "image delete X --yes --now"),
        ("read_only", "in_use", 6, "image set X --access read", "image resize X 4K --shrink"),
        ("locked", "in_use", 6, "image lock X 192.0.2.2", "image lock X 192.0.2.3"),
        ("attached", "in_use", 6, "image attach X 192.0.2.2", "image open X"),
        ("not_empty", "in_use", 6, "image show X", "pool delete default"),
        ("many_writers", "invalid", 2, "image set X --writers many", "image close X"),
        ("closed", "invalid", 2, "image close X", "image set X --writers many"),
        ("would_lose_data", "invalid", 2, "image show X", "image resize X 4K"),
        ("too_few_disks", "refused", 1, "image show X", "pool create X --replicas 3"),
    ]:
        name = create(reason)
        cli(before.replace("X", name))
        expect(json.loads(cli("-o json " + command.replace("X", name), status))["error"], code, reason)


def detailed_reasons_choose_the_advice_and_stay_out_of_json():
    name = create("advised")
    cli(f"image delete {name} --yes")
    create("advised")
    for command, status, code, reason, advice in [
        (f"trash restore {name}", 4, "exists", "name_taken", f"trash restore {name} NEW-NAME"),
        (f"image flatten {name}", 2, "invalid", "invalid", "flatten them"),
        ("pool delete default", 6, "in_use", "not_empty", "trash list"),
        ("pool create wide --replicas 3", 1, "refused", "too_few_disks", "--replicas"),
        ("pool create led --replicas 1 --lead nowhere", 1, "refused", "too_few_disks", "tag:WORD"),
        ("pool create wide --ec 2+1", 1, "refused", "too_few_disks", "fewer shards"),
        ("pool create wide --replicas 1 --tag absent", 1, "refused", "too_few_disks", "classes and tags"),
    ]:
        error = json.loads(cli("-o json " + command, status))["error"]
        expect(error, code, reason)
        assert advice in error["action"], error


def a_lasting_refusal_names_its_cure_at_any_level():
    for reason, before, command, advice in [
        ("protected", "--protect on", "image resize X 4K --shrink", "--protect off"),
        ("protected", "--protect on", "snapshot rollback X@s --yes", "--protect off"),
        ("protected", "--protect on", "image delete X --yes", "--protect off"),
        ("read_only", "--access read", "image resize X 4K --shrink", "--access write"),
        ("read_only", "--access read", "snapshot rollback X@s --yes", "--access write"),
    ]:
        name = create(f"lasting-{reason}-{command.split()[1]}")
        cli(f"snapshot create {name}@s")
        cli(f"image set {name} {before}")
        error = json.loads(cli("-o json " + command.replace("X", name), 6))["error"]
        expect(error, "in_use", reason)
        assert f"image set {name} {advice}" in error["action"], error


def properties_are_set_at_any_level():
    name = create("tuned")
    wanted = {"labels": "a=b", "description": "text", "iops": 1, "bytes_per_second": 1 << 40, "burst_seconds": 3,
              "snapshot_every_seconds": 86400, "snapshots_kept": 5, "writeback": True, "protected": True}
    assert wanted.items() <= api("PATCH", f"images/{name}", wanted).items()
    assert (wanted | {"iops": None}).items() <= api("PATCH", f"images/{name}", {"iops": 0}).items()


def a_foreign_clone_is_never_named():
    address = json.loads(pathlib.Path(DIR, "n/ports").read_text())["http"]
    tenant = Api(address, cli(f"user create {OWN}user --role operator --prefix {OWN}").strip())
    for noun, size in ("image", "1M"), ("volume", ""):
        path = f"{noun}s/{OWN}parent"
        cli(f"{noun} create {OWN}parent {size}")
        cli(f"{noun} clone {OWN}parent secret{LEVEL} --live")
        assert "secret" in api("DELETE", path, status=428)["message"]
        errors = [tenant("DELETE", path, key=path, status=428), tenant("POST", f"{path}/delete", {}, status=428)]
        for error in errors:
            expect(error, "in_use", "has_clones")
        api("POST", f"{noun}s/secret{LEVEL}/delete", {"now": True})
        errors.append(tenant("DELETE", path, key=path, status=428))  # the map no longer explains this one
        assert "secret" not in json.dumps(errors), errors


def opennebula_0_3_finds_its_option():
    name = create("mapped")
    cli(f"image attach {name} 192.0.2.2")
    error = json.loads(cli(f"-o json image attach {name} 192.0.2.3", 6))["error"]
    expect(error, "attached_elsewhere", "attached")
    assert "--exclusive" in error["action"], error


def cinder_0_3_finds_its_advice():
    name = create("shrunk", 1 << 50)  # clearing this much outlasts the test
    api("PATCH", f"images/{name}", {"size_bytes": MIB, "shrink": True})
    snapshot = api("POST", "snapshots", {"name": "s", "images": [name]}, status=500)
    clone = api("POST", f"images/{name}/clone", {"name": "never"}, status=428)
    grow = api("PATCH", f"images/{name}", {"size_bytes": 2 * MIB}, status=428)
    share = api("PATCH", f"images/{name}", {"writers": "many"}, status=428)
    expect(snapshot, "snapshot_failed", "shrink_in_progress")
    expect(clone, "in_use", "shrink_in_progress")
    expect(grow, "in_use", "shrink_in_progress")
    expect(share, "in_use", "shrink_in_progress")
    assert {error["action"] for error in (snapshot, clone, grow, share)} == {"try again in a moment"}
    api("POST", f"images/{name}/delete", {"now": True})


reasons_reach_the_cli_and_are_replayed()
errors_with_one_code_differ_by_reason()
detailed_reasons_choose_the_advice_and_stay_out_of_json()
a_lasting_refusal_names_its_cure_at_any_level()
properties_are_set_at_any_level()
a_foreign_clone_is_never_named()
opennebula_0_3_finds_its_option()
cinder_0_3_finds_its_advice()
