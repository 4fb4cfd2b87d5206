#!/usr/bin/env python3
"""Which errors the Cinder driver retries, and under which Idempotency-Key. Needs neither OpenStack nor a cluster."""

import sys
import unittest
from pathlib import Path
from runpy import run_path
from unittest import mock


class CinderError(Exception):
    def __init__(self, data):
        super().__init__(data)


requests, cinder = mock.Mock(RequestException=OSError), mock.Mock()
cinder.exception.VolumeBackendAPIException = CinderError
sys.modules.update(requests=requests, cinder=cinder, oslo_log=mock.Mock())
api = run_path(str(Path(__file__).resolve().parents[3] / "deploy/openstack/skerry_cinder/api.py"))
FAILURES = 20


def attempts(path, status, **problem):
    """Returns how many requests and keys are sent to a node that fails FAILURES times, and whether the call succeeds."""
    keys = []

    def respond(*_, headers, **__):
        keys.append(headers["Idempotency-Key"])
        return mock.Mock(status_code=status if len(keys) <= FAILURES else 200, json=lambda: {"error": problem})

    requests.request = respond
    try:
        with mock.patch("time.sleep"):
            api["Api"](["mock://node"], "token", None, 3600)("POST", path)
    except CinderError:
        return len(keys), len(set(keys)), False
    return len(keys), len(set(keys)), True


class Retries(unittest.TestCase):
    def test_an_unknown_outcome_keeps_its_key(self):
        for status in 503, 504:
            self.assertEqual(attempts("images", status, code="x", reason="x"), (FAILURES + 1, 1, True))

    def test_a_busy_image_gets_new_keys(self):
        for reason in "busy", "snapshot_in_progress", "shrink_in_progress":
            self.assertEqual(attempts("images/a", 428, code="in_use", reason=reason), (FAILURES + 1, FAILURES + 1, True))

    def test_other_refusals_are_final_whatever_they_advise(self):
        self.assertEqual(attempts("snapshots", 500, code="snapshot_failed", reason="limit_reached"), (1, 1, False))
        self.assertEqual(attempts("images/a/delete", 428, code="in_use", action="try again in a moment"), (1, 1, False))


if __name__ == "__main__":
    unittest.main()
