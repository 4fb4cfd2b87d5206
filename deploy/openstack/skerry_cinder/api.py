# mypy: disable-error-code="import", allow-subclassing-any
"""A client of Skerry's admin API that fails over between nodes."""

from __future__ import annotations

import time
import uuid
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote

import requests
from cinder import exception
from oslo_log import log

LOG = log.getLogger(__name__)
Json = dict[str, Any]

CONNECT_SECONDS = 3
REPLY_SECONDS = 25  # a node gives a fence 20 s
PAGE_ROWS = 1000


class ApiError(exception.VolumeBackendAPIException):
    message = "Skerry: %(data)s"


class NotFound(ApiError):
    pass


class Unavailable(ApiError):
    """The request may succeed later, or on another node."""


class Busy(ApiError):
    """Refused until a snapshot or a shrink of the image has ended."""


def path_of(*parts: str) -> str:
    return "/".join(quote(part, safe="") for part in parts)


class Api:
    def __init__(self, endpoints: list[str], token: str, ca_file: str | None, timeout: int) -> None:
        self._endpoints = [endpoint.rstrip("/") for endpoint in endpoints]
        self._token = token
        self._ca_file = ca_file
        self._timeout = timeout
        self._preferred = 0

    def __call__(self, method: str, path: str, body: Json | None = None, query: Json | None = None) -> Any:
        """Tries the nodes in turn. The key stays the same while the outcome is unknown, so the cluster makes the change once."""
        headers = {"Authorization": f"Bearer {self._token}"}
        if method != "GET":
            headers["Idempotency-Key"] = str(uuid.uuid4())
        deadline = time.monotonic() + self._timeout
        first = index = self._preferred
        while True:
            try:
                return self._send(method, f"{self._endpoints[index]}/api/v1/{path}", json=body, params=query, headers=headers)
            except Busy:
                if time.monotonic() >= deadline:
                    raise
                headers["Idempotency-Key"] = str(uuid.uuid4())  # the old one would replay the refusal
                first = index  # pause, then ask this node again
            except Unavailable as error:
                LOG.warning("%s %s failed at %s: %s", method, path, self._endpoints[index], error)
                self._preferred = index = (index + 1) % len(self._endpoints)
                if time.monotonic() >= deadline:
                    raise
            if index == first:
                time.sleep(1)

    def images(self, prefix: str) -> Iterator[Json]:
        query = {"prefix": prefix, "limit": PAGE_ROWS}
        while page := self("GET", "images", query=query):
            yield from page
            query["after"] = page[-1]["name"]

    def _send(self, method: str, url: str, **arguments: Any) -> Any:
        try:
            response = requests.request(method, url, verify=self._ca_file or True, allow_redirects=False,
                                        timeout=(CONNECT_SECONDS, REPLY_SECONDS), **arguments)
        except requests.RequestException as error:
            raise Unavailable(data=str(error)) from error
        try:
            if response.status_code < 300:
                return response.json()
            problem = response.json()["error"]
            code = problem["code"]
        except (ValueError, KeyError, TypeError) as error:
            raise Unavailable(data=f"HTTP {response.status_code} from {url}, which is not the admin API") from error
        text = "; ".join(problem[key] for key in ("message", "why", "action") if problem.get(key))
        if response.status_code in (503, 504):
            raise Unavailable(data=text)
        if problem.get("reason") in ("busy", "snapshot_in_progress", "shrink_in_progress"):
            raise Busy(data=text)
        # Not every 404: a wrong URL must not pass for a successful delete or detach.
        if code in ("image_not_found", "snapshot_not_found"):
            raise NotFound(data=text)
        raise ApiError(data=text)
