import pathlib
import signal
import sys

from interface import admin, commands, declared, figures, level2, level3, level4, level5, nbd, nfs, node, s3
from interface.compare import common, compare
from interface.facts import Facts
from interface.program import Program


def record(level: str, skerry: str, directory: str, nodes: str = "", disk_tools: str = "") -> None:
    facts = Facts()
    with Program(skerry, pathlib.Path(directory), facts, nodes, disk_tools) as program:
        program.start_demo()
        for part in (commands, admin, nbd, nfs, s3, figures, node):
            part.record(program)
        program.path = program.disk_tools
        node.record_disk(program)
    print(facts.text(), end="")
    for number, record_level in enumerate([level2.record, level3.record, level4.record, level5.record][:int(level) - 1], 2):
        facts, folder = Facts(), pathlib.Path(directory, str(number))
        folder.mkdir()
        with Program(skerry, folder, facts, nodes, disk_tools) as program:
            program.start_demo()
            record_level(program)
        print("\n" + facts.text(f"level {number}: "), end="")


def main() -> int:
    what, *words = sys.argv[1:]
    if what == "record":
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that its processes end too
        record(*words)
        return 0
    if what == "declared":
        print("\n" + declared.record(*map(pathlib.Path, words)).text(), end="")
        return 0
    if what == "common":
        print(common(*map(pathlib.Path, words)), end="")
        return 0
    return compare(*map(pathlib.Path, words))


sys.exit(main())
