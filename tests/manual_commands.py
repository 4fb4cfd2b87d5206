#!/usr/bin/env python3
"""The commands and options in the documents exist.

    tests/manual_commands.py SKERRY REPOSITORY

Looks at each `skerry ...` in a code block or in backquotes, and at backquoted commands that leave out the program's
name but have an option, such as `pool set POOL --tag ssd`. The program's own table is `skerry help --reference`.
No command is run.
"""

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

Options = dict[str, bool]  # whether each takes a value
Table = dict[tuple[str, ...], Options]  # by the command's words; () has the global options

FENCE = re.compile(r"^( *)```.*?^\1```", re.DOTALL | re.MULTILINE)
SPAN = re.compile(r"`([^`]+)`")
# Where a shell expects a command: at the start, or after a prompt, an operator, a variable or a wrapper.
START = r"(?:^|[#$|;&(]|--|\b(?:sudo|do|then|watch|ssh \S+|podman exec(?: -\w+)* \S+|podman run .* -v \S+(?= ))|\w=\S*|Next:)"
CALL = re.compile(START + r" *(?:[\w./]*(?:build|bin)/)?(?<![\w-])(?<![=@])skerry +(?=[a-z-])")
WORD = re.compile(r"""(?:"[^"]*"|'[^']*'|\$\([^)]*\)|(?<=\w)\|(?=\w)|[^\s|;&<>()#"'])+|\S""")
ALIASES = {"ls": ["list"], "rm": ["delete", "remove"]}


def read_table(skerry: str) -> Table:
    text = subprocess.run([skerry, "help", "--reference"], check=True, capture_output=True, text=True).stdout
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


def faults(table: Table, text: str) -> Iterator[str]:
    words = command_words(table, words_of(text))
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
    is_value = False
    for word in rest:
        name = word.split("=")[0]
        if not is_value and re.match(r"--?[a-z]", name) and name not in table[command]:
            yield f"skerry {' '.join(command)} has no option {name}"
        is_value = not is_value and table[command].get(word, False)


def calls(table: Table, text: str) -> Iterator[str]:
    """What follows the program's name in each call."""
    lines = [line for block in FENCE.finditer(text) for line in block.group().replace("\\\n", " ").splitlines()]
    spans = [" ".join(span.replace("\\|", "|").split()) for span in SPAN.findall(FENCE.sub("", text))]
    for line in lines + spans:
        for call in CALL.finditer(line.strip()):
            yield line.strip()[call.end():]
    for span in spans:
        if len(find_command(table, span.split())) > 1:
            yield span


def check_self(table: Table) -> None:
    """A parser that finds nothing would pass any manual."""
    for text, count in (("`skerry pool set POOL --tags a`", 1), ("`pool set POOL --tags a`", 1), ("`skerry pool frob`", 1),
                        ("```\none# skerry --dir /d status --frob | skerry node frob\n```", 2),
                        ("```\nsudo build/skerry image ls -o json --label -x | grep --color a # --b\n```", 0)):
        found = [fault for call in calls(table, text) for fault in faults(table, call)]
        assert len(found) == count, f"{text}: {found}"


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit("usage: manual_commands.py SKERRY REPOSITORY")
    table, root = read_table(sys.argv[1]), Path(sys.argv[2])
    check_self(table)
    paths = [root / "README.md", root / "CONTRIBUTING.md", *sorted(root.glob("docs/**/*.md")), *sorted(root.glob("deploy/**/*.md"))]
    found = [(path, call) for path in paths for call in calls(table, path.read_text(encoding="utf-8"))]
    wrong = [f"{path}: {fault}: {call}" for path, call in found for fault in faults(table, call)]
    print("\n".join(wrong) or f"{len(found)} commands exist")
    sys.exit(1 if wrong else 0)


if __name__ == "__main__":
    main()
