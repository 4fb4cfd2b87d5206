"""Passing faults for the model S3 server (s3_model.py), and their injection at random requests.

An effect is a function that the model can take as its `intercept`. A Fault says which requests may get an effect, and how many.
"""

import dataclasses
import threading
import time
from collections.abc import Callable

from s3_model import Reply, error, etag

# ---- Effects ----


def refusal(status, code, message=""):
    """The request is not carried out. With the status 200, only the body says so."""
    return lambda request, answer: error(status, code, message)


def delay(seconds):
    def effect(request, answer):
        time.sleep(seconds)
        return answer(request)
    return effect


def lose_request(request, answer):
    return None


def lose_reply(request, answer):
    answer(request)


def cut_reply(request, answer):
    return dataclasses.replace(answer(request), is_cut=True)


def feign_success(request, answer):
    """The request is not carried out, and nothing in the reply says so."""
    return Reply(200, headers={"ETag": etag(request.body)})


def quota(server, limit_bytes, refuse):
    """Refuses uploads that do not fit. An empty file still does."""
    def effect(request, answer):
        with server.mutex:
            is_over = request.operation == "write" and server.used_bytes() + len(request.body) > limit_bytes
            return refuse(request, answer) if is_over else answer(request)
    return effect


def cap(server, limit_bytes):
    """Refuses every upload, even an empty one, while the limit is reached."""
    def effect(request, answer):
        is_capped = request.operation == "write" and server.used_bytes() >= limit_bytes
        return error(403, "AccessDenied", "storage cap exceeded") if is_capped else answer(request)
    return effect


# ---- Faults ----

READING = ("read", "list")
ANY = (*READING, "write", "delete", "lock")
ERROR_BODY, SLOW_DOWN = refusal(200, "InternalError"), refusal(503, "SlowDown")


@dataclasses.dataclass(frozen=True)
class Fault:
    name: str
    effect: Callable
    operations: tuple = ANY
    part: str = ""  # it strikes only keys that contain this
    bursts: tuple = (1, 1, 2)  # how many requests in a row it strikes: one of these numbers
    is_excuse: bool = False  # a command that it has struck may fail


# A client pauses for 0.5 s after a failure, and twice as long after each further one. So bursts are short.
FAULTS = [
    Fault("503", SLOW_DOWN),
    Fault("500", refusal(500, "InternalError")),
    Fault("429", refusal(429, "TooManyRequests")),
    Fault("lost_request", lose_request),
    Fault("lost_reply", lose_reply),
    Fault("cut_reply", cut_reply, READING),
    Fault("hang", delay(1.5), bursts=(1,)),
    Fault("latency", delay(0.03), bursts=(30,)),
    Fault("refused_deletion", refusal(403, "AccessDenied"), ("delete",), bursts=(1, 100)),
    Fault("read_error_body", ERROR_BODY, ("read",), bursts=(1, 2, 3), is_excuse=True),
    Fault("read_error_body", ERROR_BODY, ("read",), "/runs/", bursts=(2, 3), is_excuse=True),
    Fault("list_error_body", ERROR_BODY, ("list",), is_excuse=True),
    Fault("write_error_body", ERROR_BODY, ("write", "lock"), is_excuse=True),
    Fault("write_error_body", ERROR_BODY, ("write",), "/packs/", is_excuse=True),
    Fault("delete_error_body", ERROR_BODY, ("delete",), is_excuse=True),
    Fault("dropped_upload", feign_success, ("write", "lock"), is_excuse=True),
    Fault("dropped_upload", feign_success, ("write",), "/packs/", is_excuse=True),
]

# These outlast the six attempts that a client makes at a request, and so cost it 16 s.
LONG_FAULTS = [
    Fault("outage", SLOW_DOWN, bursts=(6,), is_excuse=True),
    Fault("outage", SLOW_DOWN, ("lock", "delete"), bursts=(6,), is_excuse=True),
    Fault("eight_error_bodies", ERROR_BODY, ("read",), "/runs/", bursts=(8,), is_excuse=True),
]


class Injection:
    """An intercept that begins one burst of a fault at a random request. What it lets through goes to the intercept `otherwise`."""

    def __init__(self, fault, rng, expected, otherwise):
        """`expected`: about how many requests of each operation the client will make."""
        self.fault, self.otherwise = fault, otherwise
        self.to_skip = rng.randrange(3 if fault.part else sum(expected.get(operation, 0) for operation in fault.operations))
        self.to_strike = rng.choice(fault.bursts)
        self.struck = []  # a description of each request
        self.mutex = threading.Lock()

    def strikes(self, request):
        if request.operation not in self.fault.operations or self.fault.part not in request.key:
            return False
        with self.mutex:
            self.to_skip -= 1
            if self.to_skip >= 0 or len(self.struck) == self.to_strike:
                return False
            self.struck.append(f"{request.operation} {request.key or request.query.get('prefix', '')}")
            return True

    def __call__(self, request, answer):
        if self.strikes(request):
            return self.fault.effect(request, lambda request: self.otherwise(request, answer))
        return self.otherwise(request, answer)
