#!/usr/bin/python3
"""Do attach, clone and a page of a list cost more with 10,000 images than with 1,000?

    bench/cluster/api_scale.py BUILD_DIR [--images SMALL LARGE] [--rounds N]

Two clusters of one node are filled through the API with labelled clones of one template, each attached to a host.
Then they take turns. Prints the median latency and the node's CPU time, and exits 1 if a ratio exceeds 2.
"""

import argparse
import collections
import concurrent.futures
import contextlib
import http.client
import json
import pathlib
import random
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

PAGE = 100
TURN = 10  # requests before the other cluster's turn


class Cluster:
    def __init__(self, admin: str, pid: int, images: int) -> None:
        self.admin, self.pid, self.images = admin, pid, images

    def call(self, method: str, path: str, body: Any = None) -> bytes:
        with contextlib.closing(http.client.HTTPConnection("skerry")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.connect(self.admin)
            connection.request(method, f"/api/v1/{path}", body and json.dumps(body))
            response = connection.getresponse()
            answer = response.read()
        if response.status >= 300:
            raise OSError(f"{method} {path}: {answer!r}")
        return answer

    def await_status(self, key: str, least: int) -> None:
        for _ in range(300):
            with contextlib.suppress(OSError):
                if json.loads(self.call("GET", "status"))[key] >= least:
                    return
            time.sleep(0.1)
        sys.exit(f"the cluster is not ready: {key}")

    def cpu_seconds(self) -> float:
        threads = pathlib.Path(f"/proc/{self.pid}/task").glob("*/schedstat")
        return sum(int(thread.read_text().split()[0]) for thread in threads) / 1e9

    def clone(self, name: str) -> None:
        self.call("POST", "snapshots/template@base/clone", {"name": name, "labels": f"vm={name}"})

    def attach(self, name: str) -> None:
        self.call("POST", f"images/{name}/attach", {"host": "10.0.0.1"})

    def attach_second_host(self, name: str) -> None:
        """To an old image, so that the new row lies in the middle of its table."""
        self.call("POST", f"images/{name.split('.')[0]}/attach", {"host": "10.0.0.2", "shared": True})

    def list_page(self, name: str) -> None:
        assert self.call("GET", f"images?limit={PAGE}&after={name}").count(b'"clone_of"') == PAGE

    def fill(self) -> None:
        self.call("POST", "images", {"name": "template", "size_bytes": 1 << 26})
        self.call("POST", "snapshots", {"name": "base", "images": ["template"]})
        with concurrent.futures.ThreadPoolExecutor(24) as threads:
            for step in self.clone, self.attach:
                list(threads.map(step, (f"vm{n:06}" for n in range(self.images))))


@contextlib.contextmanager
def running(skerry: str, images: int) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([skerry, "init", "--dir", f"{folder}/n", "--replicas", "1", "--listen", "127.0.0.1:0"],
                       check=True, capture_output=True)
        node = subprocess.Popen([skerry, "node", "--dir", f"{folder}/n", "--admin", f"{folder}/admin", "--nbd", "127.0.0.1:0",
                                 "--nfs", "off", "--s3", "off", "--http", "off"], stderr=subprocess.DEVNULL)
        try:
            cluster = Cluster(f"{folder}/admin", node.pid, images)
            cluster.await_status("level", 5)
            cluster.call("POST", "disks", {"path": f"{folder}/disk", "size_bytes": 1 << 28})
            cluster.await_status("writable", True)
            cluster.fill()
            yield cluster
        finally:
            node.terminate()
            node.wait()


def measure(clusters: list[Cluster], rounds: int) -> float:
    """Prints a table, and returns the worst ratio."""
    numbers = {cluster: random.Random(1).sample(range(cluster.images - PAGE), rounds * TURN) for cluster in clusters}
    worst = 0.0
    columns = "".join(f"{cluster.images:,} images | " for cluster in clusters)
    print(f"| request | latency, {columns}ratio | CPU time, {columns}ratio |\n" + "|---" * 7 + "|")
    for request in Cluster.clone, Cluster.attach, Cluster.attach_second_host, Cluster.list_page:
        latencies = collections.defaultdict(list)
        before = {cluster: cluster.cpu_seconds() for cluster in clusters}
        for first in range(0, rounds * TURN, TURN):
            for cluster in clusters:
                for number in numbers[cluster][first:first + TURN]:
                    start = time.perf_counter()
                    request(cluster, f"vm{number:06}.new")
                    latencies[cluster].append(time.perf_counter() - start)
        pairs = ([statistics.median(latencies[cluster]) for cluster in clusters],
                 [(cluster.cpu_seconds() - before[cluster]) / (rounds * TURN) for cluster in clusters])
        print(f"| {request.__name__.replace('_', ' ')} |",
              *(f"{small * 1e3:.2f} ms | {large * 1e3:.2f} ms | {large / small:.2f} |" for small, large in pairs))
        worst = max(worst, *(large / small for small, large in pairs))
    return worst


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--images", type=int, nargs=2, default=[1000, 10000])
    parser.add_argument("--rounds", type=int, default=20)
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(running(f"{options.build}/skerry", images)) for images in options.images]
        worst = measure(clusters, options.rounds)
    return int(worst > 2)


if __name__ == "__main__":
    sys.exit(main())
