#!/usr/bin/env python3
"""Runs the campaign of mutants, and records in mutants.c the seed that has caught each.

    tests/sim/refresh_seeds.py BUILD_DIR [OPTION...]

The options go to the simulator, such as `--mutant NAME`. Its exit status is passed on.
"""
import json
import os
import re
import subprocess
import sys
from pathlib import Path


def with_seed(source: str, name: str, seed: int) -> str:
    start = rf'CASE\(\s*"{name}"'
    if name.startswith("coded_"):
        start += rf'|CODED\(\s*"{name.removeprefix("coded_")}"'
    within_case = r"(?:(?!CASE\(|CODED\().)*?"
    source, count = re.subn(rf"((?:{start}){within_case}\.seed = )\d+", rf"\g<1>{seed}", source, flags=re.DOTALL)
    if count != 1:
        print(f"{name} has no .seed in mutants.c; {seed} catches it", file=sys.stderr)
    return source


def main() -> int:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    command = [f"{sys.argv[1]}/tests/sim/run", "--mutants", "--jobs", str(len(os.sched_getaffinity(0))), *sys.argv[2:]]
    mutants = []
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as run:
        assert run.stdout is not None
        for line in run.stdout:
            if line.startswith("{"):
                mutants = json.loads(line)["mutants"]
            else:
                print(line, end="", flush=True)
    path = Path(__file__).with_name("mutants.c")
    source = path.read_text()
    for mutant in mutants:
        if mutant["caught"]:
            source = with_seed(source, mutant["name"], mutant["seed"])
        else:
            print(f"{mutant['name']}: NOT CAUGHT")
    path.write_text(source)
    return run.returncode


if __name__ == "__main__":
    sys.exit(main())
