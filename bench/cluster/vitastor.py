"""An installed Vitastor 3.2 in bench/run.sh, on the same kind of hosts and disks as Skerry.

The first host has etcd, the monitor and the client. The cluster is configured through etcd, as Vitastor's own tests do, because
`vitastor-disk` needs udev and systemd.
"""

import argparse
import base64
import contextlib
import glob
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

from clusters import (HOSTS, Figures, LoopDevices, Namespaces, Processes, is_on_every_host, load_options, measure_load, run,
                      write_all_over)

PGS = 64
METADATA_BYTES = 160 << 20  # `vitastor-disk` takes 1 GiB, which such small disks do not need
ETCD = f"http://{Namespaces.address(1)}:2379"
# Local reads turn on PG locks, so they have a pool of their own, which takes no writes.
POOLS: dict[str, dict[str, Any]] = {"3": {}, "local": {"local_reads": "nearest"}, "2+1": {"scheme": "ec", "parity_chunks": 1}}
# What `vitastor-disk prepare` chooses for an SSD without a volatile cache, with data checksums.
OSD_OPTIONS = {"meta_format": 3, "data_csum_type": "crc32c", "journal_offset": 4096, "meta_offset": 4096 + (32 << 20),
               "data_offset": 4096 + METADATA_BYTES, "disable_data_fsync": 1, "immediate_commit": "all",
               "journal_no_same_sector_overwrites": "true", "journal_sector_buffer_count": 1024}
# Zero-copy sends only cost time without a network card, so they are off, in Vitastor's favour.
CONFIG = {"etcd_address": ETCD, "min_zerocopy_send_size": -1, "use_rdma": False, "hostname": "h1", "mon_http_ip": "127.0.0.1"}


class Installation(NamedTuple):
    osd: str
    monitor: str
    library: str
    version: str


class Image(NamedTuple):
    pool: str
    inode: int
    mib: int
    host: int = HOSTS[0]  # of its client


def encryption_config(directory: str) -> dict[str, str]:
    """AES-GCM for whole messages, and no connection without it. Each self-signed certificate is its own authority."""
    for name in ("osd", "client"):
        run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
             "-keyout", f"{directory}/{name}.key", "-out", f"{directory}/{name}.crt"])
    files = {"osd_cert": "osd.crt", "osd_pkey": "osd.key", "osd_ca": "osd.crt",
             "cert": "client.crt", "pkey": "client.key", "client_ca": "client.crt"}
    return {name: f"{directory}/{file}" for name, file in files.items()} | {"proto_checksums": "gcm", "force_proto_checksums": "gcm"}


def find(prefix: str) -> Installation:
    """Raises FileNotFoundError for the first part that is missing."""
    def below_prefix(*patterns: str) -> str:
        for path in (path for pattern in patterns for path in glob.glob(f"{prefix}/{pattern}")):
            return path
        raise FileNotFoundError(f"{prefix}/{patterns[0]} is missing")

    for program in ("etcd", "node", "lp_solve", "curl", "openssl"):
        if shutil.which(program) is None:
            raise FileNotFoundError(f"Vitastor needs {program} on the PATH")
    return Installation(below_prefix("bin/vitastor-osd"), below_prefix("lib/vitastor/mon/mon-main.js"),
                        below_prefix("lib/*/libvitastor_client.so.0", "lib*/libvitastor_client.so.0"),
                        json.loads(Path(below_prefix("lib/vitastor/mon/package.json")).read_text())["version"])


class Vitastor(Processes):
    """Three hosts with `disks` OSDs each, and the filled images that the rows of each of `pools` need. `stack` removes them."""

    def __init__(self, options: argparse.Namespace, disks: int, pools: dict[str, list[str]], is_encrypted: bool,
                 stack: contextlib.ExitStack) -> None:
        super().__init__(stack.enter_context(
            tempfile.TemporaryDirectory(prefix="skerry-bench-", dir=options.files or "/dev/shm")))
        self.options, self.pools = options, list(pools)
        self.images = sorted({image for pool, rows in pools.items() for row in rows for image in self.images_of(pool, row)})
        self.installation: Installation = options.vitastor
        self.devices = stack.enter_context(contextlib.closing(LoopDevices(self.dir)))
        self.hosts = stack.enter_context(contextlib.closing(Namespaces(os.path.basename(self.dir))))
        stack.callback(self.stop)
        self.hosts.create()
        self.conf = f"{self.dir}/vitastor.conf"
        Path(self.conf).write_text(json.dumps(CONFIG | (encryption_config(self.dir) if is_encrypted else {})))
        self.start_etcd()
        self.start_osds(disks)
        self.start_monitor()
        for image in self.images:
            pool = self.pool_id(image.pool)
            self.put(f"config/inode/{pool}/{image.inode}", {"name": f"image{pool}-{image.inode}", "size": image.mib << 20})
            run(self.load_command(image, ["--fill", "1", "--pattern", "write", "--size", "1M", "--depth", "8"]))

    def images_of(self, pool: str, row: str) -> list[Image]:
        if is_on_every_host(row):
            return [Image(pool, 1 + host, self.options.image_mib // len(HOSTS), host) for host in HOSTS]
        return [Image(pool, 1, self.options.image_mib)]

    def pool_id(self, pool: str) -> int:
        return self.pools.index(pool) + 1

    def etcd(self, call: str, **fields: str) -> Any:
        """The response of etcd's JSON gateway, which is empty while etcd does not answer."""
        body = json.dumps({name: base64.b64encode(value.encode()).decode() for name, value in fields.items()})
        argv = self.hosts.enter(["curl", "-s", "--noproxy", "*", "--max-time", "20", "--data", body, f"{ETCD}/v3/kv/{call}"])
        return json.loads(subprocess.run(argv, capture_output=True, check=False).stdout or "{}")

    def put(self, key: str, value: Any) -> None:
        self.wait_for("etcd", lambda: "header" in self.etcd("put", key=f"/vitastor/{key}", value=json.dumps(value)))

    def values(self, folder: str) -> list[Any]:
        found = self.etcd("range", key=f"/vitastor/{folder}/", range_end=f"/vitastor/{folder}0")
        return [json.loads(base64.b64decode(item["value"])) for item in found.get("kvs", [])]

    def start_etcd(self) -> None:
        self.spawn(self.hosts.enter([
            "etcd", f"--data-dir={self.dir}/etcd", f"--listen-client-urls={ETCD}", f"--advertise-client-urls={ETCD}",
            "--max-txn-ops=100000", "--max-request-bytes=104857600", "--auto-compaction-retention=10",
            "--auto-compaction-mode=revision"]))
        self.put("config/global", {"immediate_commit": "all"})

    def add_disk(self, number: int, size: int) -> str:
        disk = f"{self.dir}/disk{number}"
        run(["truncate", "--size", str(size), disk])
        (write_all_over if self.options.files else self.devices.put_in_place_of)(disk)
        return os.path.realpath(disk)

    def start_osds(self, disks: int) -> None:
        host_of = dict(enumerate(HOSTS * disks, 1))
        size = METADATA_BYTES + (((sum(image.mib for image in self.images) + self.options.image_mib // 2) // disks + 16) << 20)
        for number, host in host_of.items():
            options = OSD_OPTIONS | {"osd_num": number, "config_path": self.conf, "bind_address": Namespaces.address(host),
                                     "data_device": self.add_disk(number, size)}
            words = [word for name, value in options.items() for word in (f"--{name}", str(value))]
            self.spawn(self.hosts.enter([self.installation.osd, *words], host))
        self.wait_for("Vitastor's OSDs", lambda: sum(bool(osd.get("size")) for osd in self.values("osd/stats")) == len(host_of))
        self.put("config/node_placement", {f"h{host}": {"level": "host"} for host in HOSTS}
                 | {str(number): {"parent": f"h{host}"} for number, host in host_of.items()})

    def start_monitor(self) -> None:
        common = {"scheme": "replicated", "pg_size": 3, "pg_minsize": 2, "pg_count": PGS, "failure_domain": "host"}
        self.put("config/pools", {self.pool_id(pool): {"name": f"pool{self.pool_id(pool)}", **common, **POOLS[pool]}
                                  for pool in self.pools})
        self.spawn(self.hosts.enter(["node", self.installation.monitor, "--config_path", self.conf]))
        self.wait_for("Vitastor's PGs", self.is_settled, interval=0.3)

    def is_settled(self) -> bool:
        return [pg["state"] for pg in self.values("pg/state")] == [["active"]] * PGS * len(self.pools)

    def load_command(self, image: Image, words: list[str]) -> list[str]:
        return self.hosts.enter([f"{self.options.build}/bench/bench_base_vitastor_load", "--library", self.installation.library,
                                 "--conf", self.conf, "--pool", str(self.pool_id(image.pool)), "--inode", str(image.inode),
                                 "--bytes", f"{image.mib}M", *words], image.host)

    def measure(self, pool: str, row: str) -> Figures:
        return measure_load([self.load_command(image, load_options(row, self.options.seconds)) for image in self.images_of(pool, row)],
                            [process.pid for process in self.processes])
