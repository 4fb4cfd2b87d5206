#!/usr/bin/env python3
"""Three nodes on this machine, beside the raw device.

Method. `skerry demo` starts three node processes with default settings, nothing pinned; each has an OSD on a file
in memory (tmpfs), a loop device over such a file that needs no flushes, or a file on disk. Only discards are
off, as they would free a loop device's memory. One image is written whole before. A round measures for each row, one after the other and each time in another order: fio on a file of
the same directory (io_uring, O_DIRECT), `skerry bench` with the client in its own loop, a small program through
libskerry (`bench/bench_lib_load.c`), a small guest through `skerry vhost` (`bench/bench_gw_vhost_load.c`: what a
hypervisor adds is not in it), and a small client through NBD (`bench/bench_gw_nbd_load.c`: fio's own takes 16 us of
CPU for each request). Each is the image's writer, as a virtual machine is: so small reads stay on its node.
`far` is `skerry bench` as any other reader, whose reads go to the primaries, on all three nodes.
`coded` is `skerry bench` again, on an image of a pool with the code 2+1, of which no node has a whole copy. Figures are
medians of the rounds; so are ratios, each of figures of one round.

CPU is all threads of a process, those that have ended too, by the kernel's process clock; of all three nodes
together, for each operation. Context switches are those of threads that live at the end.

A round of a row was quiet if other processes, or other machines on the same host, took less than 0.2
processors. If three rounds were quiet only those count; else all do, and the report says so.

On disk the raw file is flushed (fdatasync) after every write at depth 1, and after as many writes as are in
flight at other depths; its latency is that of write and flush together. It was written whole before, and so were the
files of the OSDs, as a device is: else each write also makes the file system allocate a block or a page, which costs several
times the write.
"""

import argparse
import glob
import json
import os
import platform
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from statistics import median

# name: pattern of skerry bench and fio, bytes of an operation, depth
ROWS = {
    "write-1": ("randwrite", 4096, 1),
    "write-32": ("randwrite", 4096, 32),
    "write-128": ("randwrite", 4096, 128),
    "read-1": ("randread", 4096, 1),
    "read-32": ("randread", 4096, 32),
    "read-128": ("randread", 4096, 128),
    "seqwrite": ("write", 128 << 10, 4),
    "seqread": ("read", 4 << 20, 4),
}
TITLES = {
    "seqwrite": "sequential write 128 KiB, depth 4",
    "seqread": "sequential read 4 MiB, depth 4",
}
WHERES = {"memory": "Files in memory", "device": "Block devices in memory", "disk": "Files on disk"}
# What is to be reached in memory: (figure, bar, aim).
BARS = {
    "write-1": [("median_us", 200, 90), ("nodes_cpu_us", 200, 110)],
    "write-32": [("iops", 27000, 55000), ("nodes_cpu_us", 55, 26)],
    "write-128": [("nodes_cpu_us", 38, 25)],
    "read-1": [("median_us", 65, 45), ("nodes_cpu_us", 45, 28)],
    "read-32": [("iops", 60000, 220000), ("nodes_cpu_us", 18, 10)],
    "seqwrite": [("mb_per_s", 500, 1000), ("nodes_cpu_us", 380, 250)],
    "seqread": [("mb_per_s", 1500, 2500), ("nodes_cpu_us", 2000, 1200)],
}
MORE_IS_BETTER = ("iops", "mb_per_s")
QUIET_OTHERS = 0.2
IMAGE, CODED = "bench", "coded"
WAYS = ("raw", "library", "libskerry", "nbd", "vhost", "far", CODED)
# The code 2+1 beside three replicas: the figure that is compared, and how many times theirs it is to be at most.
CODED_AIMS = {"write-1": ("median_us", 1.5), "write-32": ("nodes_cpu_us", 1.6), "read-1": ("median_us", 1.3),
              "read-32": ("nodes_cpu_us", 1.3), "seqwrite": ("median_us", 1.0), "seqread": ("median_us", 1.3)}


def ways_of(row):
    return [way for way in WAYS if way != "far" or "read" in row]


def run(argv, **options):
    result = subprocess.run(argv, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False, **options)
    if result.returncode != 0:
        sys.exit(f"FAILED: {' '.join(argv)}: exit {result.returncode}\n{result.stdout}{result.stderr}")
    return result.stdout


# ---- The cluster ----


class LoopDevices:
    """Block devices over files in memory. A node copies such a file itself, which no real disk allows."""

    def __init__(self, directory):
        self.directory, self.caches = directory, {}

    def put_in_place_of(self, path):
        backing = os.path.join(self.directory, f"loop{len(self.caches)}")
        write_all_over(path)
        os.rename(path, backing)
        device = run(["losetup", "--find", "--show", backing]).strip()
        self.caches[device] = "write back"
        self.set_cache(device, "write through")
        os.symlink(device, path)

    def set_cache(self, device, mode):
        with open(f"/sys/block/{os.path.basename(device)}/queue/write_cache", "w", encoding="utf-8") as f:
            f.write(mode)

    def close(self):
        for device, mode in self.caches.items():
            self.set_cache(device, mode)
            run(["losetup", "--detach", device])


class Cluster:
    """A demo that ends with us. `prepare_disk` gets the path of each OSD's file, while no node runs."""

    def __init__(self, skerry, directory, size, prepare_disk=None, tls=False):
        self.skerry = skerry
        self.dir = os.path.join(directory, "demo")
        self.server = None
        self.log_path = os.path.join(directory, "demo.out")
        self.start(size)
        if prepare_disk is not None:
            self.stop()
            for disk in glob.glob(os.path.join(self.dir, "*", "osd", "*")):
                prepare_disk(disk)
            for node in self.nodes:  # a loop device would free the memory of what is discarded
                with open(os.path.join(node["dir"], "node.conf"), "a", encoding="utf-8") as f:
                    f.write("\n[disk]\ndiscard = off\n" + "[net]\ntls = always\n" * tls)
            self.start(size)

    def start(self, size):
        self.log = open(self.log_path, "w+", encoding="utf-8")
        self.process = subprocess.Popen([self.skerry, "demo", "--dir", self.dir, "--size", str(size), "--keep-data"],
                                        stdout=self.log, stderr=subprocess.STDOUT, stdin=subprocess.DEVNULL)
        try:
            self.wait()
        except BaseException:
            self.stop()
            raise
        with open(os.path.join(self.dir, "demo.json"), encoding="utf-8") as f:
            self.nodes = json.load(f)["nodes"]
        self.pids = [node["pid"] for node in self.nodes]
        self.nbd = self.nodes[0]["nbd"].removeprefix("nbd://")

    def wait(self):
        for _ in range(900):
            with open(self.log.name, encoding="utf-8") as f:
                text = f.read()
            if "\nready\n" in text:
                return
            if self.process.poll() is not None:
                break
            time.sleep(0.1)
        sys.exit("FAILED: the demo did not become ready\n" + text)

    def serve(self, image):
        """To guests. Its processor time is a way to the nodes, so it counts as theirs."""
        self.socket = os.path.join(self.dir, "vhost.sock")
        self.server = subprocess.Popen([self.skerry, "--dir", self.nodes[0]["dir"], "vhost", image, self.socket],
                                       stdout=subprocess.DEVNULL, stderr=self.log, stdin=subprocess.DEVNULL)
        for _ in range(200):
            if os.path.exists(self.socket):
                return
            time.sleep(0.1)
        sys.exit("FAILED: the image is not served to guests")

    def cli(self, *words):
        return run([self.skerry, "--dir", self.nodes[0]["dir"], *words])

    def bench(self, *words, image=IMAGE):
        return json.loads(self.cli("-o", "json", "bench", image, "--yes",
                                   "--cpu-of", ",".join(map(str, self.pids)), *words))

    def stop(self):
        if self.server is not None:
            self.server.terminate()
            self.server.wait()
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
        self.process.wait()
        self.log.close()


def read_fields(path):
    """Lines of "name: number", as /proc has them."""
    with open(path, encoding="utf-8") as f:
        return {name: int(number) for name, number in re.findall(r"^(\w+):\s+(\d+)", f.read(), re.M)}


class Sample:
    """What some processes have used so far."""

    def __init__(self, pids):
        self.cpu_ns = self.switches = self.written = 0
        self.rss_mb = []
        for pid in pids:
            self.cpu_ns += time.clock_gettime_ns((~pid << 3) | 2)  # the kernel's clock of that process
            for task in os.listdir(f"/proc/{pid}/task"):
                try:
                    status = read_fields(f"/proc/{pid}/task/{task}/status")
                except (FileNotFoundError, ProcessLookupError):
                    continue
                self.switches += status["voluntary_ctxt_switches"] + status["nonvoluntary_ctxt_switches"]
            self.written += read_fields(f"/proc/{pid}/io")["write_bytes"]
            self.rss_mb.append(read_fields(f"/proc/{pid}/status")["VmRSS"] / 1024)


def kernel_workers_seconds():
    """Of each of the kernel's threads that work for others, such as those that stand for the drive of a loop device."""
    seconds = {}
    for path in glob.glob("/proc/[0-9]*/stat"):
        try:
            with open(path, encoding="utf-8", errors="replace") as f:
                name, _, rest = f.read().rpartition(") ")
        except (FileNotFoundError, ProcessLookupError):
            continue
        if "(kworker/" in name:
            seconds[path] = int(rest.split()[12]) / os.sysconf("SC_CLK_TCK")
    return seconds


class Others:
    """Processors that were taken neither by the nodes, nor by us since we began; nor by the workers of loop devices."""

    def __init__(self, pids, with_workers):
        self.pids = pids
        self.begin = time.monotonic()
        self.busy, self.ours = self.now()
        self.workers = kernel_workers_seconds() if with_workers else None

    def now(self):
        with open("/proc/stat", encoding="utf-8") as f:
            user, nice, system, _, _, irq, softirq, steal = map(int, f.readline().split()[1:9])
        busy = (user + nice + system + irq + softirq + steal) / os.sysconf("SC_CLK_TCK")
        ours = sum(os.times()[:4]) + Sample(self.pids).cpu_ns / 1e9
        return busy, ours

    def cores(self):
        busy, ours = self.now()
        if self.workers is not None:
            ours += sum(seconds - self.workers.get(worker, 0) for worker, seconds in kernel_workers_seconds().items())
        return max(0, (busy - self.busy - ours + self.ours) / (time.monotonic() - self.begin))


# ---- Measuring ----


def fio(words, pattern, size, depth, seconds):
    out = run(["fio", "--name=bench", f"--rw={pattern}", f"--bs={size}", f"--iodepth={depth}", "--time_based",
               f"--runtime={int(seconds * 1000)}ms", "--norandommap", "--randrepeat=0", "--lat_percentiles=1",
               "--clat_percentiles=0", "--output-format=json", *words])
    job = json.loads(out[out.index("{"):])["jobs"][0]
    part = job["write" if "write" in pattern else "read"]
    percentile = part["lat_ns"].get("percentile", {})
    sync = job.get("sync", {}).get("lat_ns", {}).get("percentile", {}) if depth == 1 else {}

    def latency(key):
        return (percentile.get(key, 0) + sync.get(key, 0)) / 1e3

    cpu_share = (job["usr_cpu"] + job["sys_cpu"]) / 100
    return {
        "operations": part["total_ios"],
        "iops": part["iops"],
        "mb_per_s": part["bw_bytes"] / 1e6,
        "median_us": latency("50.000000"),
        "p99_us": latency("99.000000"),
        "mean_us": part["lat_ns"]["mean"] / 1e3,
        "client_cpu_us": cpu_share * job["job_runtime"] * 1e3 / max(part["total_ios"], 1),
    }


class Bench:
    """Rounds over one cluster."""

    def __init__(self, options, where, directory, devices):
        self.options, self.where = options, where
        self.raw_file = os.path.join(directory, "raw")
        make_file(self.raw_file, options.image_bytes)
        if where == "device":
            devices.put_in_place_of(self.raw_file)
        prepare_disk = {"memory": write_all_over, "device": devices.put_in_place_of, "disk": write_all_over}[where]
        self.cluster = Cluster(options.skerry, directory, options.disk_bytes, prepare_disk, options.tls)

    def prepare(self):
        self.cluster.cli("image", "create", IMAGE, str(self.options.image_bytes))
        self.cluster.bench("--fill")
        self.cluster.serve(IMAGE)

    def prepare_coded(self):
        self.cluster.cli("pool", "create", CODED, "--ec", "2+1", "--pgs", "64")
        self.cluster.cli("image", "create", CODED, str(self.options.image_bytes), "--pool", CODED)
        self.cluster.bench("--fill", image=CODED)

    def raw(self, row):
        pattern, size, depth = ROWS[row]
        sync = [f"--fdatasync={depth}"] if self.where == "disk" and "write" in pattern else []
        return fio([f"--filename={self.raw_file}", "--ioengine=io_uring", "--direct=1", *sync], pattern, size, depth,
                   self.options.seconds)

    def coded(self, row):
        return self.skerry_bench(row, CODED)

    def library(self, row):
        return self.skerry_bench(row, IMAGE)

    def far(self, row):
        return self.skerry_bench(row, IMAGE, as_writer=False)

    def skerry_bench(self, row, image, as_writer=True):
        pattern, size, depth = ROWS[row]
        r = self.cluster.bench("--pattern", pattern, "--size", str(size), "--depth", str(depth), "--time",
                               str(self.options.seconds), *["--as-writer"] * as_writer, image=image)
        return {
            "operations": r["operations"],
            "iops": r["iops"],
            "mb_per_s": r["mb_per_s"],
            "median_us": r["latency_us"]["median"],
            "p99_us": r["latency_us"]["p99"],
            "client_cpu_us": r["client_cpu_us"],
            "nodes_cpu_us": r["processes_cpu_us"],
        }

    def libskerry(self, row):
        pattern, size, depth = ROWS[row]
        return json.loads(run([self.options.lib_client, "--dir", self.cluster.nodes[0]["dir"], "--image", IMAGE, "--pattern",
                               pattern, "--size", str(size), "--depth", str(depth), "--time", str(self.options.seconds)]))

    def nbd(self, row):
        pattern, size, depth = ROWS[row]
        return json.loads(run([self.options.nbd_client, "--tcp", self.cluster.nbd, "--export", IMAGE, "--pattern", pattern,
                               "--size", str(size), "--depth", str(depth), "--time", str(self.options.seconds)]))

    def vhost(self, row):
        pattern, size, depth = ROWS[row]
        return json.loads(run([self.options.vhost_client, "--unix", self.cluster.socket, "--pattern", pattern,
                               "--size", str(size), "--depth", str(depth), "--time", str(self.options.seconds)]))

    def measure(self, way, row):
        pids = self.cluster.pids + [self.cluster.server.pid] if way == "vhost" else self.cluster.pids
        before = Sample(pids)
        figures = getattr(self, way)(row)
        after = Sample(pids)
        if way == "raw":
            return figures
        count = max(figures["operations"], 1)
        figures.setdefault("nodes_cpu_us", (after.cpu_ns - before.cpu_ns) / 1e3 / count)
        figures["switches"] = (after.switches - before.switches) / count
        if "write" in ROWS[row][0] and self.where == "disk":
            figures["written_per_byte"] = (after.written - before.written) / count / ROWS[row][1]
        return figures

    def syscalls(self, row):
        """System calls of the nodes for an operation, under strace, which makes everything slower."""
        pattern, size, depth = ROWS[row]
        with tempfile.NamedTemporaryFile("r", encoding="utf-8") as out:
            trace = subprocess.Popen(["strace", "-f", "-c", "-o", out.name] +
                                     [word for pid in self.cluster.pids for word in ("-p", str(pid))],
                                     stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            time.sleep(0.5)
            if trace.poll() is not None:
                return None
            r = self.cluster.bench("--pattern", pattern, "--size", str(size), "--depth", str(depth), "--time", "1")
            trace.send_signal(signal.SIGINT)
            trace.wait()
            total = re.search(r"^\s*100\.00\s+\S+\s+(?:\d+\s+)?(\d+)(?:\s+\d+)?\s+total", out.read(), re.M)
        return int(total.group(1)) / r["operations"] if total else None

    def round(self, number, samples):
        for row in self.options.rows:
            others = Others(self.cluster.pids, self.where == "device")
            ways = ways_of(row)
            one = {way: self.measure(way, row) for way in ways[number % len(ways):] + ways[:number % len(ways)]}
            one["others"] = others.cores()
            one["quiet"] = one["others"] < QUIET_OTHERS
            samples.setdefault(row, []).append(one)
            print(f"{self.where}, round {number + 1}, {row}: raw {one['raw']['median_us']:.0f} us, library "
                  f"{one['library']['median_us']:.0f}, nbd {one['nbd']['median_us']:.0f}, vhost "
                  f"{one['vhost']['median_us']:.0f}; nodes' CPU "
                  f"{one['library']['nodes_cpu_us']:.0f} us; others took {one['others']:.2f} processors",
                  file=sys.stderr, flush=True)


def write_all_over(path):
    """The same file without holes, and with nothing that is allocated but not written."""
    whole = path + ".whole"
    run(["cp", "--sparse=never", path, whole])
    run(["sync", whole])
    os.replace(whole, path)


def make_file(path, size):
    with open(path, "wb") as f:
        block = os.urandom(1 << 20)
        for _ in range(0, size, len(block)):
            f.write(block)
        f.flush()
        os.fsync(f.fileno())


def summary(samples):
    """The medians of a row's rounds."""
    quiet = [one for one in samples if one["quiet"]]
    use = quiet if len(quiet) >= 3 else samples
    out = {"rounds": len(samples), "quiet_rounds": len(quiet), "noisy": len(quiet) < 3 and len(quiet) < len(samples),
           "others": round(median(one["others"] for one in use), 2),
           "scaled_by": 1}  # for readers of the first release's reports
    for way in (way for way in WAYS if way in use[0]):
        out[way] = {name: round(median(one[way][name] for one in use), 2)
                    for name in use[0][way] if name not in ("operations", "mean_us")}
    for way, base in (("library", "raw"), ("nbd", "raw"), ("nbd", "library"), ("vhost", "raw"), ("vhost", "library")):
        for name in ("median_us", "iops"):
            out[way][f"{name}_per_{base}"] = round(median(one[way][name] / max(one[base][name], 0.1) for one in use), 2)
    for name in ("median_us", "nodes_cpu_us"):
        for base in {"library", "far"} & set(out):
            out[CODED][f"{name}_per_{base}"] = round(median(one[CODED][name] / one[base][name] for one in use), 2)
    for way in ("nbd", "vhost"):
        out[way]["adds_us"] = round(median(one[way]["median_us"] - one["library"]["median_us"] for one in use), 1)
    return out


def measure_where(options, where):
    base = options.disk if where == "disk" else options.memory
    directory = tempfile.mkdtemp(prefix="skerry-bench-", dir=base)
    bench, devices = None, LoopDevices(directory)
    try:
        bench = Bench(options, where, directory, devices)
        bench.prepare()
        bench.prepare_coded()
        samples = {}
        for number in range(options.rounds):
            bench.round(number, samples)
        out = {"rows": {row: summary(samples[row]) for row in options.rows}}
        out["rss_mb"] = round(median(Sample(bench.cluster.pids).rss_mb), 1)
        if shutil.which("strace"):
            for row in options.rows:
                calls = bench.syscalls(row)
                if calls is not None:
                    out["rows"][row]["library"]["syscalls"] = round(calls, 2)
        return out
    finally:
        if bench is not None:
            bench.cluster.stop()
        devices.close()
        shutil.rmtree(directory, ignore_errors=True)


# ---- Telling ----


def title(row):
    pattern, _, depth = ROWS[row]
    return TITLES.get(row, f"random {pattern[4:]} 4 KiB, depth {depth}")


def number(value):
    if value is None:
        return ""
    return f"{value:,.0f}".replace(",", " ") if value >= 100 else f"{value:.1f}"


def table(head, rows):
    lines = ["| " + " | ".join(head) + " |", "|" + "---|" * len(head)]
    return "\n".join(lines + ["| " + " | ".join(map(str, row)) + " |" for row in rows]) + "\n"


def tell_rows(where):
    lines = []
    for name, row in where["rows"].items():
        for way in ways_of(name):
            f = row[way]
            times = [f.get("median_us_per_raw", ""), f.get("iops_per_raw", "")]
            lines.append([title(name) if way == "raw" else "", way, number(f["median_us"]), number(f["p99_us"]),
                          number(f["iops"]), number(f["mb_per_s"]), *times, number(f.get("nodes_cpu_us")),
                          number(f["client_cpu_us"]), number(f.get("switches")), number(f.get("syscalls")),
                          number(f.get("written_per_byte"))])
    return table(["work", "way", "median us", "p99 us", "iops", "MB/s", "median / raw", "iops / raw", "nodes' CPU us",
                  "client's CPU us", "context switches", "system calls", "device bytes per byte"], lines)


def verdict(name, value, bar, aim):
    def holds(limit):
        return value >= limit if name in MORE_IS_BETTER else value <= limit
    return "aim reached" if holds(aim) else "bar met, **aim missed**" if holds(bar) else "**missed**"


def tell_bars(where, name):
    lines = []
    if name == "memory":
        for row, bars in BARS.items():
            for figure, bar, aim in bars if row in where["rows"] else []:
                value = where["rows"][row]["library"][figure]
                lines.append([title(row), figure, number(bar), number(aim), number(value),
                              verdict(figure, value, bar, aim)])
        lines.append(["a node's memory", "rss_mb", "90", "60", number(where["rss_mb"]),
                      verdict("rss_mb", where["rss_mb"], 90, 60)])
    elif name == "disk":
        if "write-1" in where["rows"]:
            value = where["rows"]["write-1"]["library"]["median_us_per_raw"]
            lines.append([title("write-1"), "median / raw", 3, "", value, "met" if value <= 3 else "**missed**"])
        if "write-32" in where["rows"]:
            value = round(3 * where["rows"]["write-32"]["library"]["iops_per_raw"], 2)
            lines.append([title("write-32"), "iops / a third of raw", 0.5, "", value,
                          "met" if value >= 0.5 else "**missed**"])
    for row in ("write-1", "read-1", "write-32", "read-32"):
        if row in where["rows"]:
            for way, most, least in (("nbd", 25, 0.8), ("vhost", 15, 0.8)):
                added, share = (where["rows"][row][way][figure] for figure in ("adds_us", "iops_per_library"))
                first = row.endswith("-1")
                held = added <= most if first else share >= least
                lines.append([title(row), f"{way} adds us" if first else f"{way} / library",
                              most if first else least, "", f"{added:.0f}" if first else f"{share:.2f}",
                              "met" if held else "**missed**"])
    return table(["work", "figure", "bar", "aim", "here", ""], lines)


def tell_coded(where):
    lines = []
    for row, (figure, aim) in CODED_AIMS.items():
        if row in where["rows"]:
            for base in (way for way in ways_of(row) if way in ("library", "far")):
                times = where["rows"][row][CODED][f"{figure}_per_{base}"]
                lines.append([title(row), figure, base, aim, f"{times:.2f}", "met" if times <= aim else "**missed**"])
    return table(["work", "figure", "replicas by", "aim for 2+1 / replicas", "here", ""], lines)


def machine():
    with open("/proc/cpuinfo", encoding="utf-8") as f:
        model = re.search(r"^model name\s*: (.*)$", f.read(), re.M)
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / (1 << 30)
    return {"cpu": model.group(1) if model else platform.machine(), "cores": os.cpu_count(),
            "kernel": platform.release(), "memory_gib": round(memory, 1)}


def tell_noise(where):
    rows = where["rows"].items()
    noisy = [[title(name), f"{row['quiet_rounds']} of {row['rounds']}", row["others"]]
             for name, row in rows if row["noisy"]]
    if not noisy:
        return "The machine was quiet.\n"
    return ("**The machine was not quiet**: what is below is worse than it would be alone.\n\n" +
            table(["work", "quiet rounds", "processors that others took"], noisy))


def report(result):
    m = result["machine"]
    parts = [f"# Benchmarks\n\nMade by `bench/run.sh build {' '.join(result['options'])}`; "
             f"{result['rounds']} rounds of {result['seconds']} s for each "
             f"figure. [Where the time goes](profile.md), and what was tried. "
             f"[What it costs with more PGs, OSDs, images and objects](scaling.md). "
             "[Beside a bare program](machine.md). [Erasure coding](codes.md). [What snapshots cost](snapshots.md). "
             f"[How soon an OSD that was away is back](recovery.md). "
             f"[The store alone](store.md). [How evenly data is placed](placement.md).\n\n"
             f"Machine: {m['cpu']}, {m['cores']} cores, {m['memory_gib']} GiB, Linux {m['kernel']}. "
             "Clients and all nodes share it. " +
             ("All of the cluster's connections are encrypted (`tls = always`), even that of libskerry to its own node; "
              "the NBD client's is not.\n" if result["tls"] else "Nothing is encrypted.\n")]
    for name, where in result["where"].items():
        parts.append(f"## {WHERES[name]}\n\n{tell_noise(where)}")
        parts += [f"![{chart}]({name}-{chart}.svg)\n" for chart in result.get("charts", {}).get(name, [])]
        parts += [tell_rows(where), tell_bars(where, name), tell_coded(where)]
    parts.append("## Method\n\n" + __doc__.split("\n\n", 1)[1].replace("Method. ", "", 1) +
                 f"\nThree replicas, checksums, durable writes; the default pool of 64 PGs; an image of "
                 f"{result['image_bytes'] >> 20} MiB on OSDs of {result['disk_bytes'] >> 20} MiB.\n")
    return "\n".join(parts)


CHARTS = {
    "latency": ("median latency, us", "median_us", ("write-1", "read-1")),
    "iops": ("operations per second", "iops", ("write-32", "write-128", "read-32", "read-128")),
    "cpu": ("CPU of all nodes, us an operation", "nodes_cpu_us",
            ("write-1", "write-32", "write-128", "read-1", "read-32", "read-128")),
}


def draw(where, name, folder):
    """The charts that there are rows for; their names."""
    drawn = []
    for chart, (label, figure, wanted) in CHARTS.items():
        rows = [row for row in wanted if row in where["rows"]]
        if not rows:
            continue
        ways = [way for way in WAYS if way != "far" and figure in where["rows"][rows[0]][way]]
        head, lines = ways[:], []
        for row in rows:
            values = [str(where["rows"][row][way][figure]) for way in ways]
            lines.append(" ".join([row, *values]))
        data = "\n".join([" ".join(["row", *head]), *lines])
        script = (f"$data << EOD\n{data}\nEOD\nset terminal svg size 800,400 font 'sans,12' background 'white'\n"
                  f"set output '{folder}/{name}-{chart}.svg'\nset style data histograms\n"
                  f"set style histogram clustered gap 1\nset style fill solid 0.8 border -1\nset yrange [0:*]\n"
                  f"set grid ytics\nset ylabel '{label}'\nset key outside\n"
                  f"plot for [i=2:{len(head) + 1}] $data using i:xtic(1) title columnheader(i)\n")
        with tempfile.NamedTemporaryFile("w", encoding="utf-8") as f:
            f.write(script)
            f.flush()
            run(["gnuplot", f.name])
        drawn.append(chart)
    return drawn


def publish(result):
    folder = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "docs", "benchmarks")
    os.makedirs(folder, exist_ok=True)
    if shutil.which("gnuplot"):
        result["charts"] = {name: draw(where, name, folder) for name, where in result["where"].items()}
    else:
        print("no gnuplot: without charts", file=sys.stderr)
    with open(os.path.join(folder, "README.md"), "w", encoding="utf-8") as f:
        f.write(report(result))
    with open(os.path.join(folder, "results.json"), "w", encoding="utf-8") as f:
        json.dump(result, f, indent=1)
        f.write("\n")


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", help="where skerry was built")
    parser.add_argument("--where", default=",".join(name for name in WHERES if name != "device" or os.geteuid() == 0),
                        help="some of these: memory, device (needs root), disk")
    parser.add_argument("--rows", default=",".join(ROWS), help="some of these: %(default)s")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=2, help="of each measurement (2)")
    parser.add_argument("--image-mib", type=int, default=1024, help="the image's size (1024); an OSD has three times that")
    parser.add_argument("--memory", default="/dev/shm", help="a directory in memory (/dev/shm)")
    parser.add_argument("--disk", default="/var/tmp", help="a directory on disk (/var/tmp)")
    parser.add_argument("--tls", action="store_true", help="encrypt all of the cluster's connections, as between hosts")
    parser.add_argument("--publish", action="store_true", help="write report and charts into docs/benchmarks/")
    options = parser.parse_args()
    options.rows = options.rows.split(",")
    options.where = options.where.split(",")
    unknown = [name for name in options.rows if name not in ROWS]
    unknown += [name for name in options.where if name not in WHERES]
    if unknown or options.rounds < 1 or options.seconds < 1:
        parser.error("there is no " + ", ".join(unknown) if unknown else "at least 1")
    options.skerry = os.path.join(os.path.abspath(options.build), "skerry")
    options.nbd_client = os.path.join(os.path.abspath(options.build), "bench", "bench_gw_nbd_load")
    options.lib_client = os.path.join(os.path.abspath(options.build), "bench", "bench_lib_load")
    options.vhost_client = os.path.join(os.path.abspath(options.build), "bench", "bench_gw_vhost_load")
    options.image_bytes = options.image_mib << 20
    options.disk_bytes = 3 * options.image_bytes
    return options


def main():
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(130))
    for name in ("SKERRY_ADMIN", "SKERRY_OUTPUT", "SKERRY_LOG"):
        os.environ.pop(name, None)
    result = {"machine": machine(), "rounds": options.rounds, "seconds": options.seconds,
              "tls": options.tls, "options": sys.argv[2:],
              "image_bytes": options.image_bytes, "disk_bytes": options.disk_bytes, "where": {}}
    for where in options.where:
        result["where"][where] = measure_where(options, where)
    if options.publish:
        publish(result)
    print(report(result))
    print(json.dumps(result))


if __name__ == "__main__":
    main()
