"""Facts in groups, as a sorted text: a line each, indented below the name of its group."""

import re
from collections.abc import Iterator

INDENT = "    "
SIZE = 67 << 20  # what is made with this size has it as `size_bytes`, in the same unit
# Fields of random characters, which may look like any of KINDS: a secret of 64 begins with a slash.
RANDOM = {"s3_secret", "secret", "token"}
# Fields whose texts are words that programs compare.
WORDS = {"code", "domain", "health", "kind", "pattern", "severity", "squash", "state", "type", "verdict", "writers"}
KINDS = [
    ("UUID", r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"),
    ("time", r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ"),
    ("IP:PORT", r"127\.0\.0\.1:\d+"),
    ("nbd://", r"nbd://127.*"),
    ("nbd+unix://", r"nbd\+unix://.*"),
    ("http://", r"http://127.*"),
    ("path", r"/.*"),
]


def kind_of(name: str, value: object) -> str:
    """What a value is, without what changes from run to run."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true or false"
    if isinstance(value, int):
        return "67M in bytes" if name == "size_bytes" and value == SIZE else "integer"
    if isinstance(value, float):
        return "number"
    text = str(value)
    if name in RANDOM:
        return "text"
    if name in WORDS:
        return f'"{text}"'
    if name == "id" and text.isdigit():
        return "digits"
    return next((kind for kind, pattern in KINDS if re.fullmatch(pattern, text)), "text")


def fields(value: object, path: str = "", name: str = "") -> Iterator[tuple[str, str]]:
    """Each field of a JSON value and its kind: `pgs.total` and `integer`."""
    if isinstance(value, dict):
        if name:
            yield path, "object"
        for key, inner in value.items():
            yield from fields(inner, f"{path}.{key}" if path else key, key)
    elif isinstance(value, list):
        yield path or ".", "array"
        for inner in value:
            yield from fields(inner, path + "[]")
    else:
        yield path or ".", kind_of(name, value)


def error_fields(answer: dict[str, dict[str, object]]) -> list[str]:
    return [f"error.{key}: {'text' if isinstance(value, str) else value}" for key, value in answer["error"].items()]


class Facts:
    def __init__(self) -> None:
        self.groups: dict[str, set[str]] = {}
        self.kinds: dict[str, dict[str, set[str]]] = {}

    def add(self, group: str, *facts: str) -> None:
        self.groups.setdefault(group, set()).update(facts)

    def add_json(self, group: str, value: object) -> None:
        """A field that is seen more than once may be of several kinds. Each word it can have is a fact of its own."""
        of_group = self.kinds.setdefault(group, {})
        for path, kind in fields(value):
            if kind.startswith('"'):
                self.add(group, f"{path}: {kind}")
            else:
                of_group.setdefault(path, set()).add(kind)

    def text(self, prefix: str = "") -> str:
        groups = {group: set(facts) for group, facts in self.groups.items()}
        for group, paths in self.kinds.items():
            groups.setdefault(group, set()).update(f"{path}: {' or '.join(sorted(kinds))}" for path, kinds in paths.items())
        return "\n".join(prefix + group + "\n" + "".join(f"{INDENT}{fact}\n" for fact in sorted(facts))
                         for group, facts in sorted(groups.items()))


def parse(text: str) -> dict[tuple[str, str], int]:
    """Each fact, with its group and the number of its line."""
    found, group = {}, ""
    for number, line in enumerate(text.splitlines(), 1):
        if line.startswith(INDENT):
            found[group, line.strip()] = number
        elif line and not line.startswith("#"):
            group = line
    return found
