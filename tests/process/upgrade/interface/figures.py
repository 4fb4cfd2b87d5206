"""Metrics with their types and labels, and health checks."""

import http.client
import re

from interface.program import Program, ask

# Labels by whose values people choose; of the others the names are enough.
CHOSEN = {"direction", "op", "pg_state", "procedure", "result"}


def record_metrics(program: Program, text: str) -> None:
    for name, kind in re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE):
        group, suffix = f"metrics, {kind}", "(?:_bucket|_sum|_count)" if kind == "histogram" else ""
        program.facts.add(group, name)
        for labels in re.findall(rf"^{name}{suffix}(?:{{(.*)}})? \S+$", text, re.MULTILINE):
            for label, value in re.findall(r'(\w+)="([^"]*)"', labels):
                if label == "le":
                    program.facts.add(group, f"(any) {{le={value}}}")
                else:
                    program.facts.add(group, f"{name} {{{label}={value}}}" if label in CHOSEN else f"{name} {{{label}}}")


def record(program: Program) -> None:
    address = program.demo["nodes"][0]["metrics"].split("/")[2]
    for method, path in (("GET", "/metrics"), ("GET", "/healthz"), ("GET", "/readyz"), ("HEAD", "/metrics"), ("GET", "/none"),
                         ("POST", "/metrics")):
        response, content = ask(http.client.HTTPConnection(address), method, path)
        program.facts.add("http", f"{method} {path}: {response.status} {response.headers['content-type']}")
        if (method, path) == ("GET", "/metrics"):
            record_metrics(program, content.decode())
