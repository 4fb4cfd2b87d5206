#!/usr/bin/python3
"""The controller takes over an export that release 0.3 has stored: OLD_SKERRY=PROGRAM upgrade.py BUILD_DIR"""

import os

from world import SKERRY, Controller, Node, run_tests, start_cluster, until, write_endpoints

A, OLD = "a@127.0.0.1", os.environ["OLD_SKERRY"]


class OldController(Controller):
    argv = [OLD, *Controller.argv[1:]]


nodes = [Node(f"n{k}", program=OLD) for k in (1, 2, 3)]
start_cluster(nodes)
old = OldController()
shared = old.create("files", "shared")
old.attach(shared, A, "shared")
old.process.terminate()
old.process.wait()


def restart(stopped):
    for node in stopped:
        node.kill()
    for node in stopped:
        node.program = SKERRY
        node.start()
    for node in stopped:
        until(node.is_whole)
    write_endpoints(nodes)


def exports(node):
    return [(row["network"], row.get("holders")) for row in node("export list")]


def test_an_old_export_is_adopted_and_then_follows_its_worker():
    restart(nodes)
    csi = Controller()
    until(lambda: all(exports(node) == [("127.0.0.1", "")] for node in nodes))
    assert csi.published()[shared] == []
    csi.attach(shared, A, "shared")
    restart(nodes[:1])  # the holders are read back from disk
    assert exports(nodes[0]) == [("127.0.0.1", "a")]
    csi.attach(shared, "a@10.0.0.9", "shared")
    assert [exports(node) for node in nodes] == [[("10.0.0.9", "a")]] * 3


run_tests(globals(), stops=True)
