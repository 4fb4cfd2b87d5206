#!/usr/bin/env python3
"""The commands and options in the documents exist.

    tests/manual_commands.py SKERRY REPOSITORY

Looks at each `skerry ...` in a code block or in backquotes, at backquoted commands that leave out the program's name,
such as `pool set POOL --tag ssd`, and at backquoted options that stand alone. It also checks the names of settings
after `config`. The program's own tables are `skerry help --reference` and `--settings`. No other command is run.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

Options = dict[str, bool]  # whether each takes a value
Table = dict[tuple[str, ...], Options]  # by the command's words; () has the global options

FENCE = re.compile(r"^( *)```.*?^\1```", re.DOTALL | re.MULTILINE)
SPAN = re.compile(r"`([^`]+)`")
# Where a shell expects a command: at the start, or after a prompt, an operator, a variable or a wrapper.
START = r"(?:^|[#$|;&(]|--|\b(?:sudo|do|then|watch|ssh \S+|podman exec(?: -\w+)* \S+|podman run .* -v \S+(?= ))|\w=\S*(?= )|Next:)"
CALL = re.compile(START + r" *(?:[\w./]*(?:build|bin)/)?(?<![\w-])(?<![=@])skerry +(?=[a-z-])")
WORD = re.compile(r"""(?:"[^"]*"|'[^']*'|\$\([^)]*\)|(?<=\w)\|(?=\w)|[^\s|;&<>()#"'])+|\S""")
ALIASES = {"ls": ["list"], "rm": ["delete", "remove"]}
# The options of other programs that the documents name without their command.
FOREIGN = {
    "aws": "--sse",
    "mc": "--preserve",
    "bench/ and tests/": "--baseline --disk-mib --image-mib --loop --only --profile --publish --vitastor --without",
    "fallocate": "--keep-size --zero-range",
    "helm": "--no-hooks",
    "nvme": "--ctrl-loss-tmo --dhchap-ctrl-secret --dhchap-secret --keep-alive-tmo",
    "podman": "--cap-add --device --ipc --user",
    "pvesm": "--bwlimit --content --disable --skerry-prefix",
    "qemu-img": "--target-is-zero",
    "rbd": "--export-format",
    "rsync": "--checksum --delete --itemize-changes",
}


class Program(NamedTuple):
    table: Table
    settings: set[str]


def read_help(skerry: str, option: str) -> str:
    return subprocess.run([skerry, "help", option], check=True, capture_output=True, text=True).stdout


def read_program(skerry: str) -> Program:
    settings = re.findall(r"^\| `([\w.]+)` \|", read_help(skerry, "--settings"), re.MULTILINE)
    return Program(read_table(read_help(skerry, "--reference")), set(settings))


def read_table(text: str) -> Table:
    options: Options = {"-h": False}
    table: Table = {(): options}
    for line in text.splitlines():
        if heading := re.match(r"## skerry((?: [a-z][a-z0-9-]*\b(?!:))+)", line):
            options = table.setdefault(tuple(heading[1].split()), {})
        elif row := re.match(r"\| `(-[\w-]+)( [^`]+)?` \|", line):
            options[row[1]] = bool(row[2])
    return table


def words_of(text: str) -> list[str]:
    """Up to the end of the shell command, or of its options."""
    words = []
    for word in WORD.findall(text):
        if word in ("--", *"|;&<>()#"):
            break
        words.append(word.strip("[],"))
    return words


def command_words(table: Table, words: list[str]) -> list[str]:
    """Without the global options and their values."""
    takes_value = [False] + [table[()].get(word, False) for word in words]
    return [word for word, is_value in zip(words, takes_value) if not is_value and word.split("=")[0] not in table[()]]


def find_command(table: Table, words: list[str]) -> tuple[str, ...]:
    for count in range(min(len(words), 3), 0, -1):
        for last in (words[count - 1], *ALIASES.get(words[count - 1], [])):
            if (*words[:count - 1], last) in table:
                return (*words[:count - 1], last)
    return ()


def is_placeholder(word: str) -> bool:
    return not re.fullmatch(r"[a-z][a-z0-9-]*", word)


def call_faults(program: Program, text: str) -> Iterator[str]:
    table = program.table
    words = command_words(table, words_of(text))
    if words and words[0].startswith("-"):
        yield f"there is no global option {words[0]}"
    command = find_command(table, words)
    if not command:
        named = [word for word in words[:3] if not is_placeholder(word)]
        if words and not is_placeholder(words[0]) and not any(list(known[:len(named)]) == named for known in table):
            yield f"there is no command {' '.join(named)}"
        return
    rest = words[len(command):]
    has_verbs = any(known[:-1] == command for known in table)
    if has_verbs and rest and not is_placeholder(rest[0]):
        yield f"there is no command {' '.join(command)} {rest[0]}"
    if command[0] == "config" and rest and re.fullmatch(r"[a-z][\w.]*", rest[0]) and rest[0] not in program.settings:
        yield f"there is no setting {rest[0]}"
    is_value = False
    for word in rest:
        name = word.split("=")[0]
        if not is_value and re.match(r"--?[a-z]", name) and name not in table[command]:
            yield f"skerry {' '.join(command)} has no option {name}"
        is_value = not is_value and table[command].get(word, False)


def spans_of(text: str) -> list[str]:
    return [" ".join(span.replace("\\|", "|").split()) for span in SPAN.findall(FENCE.sub("", text))]


def is_short_call(table: Table, span: str) -> bool:
    """A command without the program's name. `df -i` is another program, and `pool … has …` is a message."""
    words = span.split()
    if len(find_command(table, words)) > 1:
        return True
    if len(words) < 2 or "…" in words[1]:
        return False
    has_verbs = any(len(known) > 1 and known[0] == words[0] for known in table)
    return has_verbs or ((words[0],) in table and any(word.startswith("--") for word in words))


def calls(table: Table, text: str) -> Iterator[str]:
    """What follows the program's name in each call."""
    lines = [line for block in FENCE.finditer(text) for line in block.group().replace("\\\n", " ").splitlines()]
    spans = spans_of(text)
    for line in lines + spans:
        for call in CALL.finditer(line.strip()):
            yield line.strip()[call.end():]
    yield from (span for span in spans if is_short_call(table, span))


def lone_option_faults(table: Table, text: str) -> Iterator[str]:
    known = {name for options in table.values() for name in options} | set(" ".join(FOREIGN.values()).split())
    for span in spans_of(text):
        if span.startswith("--"):
            for name in re.findall(r"(?<!\S)--[a-z][\w-]*", span):
                if name not in known:
                    yield f"no command has the option {name}; if it is another program's, add it to FOREIGN"


def faults(program: Program, text: str) -> Iterator[str]:
    for call in calls(program.table, text):
        yield from (f"{fault}: {call}" for fault in call_faults(program, call))
    yield from lone_option_faults(program.table, text)


def check_self(program: Program) -> None:
    """A parser that finds nothing would pass any manual. Each text must have a fault for each of its mistakes."""
    for text, mistakes in (
        ("`skerry frob`", ["frob"]),
        ("`skerry pool frob`", ["frob"]),
        ("`pool frob POOL`", ["frob"]),
        ("`skerry pool set POOL --tags a`", ["--tags"]),
        ("`pool set POOL --tags a`", ["--tags"]),
        ("`map --replicas 3`", ["--replicas"]),
        ("`skerry --frob status`", ["--frob"]),
        ("`--yes --frob`", ["--frob"]),
        ("`config set disk.frob 1`", ["disk.frob"]),
        ("```\none# skerry --dir /d status --frob | skerry node frob\n```", ["--frob", "frob"]),
        ("```\nsudo build/skerry image ls -o json --label -x | grep --color a # --b\n```", []),
        ("`df -i`, `pool … has …`, `--yes`, `--sse AES256`, `config set disk.memory 1G`", []),
    ):
        found = [fault.split(":")[0].split(";")[0].split()[-1] for fault in faults(program, text)]
        assert found == mistakes, f"{text}: {found}"


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: manual_commands.py SKERRY REPOSITORY")
    program, root = read_program(sys.argv[1]), Path(sys.argv[2])
    check_self(program)
    patterns = ("README.md", "CONTRIBUTING.md", "SECURITY.md", "docs/**/*.md", "deploy/**/*.md")
    texts = {path: path.read_text(encoding="utf-8") for pattern in patterns for path in sorted(root.glob(pattern))}
    wrong = [f"{path}: {fault}" for path, text in texts.items() for fault in faults(program, text)]
    count = sum(1 for text in texts.values() for _ in calls(program.table, text))
    print("\n".join(wrong) or f"{count} commands exist")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()
