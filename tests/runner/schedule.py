"""Installs, builds and runs a selection of tests.

Tests that compute run first, one per CPU. Tests that mostly wait follow, and the CPU time that they leave goes to
background builds and tests. These have idle priority, so that they cannot make a test miss a timeout.
"""

import itertools
import os
import shlex
import shutil
import subprocess
import time
from collections import defaultdict
from pathlib import Path

from .jobs import Job, Queue
from .report import Report
from .table import Build, Test

CPUS = len(os.sched_getaffinity(0))
WAITING_LANES = 5 * CPUS // 2  # such a test uses about a quarter of a CPU
LOGS = Path("build/test-logs")
IDLE_LIMIT_SECONDS = 7200
# Otherwise a test may take a port that another test's node needs again after a restart.
OWN_NETWORK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$0" "$@"']


def install(tests: list[Test]) -> bool:
    packages = {package for test in tests for package in test.packages}
    if shutil.which("npm"):  # Debian's conflicts with a Node.js from elsewhere
        packages.discard("npm")
    for_builds = "$PACKAGES_BUILD libcmocka-dev" if any(test.build for test in tests) else ""
    script = f'. deploy/packages.sh && packages_install "what the tests need" {for_builds} "$@"'
    return subprocess.run(["bash", "-c", script, "bash", *sorted(packages)]).returncode == 0


def set_environment() -> None:
    # Tests get the distribution's Python: it has the packages, and starts faster than one behind a version manager.
    python = Path("build/test-bin/python3").absolute()
    python.parent.mkdir(parents=True, exist_ok=True)
    if not python.is_symlink():
        python.symlink_to("/usr/bin/python3")
    LOGS.mkdir(exist_ok=True)
    os.environ.update(
        PATH=f"{python.parent}:{os.environ['PATH']}",
        CPUS=str(CPUS),
        LOGS=str(LOGS.absolute()),
        # Zeroing large blocks instead of remapping them saves the store's tests a third, short stacks a tenth.
        ASAN_OPTIONS="detect_stack_use_after_return=1:clear_shadow_mmap_threshold=1073741824:malloc_context_size=6",
        UBSAN_OPTIONS="print_stacktrace=1",
        TSAN_OPTIONS="halt_on_error=1",
        AWS_EC2_METADATA_DISABLED="true",  # S3 clients talk only to the cluster under test
    )


def interleaved(tests: list[Test]) -> list[Test]:
    """Long tests first, and the sections in turn: tests of one subject compete for the same resources."""
    turns: dict[tuple[str, int], itertools.count[int]] = defaultdict(itertools.count)
    return sorted(tests, key=lambda test: (not test.lock, -test.limit, next(turns[test.section, test.limit])))


class Schedule:
    def __init__(self, builds: dict[str, Build], tests: list[Test], report: Report) -> None:
        self.builds = builds
        self.tests = tests
        self.report = report
        self.foreground, self.background = Queue(), Queue()
        self.build_jobs = {name: self.build_job(name) for name in builds if any(test.build == name for test in tests)}
        is_allowed = subprocess.run([*OWN_NETWORK, "true"], capture_output=True).returncode == 0
        self.own_network = OWN_NETWORK if is_allowed else []

    def build_job(self, name: str) -> Job:
        build = self.builds[name]
        options = build.options + (["-DSKERRY_WERROR=ON", *build.ci_options] if os.environ.get("CI") else [])
        script = shlex.join(["cmake", "-G", "Ninja", "-S", ".", "-B", build.dir, "-DSKERRY_TESTS=ON", *options])
        targets = dict.fromkeys(target for test in self.tests if test.build == name for target in test.targets)
        if targets:
            script += " && exec " + shlex.join(["ninja", "-C", build.dir, "-k", "20", *targets])
        return Job(f"{name} build", ["sh", "-c", script], LOGS / f"{Path(build.dir).name}.log", 0, self.report.build_done)

    def shell(self, test: Test, script: str) -> list[str]:
        return ["env", f"BUILD={self.builds[test.build].dir if test.build else ''}", "bash", "-c", script]

    def test_job(self, test: Test) -> Job:
        command = (self.own_network if test.mode == "waiting" else []) + self.shell(test, test.run)
        log = LOGS / f"{test.name.replace('/', '-')}.log"
        return Job(test.name, command, log, test.limit, self.report.test_done, test.lock)

    def take(self, mode: str) -> list[Test]:
        """Removes and returns the tests of that mode whose build is ready."""
        built = ["", *(name for name, job in self.build_jobs.items() if job.status == 0)]
        taken = [test for test in self.tests if test.mode == mode and test.build in built]
        self.tests = [test for test in self.tests if test not in taken]
        return taken

    def wait_for(self, jobs: list[Job]) -> None:
        while any(job.status is None for job in jobs):
            time.sleep(0.02)
            self.foreground.step()
            self.background.step()
            self.report.progress(self.foreground.running + self.background.running)

    def run_jobs(self, jobs: list[Job], lanes: int) -> None:
        self.foreground = Queue(lanes, list(jobs))
        self.wait_for(jobs)

    def run_ready(self, mode: str, lanes: int) -> None:
        tests = interleaved(self.take(mode))
        # Outside the test's own network. If it fails, the test reports what is missing.
        for command in dict.fromkeys(tuple(self.shell(test, test.prepare)) for test in tests if test.prepare):
            self.report.line(f"running  {command[-1]}")
            subprocess.run(command, stdin=subprocess.DEVNULL)
        self.run_jobs([self.test_job(test) for test in tests], lanes)

    def run(self) -> None:
        later = [name for name in self.build_jobs if self.builds[name].background]
        has_idle_time = any(test.mode == "waiting" and test.build not in later for test in self.tests)
        idle_builds = [self.build_jobs[name] for name in later if has_idle_time]
        self.run_ready("cpu", CPUS)
        for job in self.build_jobs.values():
            if job not in idle_builds:
                self.report.line(f"running  {job.name}")
                self.run_jobs([job], 1)
                self.run_ready("cpu", CPUS)

        background = idle_builds + [self.test_job(test) for test in self.take("background")]
        if any(test.mode == "waiting" for test in self.tests):
            self.background.lanes = 2  # each job uses all CPUs, but not at its start and end
            for job in background:
                job.command = ["chrt", "--idle", "0", *job.command]
                job.limit = job.limit and max(job.limit, IDLE_LIMIT_SECONDS)
        self.background.pending += background
        self.run_ready("waiting", WAITING_LANES)

        self.wait_for(idle_builds)
        self.run_ready("waiting", WAITING_LANES)
        self.wait_for(background)
        self.run_ready("cpu", CPUS)
        self.run_ready("background", 1)

    def stop(self) -> None:
        self.foreground.stop()
        self.background.stop()
