#!/usr/bin/env python3
"""The table of errors: what it lists is what the program says, and a test meets it.
Every refusal has a reason, every reason is documented, and no code decides by the words of a message.

    tests/errors.py REPOSITORY
"""

import re
import sys
from pathlib import Path

TEXT = r"(?:message|why|action)"
MATCHES_WORDS = re.compile("|".join([
    r"\bstr(?:case)?(?:str|n?cmp)\([^,()]*(?:(?:\.|->)(?:message|why)|\bp(?:\.|->)action),",  # C
    rf"\bstr(?:case)?(?:str|n?cmp)\(\w+\(\w+, \"{TEXT}\"\)",  # C, from JSON
    rf"(?:\.{TEXT}|['\"{{]{TEXT}['\"]?[\])}}])(?:\.(?:include|match|start|end)| (?:[=!]=+ ['\"]\w|[=!]~|eq ))",  # scripts
    rf"['\"] in (?:str\(e|\S*\b{TEXT}\b)",  # Python
]))


def word_matches(root):
    for path in sorted([*root.glob("src/**/*"), *root.glob("deploy/**/*")]):
        if path.suffix in (".c", ".h", ".js", ".py", ".rb", ".pm"):
            for number, line in enumerate(path.read_text().splitlines(), 1):
                if any(word in line for word in ("message", "why", "action", " str(e")) and MATCHES_WORDS.search(line):
                    yield f"{path}:{number}: decide by the code or the reason, not by the words of a message"


def unmatched_reasons(root):
    table = (root / "docs/reference/reasons.md").read_text()
    defined = set(re.findall(r'X\(REASON_\w+, "(\w+)"', (root / "src/meta/reason.h").read_text()))
    for name in sorted(defined ^ set(re.findall(r"^\| `(\w+)`", table, re.M))):
        yield f"the reason {name} must be in both src/meta/reason.h and docs/reference/reasons.md"


def refusals_without_reason(root):
    for path in sorted([*root.glob("src/meta/apply/*.c"), *root.glob("src/meta/args/*.c")]):
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if "meta_result_set(" in line:
                yield f"{path}:{number}: use meta_refuse() with a reason of src/meta/reason.h, such as REASON_ARGUMENT_NOT_VALID"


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
    for fault in *word_matches(root), *unmatched_reasons(root), *refusals_without_reason(root):
        print(fault)
        faults += 1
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
