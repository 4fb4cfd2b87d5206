"""The setups of bench/run.sh: what their names mean, and which of them a command line selects."""

import fnmatch
import itertools
from typing import NamedTuple

from clusters import ROWS, is_on_every_host

CLIENTS = {"lib": "libskerry", "caller": "libskerry in its caller's loop", "nbd": "NBD", "vhost": "vhost", "nvme": "NVMe/TCP"}
LIBRARIES = ("lib", "caller")  # the other clients use a gateway
POOLS = {"3": "three replicas", "lead": "three replicas, --lead", "2+1": "2+1"}


class Network(NamedTuple):
    title: str
    group: str  # the networks of a group are measured side by side
    tls: str  # the nodes' setting
    disks: int = 1  # of each node
    has_hosts: bool = True  # or else everything is on loopback
    loops: str = "auto"  # the nodes' setting `disk_loops`


NETWORKS = {
    "nine": Network("Nine OSDs, TLS between hosts", "nine", "on", disks=3),
    "nine-loops": Network("Nine OSDs, TLS between hosts, a loop for each disk", "nine", "on", disks=3, loops="per-disk"),
    "nine-plain": Network("Nine OSDs, no TLS", "nine", "off", disks=3),
    "hosts": Network("Three OSDs, TLS between hosts", "hosts", "on"),
    "hosts-plain": Network("Three OSDs, no TLS", "hosts", "off"),
    "tls": Network("Loopback, TLS everywhere", "tls", "always", has_hosts=False),
    "plain": Network("Loopback, no TLS", "plain", "on", has_hosts=False),
}


class Setup(NamedTuple):
    client: str
    network: str
    pool: str

    def __str__(self) -> str:
        return "/".join(self)

    @staticmethod
    def named(name: str) -> "Setup":
        return Setup(*name.split("/"))

    @property
    def group(self) -> str:
        return NETWORKS[self.network].group

    @property
    def title(self) -> str:
        return f"{NETWORKS[self.network].title}: {CLIENTS[self.client]}, {POOLS[self.pool]}"

    @property
    def is_variant(self) -> bool:
        """A variant changes a default to show what that default costs."""
        return self.client == "caller" or self.pool == "lead" or self.network != self.group

    @property
    def has_loop_per_disk(self) -> bool:
        return NETWORKS[self.network].loops == "per-disk"

    @property
    def library(self) -> "Setup":
        """What a gateway is compared with, if that is measured too."""
        return self._replace(client="lib")

    def has_row(self, row: str) -> bool:
        if is_on_every_host(row):
            return self.client in LIBRARIES and self.pool == "3" and NETWORKS[self.network].has_hosts
        return self.pool != "lead" or not is_read(row)  # reads are local, so --lead does not change them


ALL = [Setup(client, network, pool) for network, pool, client in itertools.product(NETWORKS, POOLS, CLIENTS)]
Selection = dict[Setup, list[str]]  # the rows of each setup


def is_read(row: str) -> bool:
    return ROWS[row][0].endswith("read")


def select(patterns: list[str], rows: list[str]) -> Selection:
    """A pattern is SETUP or SETUP:ROW,ROW, and gets only those of its rows that are in `rows` and that the setup has.

    Raises ValueError for an unknown name.
    """
    chosen: dict[Setup, set[str]] = {}
    for pattern in patterns:
        name, _, suffix = pattern.partition(":")
        own_rows = suffix.split(",") if suffix else rows
        matches = [setup for setup in ALL if fnmatch.fnmatch(str(setup), name)]
        if not matches or not set(own_rows) <= set(ROWS):
            raise ValueError(f"unknown setup or row in {pattern}")
        for setup in matches:
            chosen.setdefault(setup, set()).update(filter(setup.has_row, own_rows))
    selection = {setup: [row for row in rows if row in chosen.get(setup, ())] for setup in ALL}
    return {setup: own_rows for setup, own_rows in selection.items() if own_rows}
