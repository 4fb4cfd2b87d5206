"""Reads the table of tests, and selects from it. The head of tests/tests.toml describes the format."""

import difflib
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

WORD_LISTS = ("stages", "targets", "packages")
MODES = ("cpu", "waiting", "background")


class TableError(Exception):
    """The table is invalid, or does not have what was asked for."""


@dataclass
class Build:
    dir: str
    options: list[str]
    ci_options: list[str] = field(default_factory=list)
    background: bool = False


@dataclass
class Test:
    name: str
    section: str
    run: str
    stages: list[str]
    targets: list[str]
    packages: list[str]
    build: str = ""
    mode: str = "cpu"
    limit: int = 600
    prepare: str = ""
    lock: str = ""


def expand(name: str, row: dict[str, Any]) -> Iterator[tuple[str, dict[str, Any]]]:
    """Turns a row with `each` into one row per item."""
    if "each" not in row:
        yield name, row
        return
    left_out = row.pop("except", "").split()
    items: list[str] = []
    for word in row.pop("each").split():
        found = sorted(path.stem for path in Path().glob(word)) if "/" in word else [word]
        if not found:
            raise TableError(f"no file matches {word}")
        items += found
    for item in dict.fromkeys(items):
        if item not in left_out:
            yield name.replace("%", item), {k: v.replace("%", item) if isinstance(v, str) else v for k, v in row.items()}


class Table:
    def __init__(self, path: Path) -> None:
        try:
            sections = tomllib.loads(path.read_text(encoding="utf-8"))
            self.builds = {name: Build(**row) for name, row in sections.pop("builds").items()}
            self.stages: dict[str, str] = sections.pop("stages")
            self.in_all: list[str] = sections.pop("all").split()
            self.defaults: dict[str, dict[str, Any]] = sections.pop("defaults")
            self.tests: dict[str, Test] = {}
            for section, rows in sections.items():
                for pattern, template in rows.items():
                    for name, row in expand(pattern, template):
                        self.add(name, section, row)
        except (tomllib.TOMLDecodeError, TableError) as error:
            raise TableError(f"{path}: {error}") from error

    def add(self, name: str, section: str, row: dict[str, Any]) -> None:
        if name in self.tests or name in self.stages:
            raise TableError(f"the name {name} is used twice")
        stages = section.split() + row.get("stages", "").split()
        for stage in stages:
            if stage not in self.stages:
                raise TableError(f"{name}: [stages] does not list {stage}")
        layers = [{"stages": section}, *(self.defaults.get(stage, {}) for stage in stages), row]
        fields: dict[str, Any] = {key: value for layer in layers for key, value in layer.items()}
        for key in WORD_LISTS:
            fields[key] = [word for layer in layers for word in layer.get(key, "").split()]
        try:
            test = Test(name, section, **fields)
        except TypeError as error:
            raise TableError(f"{name}: {error}") from error
        if test.mode not in MODES or test.build not in ("", *self.builds):
            raise TableError(f"{name}: unknown mode or build")
        if any(stage in self.in_all for stage in stages):
            test.stages.append("all")
        self.tests[name] = test

    def matching(self, word: str) -> set[str]:
        names = {name for name, test in self.tests.items() if word in test.stages or fnmatchcase(name, word)}
        if not names:
            similar = difflib.get_close_matches(word, [*self.stages, *self.tests])
            hint = f" (similar: {', '.join(similar)})" if similar else ""
            raise TableError(f'no stage or test is named "{word}"{hint}; --help lists the stages, `--list all` the tests')
        return names

    def select(self, wanted: list[str], skipped: list[str]) -> list[Test]:
        names = {name for word in wanted for name in self.matching(word)}
        names -= {name for word in skipped for name in self.matching(word)}
        if not names:
            raise TableError("--skip leaves no test to run")
        return [test for name, test in self.tests.items() if name in names]
