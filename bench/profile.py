#!/usr/bin/env python3
"""Where the processor time of an operation goes, by layer.

    bench/profile.py BUILD_DIR [ROW...]      rows of bench/run.sh; default: write-1 write-32 read-1 read-32

Three nodes with files in memory, as in bench/run.sh. `perf` looks 5,000 times a second where each node is; a sample
counts for the first of LAYERS that its call stack has, or for the folder of the source whose function it is in.
Shares are turned into microseconds by what the nodes took for an operation in the same run.
Prints a table in Markdown; the last line is JSON.
"""

import collections
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import run as bench

# What a stack is called by, from the inside: the kernel's function -> layer.
LAYERS = [
    ("kernel: to sleep and to wake", ("try_to_wake_up", "schedule", "finish_task_switch")),
    ("kernel: TCP, sending", ("tcp_sendmsg", "sock_sendmsg", "____sys_sendmsg")),
    ("kernel: TCP, receiving", ("tcp_recvmsg", "sock_recvmsg", "io_recv")),
    ("kernel: files", ("vfs_writev", "vfs_readv", "do_pwritev", "do_preadv", "vfs_fsync_range", "io_write", "io_read")),
]
LIBRARIES = {"libc": "copying (libc)", "libisal": "checksums", "liburing": "src/io", "[vdso]": "the clock"}


def folders(skerry):
    """Function -> folder of src/, by the debug information."""
    text = bench.run(["nm", "-l", "--defined-only", skerry])
    found = re.findall(r" [tT] (\S+)\t.*/src/(?:(\w+)/)?[\w/]+\.[ch]:\d+$", text, re.M)
    return {name.split(".")[0]: "src/" + folder for name, folder in found}


def layer(stack, of):
    """stack: (function, library), the innermost first."""
    names = [name for name, _ in stack]
    if "kernel" in stack[0][1]:
        for title, marks in LAYERS:
            if any(name.split(".")[0].lstrip("_") in [m.lstrip("_") for m in marks] for name in names):
                return title
        return "kernel: system calls, io_uring"
    for prefix, title in LIBRARIES.items():
        if os.path.basename(stack[0][1]).startswith(prefix):
            return title
    return of.get(names[0].split(".")[0], "other")


def profile(cluster, row, of, directory):
    pattern, size, depth = bench.ROWS[row]
    data = os.path.join(directory, "perf.data")
    perf = subprocess.Popen(["perf", "record", "-q", "-o", data, "-e", "cpu-clock", "-F", "5000", "--call-graph", "fp",
                             "-p", ",".join(map(str, cluster.pids)), "--", "sleep", "3"],
                            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    result = cluster.bench("--pattern", pattern, "--size", str(size), "--depth", str(depth), "--time", "4")
    perf.wait()
    text = bench.run(["perf", "script", "-i", data, "-F", "ip,sym,dso"])
    counts = collections.Counter()
    for sample in text.split("\n\n"):
        stack = re.findall(r"^\s*[0-9a-f]+ (.+) \((.+)\)$", sample, re.M)
        if stack:
            counts[layer(stack, of)] += 1
    total = sum(counts.values())
    return {name: result["processes_cpu_us"] * count / total for name, count in counts.items()}, result["processes_cpu_us"]


def main():
    skerry = os.path.join(os.path.abspath(sys.argv[1]), "skerry")
    rows = sys.argv[2:] or ["write-1", "write-32", "read-1", "read-32"]
    directory = tempfile.mkdtemp(prefix="skerry-profile-", dir="/dev/shm")
    cluster = None
    try:
        cluster = bench.Cluster(skerry, directory, 2 << 30)
        cluster.cli("image", "create", bench.IMAGE, "1G")
        cluster.bench("--fill")
        of = folders(skerry)
        figures = {row: profile(cluster, row, of, directory) for row in rows}
    finally:
        if cluster is not None:
            cluster.stop()
        shutil.rmtree(directory, ignore_errors=True)
    names = sorted({name for by, _ in figures.values() for name in by}, key=lambda n: -figures[rows[0]][0].get(n, 0))
    print("| us an operation, all three nodes | " + " | ".join(bench.title(row) for row in rows) + " |")
    print("|---" * (len(rows) + 1) + "|")
    for name in names:
        print(f"| {name} | " + " | ".join(f"{figures[row][0].get(name, 0):.1f}" for row in rows) + " |")
    print("| **all** | " + " | ".join(f"{figures[row][1]:.1f}" for row in rows) + " |")
    print(json.dumps({row: {n: round(v, 2) for n, v in by.items()} for row, (by, _) in figures.items()}))


if __name__ == "__main__":
    main()
