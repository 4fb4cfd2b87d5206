#!/usr/bin/env python3
"""The form of the source, held by a test.

    tests/layers.py REPOSITORY

Fails when an include does not point down the layers (docs/design/DESIGN.md, section 3), when a file
does not include its own folder's header first, when a function in src/ does not fit on a screen, when a
source sleeps or starts a program by itself, or when clang-format would change a file.
"""

import os
import re
import shutil
import subprocess
import sys

# folder: what it may include besides itself
BELOW = {
    "base": "",
    "io": "base",
    "net": "base io",
    "store": "base io",
    "raft": "base io net",
    "meta": "base io net raft",
    "osd": "base io net raft meta store",
    "client": "base io net raft meta",
    "volume": "base io net raft meta client",
    "gw": "base io net raft meta client volume",
    "admin": "base io net raft meta client volume gw",
    "host": "base io net raft meta store client",
    "transfer": "base io net raft meta store client volume gw admin host",
    "attach": "base io net raft meta store client volume gw admin host transfer",
    "backup": "base io net raft meta store client volume gw admin host transfer",
    "rescue": "base io net raft meta store osd client volume gw admin host",
    "node": "base io net raft meta store osd client volume gw admin host transfer attach backup rescue",
    "lib": "base io net raft meta client host",
    "kube": "base io net raft meta store client volume gw admin host transfer attach",
    "cli": "base io net raft meta store osd client volume gw admin host transfer attach backup rescue node kube",
    "": "cli",  # main.c
}
PRIVATE = ("io/loop_internal.h", "io/os.h", "io/uring.h", "io/uv_internal.h", "io/sim/sim.h")  # of io/ and of tests
# Only replay and the offline readers of old states may ask about the feature levels of earlier releases.
OLD_LEVELS, OLD_LEVELS_USERS = "meta/level_replay.h", ("src/meta/", "src/cli/offline/")
# Their subfolders may include each other.
ONE_MODULE = ("store/", "osd/", "meta/", "admin/", "gw/s3/", "backup/", "node/", "cli/")
FUNCTION_LINES_MAX = 70
ONE_WAY = {  # the only file that may make these calls
    "src/io/wait.c": re.compile(r"\b(nano|u|clock_nano)?sleep\(|\bpoll\(NULL"),
    "src/io/child.c": re.compile(r"\b(posix_spawnp?|v?fork|popen|system)\("),
}

INCLUDE = re.compile(r'^\s*#\s*include\s+"([^"]+)"')


def files(root, *folders):
    for folder in folders:
        for path, names, found in os.walk(os.path.join(root, folder)):
            names.sort()
            for name in sorted(found):
                if name.endswith((".c", ".h")):
                    yield os.path.relpath(os.path.join(path, name), root)


def includes(lines):
    for number, line in enumerate(lines, 1):
        match = INCLUDE.match(line)
        if match:
            yield number, match.group(1)


def check_includes(path, lines):
    """A folder in a folder (gw/nbd) sees what its parent sees, and its parent, but no sibling."""
    folder = os.path.dirname(path)[len("src/"):]
    part = folder.split("/")[0]
    if part not in BELOW:
        yield f"{path}: no layer is known for src/{part}/"
        return
    for number, target in includes(lines):
        where = f"{path}:{number}"
        if "/" not in target:
            yield f'{where}: include "{target}" by its path from src/'
            continue
        other = os.path.dirname(target)
        if target in PRIVATE and part != "io":
            yield f'{where}: "{target}" is private to io/ and to tests'
        if target == OLD_LEVELS and not path.startswith(OLD_LEVELS_USERS):
            yield f'{where}: "{target}" is only for replay: every map that serves has those levels'
        inside = f"{folder}/".startswith(f"{other}/") or any(
            f"{folder}/".startswith(module) and target.startswith(module) for module in ONE_MODULE)
        if target.endswith("internal.h") and not inside:
            yield f'{where}: "{target}" is private to {other}/'
        if other.split("/")[0] == part and not inside and not other.startswith(f"{folder}/"):
            yield f'{where}: {folder}/ must not include "{target}": {other}/ is a room of its own'
        if other.split("/")[0] not in [part, *BELOW[part].split()]:
            yield f'{where}: {folder}/ must not include "{target}": includes point down'


def check_own_header(root, path, lines):
    """Own header first, or the private one of the folder that includes it: so each is complete."""
    header = path[:-2] + ".h"
    if not path.endswith(".c") or not os.path.exists(os.path.join(root, header)):
        return
    first = next((target for _, target in includes(lines)), "")
    if not header.startswith(f"src/{os.path.dirname(first)}/"):
        yield f"{path}: its own header comes first"


def check_functions(path, lines):
    """Braces of functions alone stand in the first column: the format sees to that."""
    start = None
    for number, line in enumerate(lines, 1):
        if line.startswith("{"):
            start = number
        elif line.startswith("}") and start is not None:
            if number - start + 1 > FUNCTION_LINES_MAX:
                yield f"{path}:{start}: a function of {number - start + 1} lines; at most {FUNCTION_LINES_MAX}"
            start = None


def check_calls(path, lines):
    for number, line in enumerate(lines, 1):
        for owner, calls in ONE_WAY.items():
            if path != owner and not line.lstrip().startswith(("/*", "* ")) and calls.search(line):
                yield f"{path}:{number}: use {owner[len('src/'):-2]}.h for this"


def check_format(root, paths):
    program = shutil.which("clang-format-14")  # other versions format differently
    if program is None:
        print("layers: clang-format-14 is missing: the format is not checked")
        return
    result = subprocess.run([program, "--dry-run", *paths], cwd=root, capture_output=True, text=True)
    seen = set()
    for line in result.stderr.splitlines():
        match = re.match(r"(.*?):(\d+):\d+: warning", line)
        if match and match.group(1) not in seen:
            seen.add(match.group(1))
            yield f"{match.group(1)}:{match.group(2)}: clang-format would change it"


def main():
    if len(sys.argv) != 2:
        sys.exit("usage: layers.py REPOSITORY")
    root = sys.argv[1]
    source = list(files(root, "src"))
    faults = []
    for path in source:
        with open(os.path.join(root, path), encoding="utf-8") as f:
            lines = f.read().split("\n")
        faults += check_includes(path, lines)
        faults += check_own_header(root, path, lines)
        faults += check_functions(path, lines)
        faults += check_calls(path, lines)
    if not source:
        sys.exit(f"layers: no sources in {root}/src")
    faults += check_format(root, source + list(files(root, "tests", "bench")))
    for fault in faults:
        print(fault)
    if faults:
        sys.exit(f"layers: {len(faults)} faults")
    print(f"layers: {len(source)} files hold")


main()
