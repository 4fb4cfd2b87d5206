"""The command line of tests/run.sh."""

import argparse
import signal
import sys
from pathlib import Path

from .report import Report
from .schedule import Schedule, install, set_environment
from .table import Table, TableError, Test


def parse_arguments(table: Table) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tests/run.sh",
        description="Installs and builds what the selected tests need, and runs them.",
        epilog="stages:\n" + "\n".join(f"  {name:12}{about}" for name, about in table.stages.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help="a stage, a test, or a pattern like 'test_osd_*' (default: core)")
    parser.add_argument("--skip", action="append", default=[], metavar="NAME,...", help="leave these out")
    parser.add_argument("--list", action="store_true", help="only list the selected tests, with their stages and commands")
    parser.add_argument("--install", action="store_true", help="only install the packages that they need")
    parser.add_argument("--build-dir", metavar="DIR", help="use DIR instead of build/ for the build without sanitizers")
    return parser.parse_intermixed_args()


def list_tests(table: Table, tests: list[Test]) -> None:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    for test in tests:
        command = test.run.replace("$BUILD", table.builds[test.build].dir) if test.build else test.run
        print(f"{test.name:32} {','.join(test.stages):28}", command.replace("\n", "\n" + " " * 62))


def run_tests(table: Table, tests: list[Test]) -> int:
    is_installed = install(tests)
    report = Report(len(tests))
    if not is_installed:
        report.failure("installing packages", [])
    set_environment()
    schedule = Schedule(table.builds, tests, report)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        schedule.run()
    except KeyboardInterrupt:
        report.failure(f"interrupted with {report.total - report.finished} tests unfinished", [])
    finally:
        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, signal.SIG_IGN)
        schedule.stop()
    return report.summary()


def main() -> int:
    try:
        table = Table(Path("tests/tests.toml"))
        arguments = parse_arguments(table)
        tests = table.select(arguments.names or ["core"], [name for names in arguments.skip for name in names.split(",")])
    except TableError as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    if arguments.build_dir:
        table.builds["plain"].dir = arguments.build_dir
    if arguments.list:
        list_tests(table, tests)
        return 0
    if arguments.install:
        return 0 if install(tests) else 1
    return run_tests(table, tests)


sys.exit(main())
