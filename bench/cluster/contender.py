"""One build of Skerry in bench/run.sh: its cluster, its filled images, and the clients that load them."""

import argparse
import contextlib
import json
import os
import tempfile
from functools import partial
from typing import Any

import used
from clusters import (CODED, HOSTS, IMAGE, Cluster, Figures, Hosts, LoopDevices, is_on_every_host, load_options, measure_load,
                      write_all_over)
from profiler import profile
from setups import NETWORKS, Selection, Setup

IMAGES = {"3": IMAGE, "lead": "led", "2+1": CODED}  # by pool. Pools other than the default are named like their image.
HOST_NQN = "nqn.2014-08.org.example:bench"


class Contender:
    """`setups` share a network, and each disk has `disk_bytes`. `stack` removes the cluster."""

    def __init__(self, options: argparse.Namespace, build: str, setups: Selection, disk_bytes: int,
                 stack: contextlib.ExitStack) -> None:
        self.options, self.build = options, build
        network = NETWORKS[next(iter(setups)).network]
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="skerry-bench-", dir=options.files or "/dev/shm"))
        devices = stack.enter_context(contextlib.closing(LoopDevices(directory)))
        arguments = (f"{build}/skerry", directory, disk_bytes, write_all_over if options.files else devices.put_in_place_of)
        self.cluster = (Hosts(*arguments, network.tls, network.disks, network.loops) if network.has_hosts
                        else Cluster(*arguments, network.tls))
        stack.callback(self.cluster.stop)
        self.vhost_pids: dict[str, int] = {}
        self.subsystems: dict[str, Any] = {}
        for pool in sorted({setup.pool for setup in setups}):
            self.add_pool(pool)
            self.fill(IMAGES[pool], pool, options.image_mib)
        if any(is_on_every_host(row) for rows in setups.values() for row in rows):
            for host in HOSTS:
                self.fill(f"writer{host}", "3", options.image_mib // len(HOSTS))
        for setup in setups:
            if setup.client == "vhost":
                self.serve_vhost(IMAGES[setup.pool])
            if setup.client == "nvme":
                self.attach_nvme(setup.pool)
        self.cluster.wait_for("the pools", self.cluster.is_settled)

    def is_led_by_first_node(self, pool: str) -> bool:
        osds = {osd["id"] for osd in json.loads(self.cluster.cli("-o", "json", "osd", "list")) if osd["node"] == "n1"}
        return all(pg["primary"] in osds for pg in json.loads(self.cluster.cli("-o", "json", "pg", "list", "--pool", pool)))

    def add_pool(self, pool: str) -> None:
        if pool == "2+1":
            self.cluster.cli("pool", "create", IMAGES[pool], "--ec", pool, "--pgs", "64")
        if pool == "lead":
            self.cluster.cli("pool", "create", IMAGES[pool], "--replicas", "3", "--pgs", "64", "--lead", "n1")
            self.cluster.wait_for("--lead", lambda: self.is_led_by_first_node(IMAGES[pool]))
        self.cluster.wait_for("the pools", self.cluster.is_settled)

    def fill(self, image: str, pool: str, mib: int) -> None:
        self.cluster.cli("image", "create", image, f"{mib}M", "--pool", "default" if pool == "3" else IMAGES[pool])
        self.cluster.bench("--fill", image=image)

    def attach_nvme(self, pool: str) -> None:
        """An attachment closes an image to other clients, so NVMe gets its own."""
        image = f"{IMAGES[pool]}-nvme"
        self.fill(image, pool, self.options.image_mib)
        attached = self.cluster.cli("-o", "json", "image", "attach", image, HOST_NQN, "--from", "::/0")
        self.subsystems[pool] = json.loads(attached)["nvme"]

    def nvme_load(self, pool: str) -> list[str]:
        subsystem = self.subsystems[pool]
        portal = next("{address}:{port}".format(**portal) for portal in subsystem["portals"] if portal["node"] == "n1")
        return [f"{self.options.build}/bench/bench_gw_nvme_load", "--tcp", portal, "--nqn", subsystem["nqn"], "--hostnqn", HOST_NQN]

    def serve_vhost(self, image: str) -> None:
        socket = f"{self.cluster.dir}/{image}.sock"
        self.vhost_pids[image] = self.cluster.spawn(self.cluster.command("vhost", image, socket))
        self.cluster.wait_for("skerry vhost", lambda: os.path.exists(socket))

    def load_command(self, setup: Setup, row: str, image: str, host: int) -> list[str]:
        node, programs = self.cluster.nodes[host - 1], f"{self.options.build}/bench"
        library = ["env", f"LD_PRELOAD={self.build}/libskerry.so.1", f"{programs}/bench_lib_load",
                   "--dir", node["dir"], "--image", image]
        program = self.nvme_load(setup.pool) if setup.client == "nvme" else {
            "lib": library,
            "caller": [*library, "--loop", "caller"],
            "nbd": [f"{programs}/bench_gw_nbd_load", "--tcp", node["nbd"].removeprefix("nbd://"), "--export", image],
            "vhost": [f"{programs}/bench_gw_vhost_load", "--unix", f"{self.cluster.dir}/{image}.sock"],
        }[setup.client]
        return self.cluster.on_host(program + load_options(row, self.options.seconds), host)

    def measure(self, setup: Setup, row: str) -> Figures:
        if row == used.ROW:
            return used.measure(self.cluster, partial(self.measure, setup), self.options.image_mib << 20)
        if is_on_every_host(row):
            return measure_load([self.load_command(setup, row, f"writer{host}", host) for host in HOSTS], self.cluster.pids)
        image = IMAGES[setup.pool]
        argv = self.load_command(setup, row, image, HOSTS[0])
        pids = self.cluster.pids + ([self.vhost_pids[image]] if setup.client == "vhost" else [])
        return profile(argv, pids) if self.options.profile else measure_load([argv], pids)
