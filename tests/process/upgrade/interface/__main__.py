import pathlib
import signal
import sys

from interface import admin, commands, figures, nbd, nfs, node, s3
from interface.compare import compare
from interface.facts import Facts
from interface.program import Program


def record(skerry: str, directory: str, nodes: str = "") -> None:
    facts = Facts()
    with Program(skerry, pathlib.Path(directory), facts, nodes) as program:
        program.start_demo()
        for part in (commands, admin, nbd, nfs, s3, figures, node):
            part.record(program)
    print(facts.text(), end="")


def main() -> int:
    what, *words = sys.argv[1:]
    if what == "record":
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that its processes end too
        record(*words)
        return 0
    return compare(*map(pathlib.Path, words))


sys.exit(main())
