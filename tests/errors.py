#!/usr/bin/env python3
"""The table of errors: what it lists is what the program says, and a test meets it.

    tests/errors.py REPOSITORY
"""

import re
import sys
from pathlib import Path


def messages(text):
    """The words of each row's first column that do not change, the longest first."""
    for line in text.splitlines():
        if not line.startswith("| `"):
            continue
        for message in re.findall("`([^`]+)`", line.split(" | ")[0]):
            parts = sorted((part.strip(' ":') for part in message.split("…")), key=len)
            yield message, parts[-1]


def main():
    root = Path(sys.argv[1])
    source = "".join(path.read_text() for path in sorted(root.glob("src/**/*.[ch]")))
    source = re.sub(r'"\s*"', "", source).replace('\\"', '"')
    tests = "".join(path.read_text() for path in sorted(root.glob("tests/process/*/*.sh")))
    faults = count = 0
    for message, words in messages((root / "docs/reference/errors.md").read_text()):
        count += 1
        for where, text in (("src/", source), ("tests/process/", tests)):
            if words not in text:
                print(f"docs/reference/errors.md: {message}: {where} does not have it")
                faults += 1
    print(f"errors: {count} are said, and met" if faults == 0 else f"errors: {faults} faults")
    sys.exit(faults != 0 or count == 0)


if __name__ == "__main__":
    main()
