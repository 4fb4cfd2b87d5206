"""What has gone since a recording was made."""

import difflib
import pathlib

from interface.facts import parse


def compare(golden: pathlib.Path, recording: pathlib.Path, *excuses: pathlib.Path) -> int:
    """Name each line that the new recording does not have and nobody excuses; more facts are fine."""
    old, new = parse(golden.read_text()), parse(recording.read_text())
    excused = {fact for path in excuses for fact in parse(path.read_text())}
    gone = {fact: line for fact, line in old.items() if fact not in new and fact not in excused}
    for (group, fact), line in gone.items():
        added = [other for of, other in new if of == group and (of, other) not in old]
        now = difflib.get_close_matches(fact, added, 1)
        print(f"{golden}:{line}: {group}: `{fact}` " + (f"is now `{now[0]}`" if now else "is gone"))
    print(f"{len(old)} facts of {golden.name}, {len(gone)} gone, {len(excused)} excused")
    return 1 if gone else 0
