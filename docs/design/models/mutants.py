"""Runs an exhaustive model with all rules, and then with each one left out."""

import sys
from typing import Callable, Iterable


class Violation(Exception):
    pass


def check_rules(explore: Callable[[str], int], mutants: Iterable[str]) -> None:
    """`explore` takes a mutant, or "" for none. It returns the number of states, or raises a Violation."""
    print(f"all rules: {explore('')} states, no violation")
    for mutant in mutants:
        try:
            explore(mutant)
        except Violation as violation:
            print(f"{mutant}: {violation}")
        else:
            sys.exit(f"{mutant}: not caught")
