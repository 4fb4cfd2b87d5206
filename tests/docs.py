#!/usr/bin/env python3
"""What the documents name is there.

    tests/docs.py REPOSITORY

Fails when a relative link in a document leads nowhere, when a file of the tree that is named in backquotes
does not exist, when docs/design/TOUR.md names a function that is not where it says, when
docs/reference/errors.md has a message that the program does not say or no test provokes, or when the
performance model no longer follows from the benchmarks.
"""

import glob
import re
import sys
from collections.abc import Iterator
from pathlib import Path

FOLDERS = ("bench", "deploy", "docs", "src", "tests")
LINK = re.compile(r"\[[^]]*\]\(([^)\s]+)\)")
NAMED = re.compile(r"`((?:bench|deploy|docs|src|tests)/[\w./*{},-]*)`")
CODE = re.compile(r"^( *)```.*?^\1```", re.DOTALL | re.MULTILINE)
HEADING = re.compile(r"^#+ +(.*?) *$", re.MULTILINE)
DEFINITION = re.compile(r"^\w[^\n;={}]*?\b(\w+)\((?:[^;{}]*)\)\n\{", re.MULTILINE)
FUNCTION = re.compile(r"`(\w+)\(\)`")
ROW = re.compile(r"\| `(src/[\w./]+\.c)` \| (.*) \|$", re.MULTILINE)
RATE = re.compile(r"^\| ((?:read|write) [^|]*) \| ([\d,]+) (?:IOPS|MB/s) \|", re.MULTILINE)


def without_code(text: str) -> str:
    return CODE.sub(lambda match: "\n" * match.group().count("\n"), text)


def anchors(text: str) -> set[str]:
    """As GitHub makes them: no punctuation, and a hyphen for each space."""
    plain = (re.sub(r"[^\w\- ]", "", heading.lower()) for heading in HEADING.findall(without_code(text)))
    return {heading.replace(" ", "-") for heading in plain}


def link_faults(path: Path, text: str) -> Iterator[str]:
    for target in LINK.findall(text):
        if re.match(r"\w+:", target):
            continue
        name, _, anchor = target.partition("#")
        to = path.parent / name if name else path
        if not to.exists():
            yield f"the link {target} leads nowhere"
        elif anchor and to.suffix == ".md" and anchor not in anchors(to.read_text(encoding="utf-8")):
            yield f"the link {target} names no heading there"


def alternatives(name: str) -> Iterator[str]:
    """a/{b,c}.h is a/b.h and a/c.h."""
    match = re.search(r"\{([^}]*)\}", name)
    if match is None:
        yield name
        return
    for word in match.group(1).split(","):
        yield from alternatives(name[:match.start()] + word + name[match.end():])


def name_faults(root: Path, text: str) -> Iterator[str]:
    for name in NAMED.findall(text):
        if not all(glob.glob(str(root / one)) for one in alternatives(name)):
            yield f"there is no {name}"


def tour_faults(root: Path, text: str) -> Iterator[str]:
    defined = {str(source.relative_to(root)): set(DEFINITION.findall(source.read_text(encoding="utf-8")))
               for source in root.glob("src/**/*.c")}
    everywhere = set().union(*defined.values())
    for name in FUNCTION.findall(text):
        if name not in everywhere and not name.isupper() and not name.startswith("x_"):
            yield f"there is no function {name}()"
    for path, functions in ROW.findall(text):
        for name in FUNCTION.findall(functions):
            if name in everywhere and name not in defined.get(path, set()):
                yield f"{name}() is not in {path}"


def texts_of_source(root: Path) -> str:
    """All that the program can say; strings that follow each other are one."""
    source = "\n".join(path.read_text(encoding="utf-8") for path in sorted(root.glob("src/**/*.[ch]")))
    return re.sub(r'"\s*\n\s*"', "", source).replace('\\"', '"')


def texts_of_tests(root: Path) -> set[str]:
    """What tests wait for when they provoke an error: refused CODE 'TEXT' COMMAND."""
    found: set[str] = set()
    for path in root.glob("tests/process/*/*.sh"):
        for _, text in re.findall(r"""\brefused (?:\d|"\$\(.*?\)") (['"])(.*?)\1 """, path.read_text(encoding="utf-8")):
            plain = re.sub(r"(?<=line )\d+|\.\*", "…", text).lower()
            found.update(part for part in plain.split("\\|") if len(part) >= 9)
    return found


def error_faults(root: Path, text: str) -> Iterator[str]:
    """The program says each message of the table, and a test provokes it."""
    said, provoked = texts_of_source(root), texts_of_tests(root)
    for row in re.findall(r"^\| (`.*) \|$", text, re.MULTILINE):
        cell = row.split(" | ")[0]
        for message in re.findall(r"`([^`]*)`", cell):
            for part in message.split("…"):
                if part.strip(' ":') not in said:
                    yield f"the program does not say `{part}`"
        plain = row.replace("`", "").lower()
        if not any(one in plain for one in provoked):
            yield f"no test provokes {cell}"


def message_faults(root: Path) -> Iterator[str]:
    """An installed machine has man pages, and no source tree."""
    for path in sorted(root.glob("src/**/*.c")):
        for line in path.read_text(encoding="utf-8").splitlines():
            if re.search(r'"[^"]*\b(?:src|docs|tests|deploy)/[\w.]', line) and not line.startswith("#include"):
                yield f"{path.relative_to(root)} says a path of the source tree: {line.strip()}"


def rates(text: str) -> dict[str, int]:
    return {load: int(rate.replace(",", "")) for load, rate in RATE.findall(text)}


def model_faults(root: Path, text: str) -> Iterator[str]:
    """The rate for each core is half of what nine OSDs reached on two, rounded."""
    benchmarks = (root / "docs/benchmarks/README.md").read_text(encoding="utf-8")
    measured, model = rates(benchmarks.partition("## Nine OSDs")[2].partition("\n## ")[0]), rates(text)
    if not model:
        yield "it has no rates"
    for load, rate in model.items():
        if abs(2 * rate - measured.get(load, 0)) > rate / 10:
            yield f"{rate:,} for `{load}` is not half of the benchmarks' rate"


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit("usage: docs.py REPOSITORY")
    root = Path(sys.argv[1]).resolve()
    paths = list(root.glob("*.md"))
    for folder in FOLDERS:
        paths += [path for path in root.glob(f"{folder}/**/*.md") if "node_modules" not in path.parts]
    faults = 0
    for path in sorted(paths):
        text = without_code(path.read_text(encoding="utf-8"))
        found = [*link_faults(path, text), *name_faults(root, text)]
        if path.name == "TOUR.md":
            found += tour_faults(root, text)
        if path.name == "errors.md":
            found += [*error_faults(root, text), *message_faults(root)]
        if path.name == "sizing.md":
            found += model_faults(root, text)
        for fault in found:
            print(f"{path.relative_to(root)}: {fault}")
        faults += len(found)
    if not paths or faults > 0:
        sys.exit(f"docs: {len(paths)} documents, {faults} faults")
    print(f"docs: what {len(paths)} documents name is there")


main()
