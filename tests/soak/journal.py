"""What a run did and found. Any failed assertion is a finding; any other exception is an error of the harness."""

import collections
import contextlib
import datetime
import json
import re
import threading
import traceback


class Skip(Exception):
    """A step or action cannot go on, for a reason that is explained or was already reported."""


class Journal:
    def __init__(self, folder):
        self.folder, self.lock = folder, threading.RLock()
        self.file = (folder / "journal.log").open("w", buffering=1)
        self.findings, self.repeats = [], collections.Counter()
        self.counts = collections.defaultdict(collections.Counter)
        self.capture = dict  # returns the state to save with a finding

    def note(self, text, show=False):
        now = datetime.datetime.now(datetime.timezone.utc).strftime("%T.%f")[:-3]
        line = f"{now} [{threading.current_thread().name}] {text}"
        with self.lock:
            print(line, file=self.file)
            if show:
                print(line, flush=True)

    def count(self, group, kind):
        with self.lock:
            self.counts[group][kind] += 1

    def finding(self, text, trace=""):
        """Findings that differ only in their numbers are reported once."""
        pattern = re.sub(r"\d+", "", text)[:100]
        with self.lock:
            self.repeats[pattern] += 1
            if self.repeats[pattern] > 1:
                self.note(f"AGAIN: {text}")
                return
            number = len(self.repeats)
        self.note(f"FINDING {number}: {text}", show=True)
        self.note(trace)
        try:
            (self.folder / f"finding-{number}.json").write_text(json.dumps({"finding": text, **self.capture()}, indent=1))
        finally:
            self.findings.append((number, text))

    @contextlib.contextmanager
    def guard(self, what):
        try:
            yield
        except Skip as reason:
            self.note(f"{what} is skipped: {reason}")
        except AssertionError as error:
            self.finding(f"{what}: {error}", traceback.format_exc())
        except Exception as error:
            self.finding(f"harness error in {what}: {error!r}", traceback.format_exc())
