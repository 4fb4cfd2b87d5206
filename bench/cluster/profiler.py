"""Where the CPU time of an operation goes, by perf: `bench/run.sh --profile`."""

import json
import os
import re
import tempfile
from collections import Counter

from clusters import cpu_seconds, run

# A sample in the kernel counts for the first of these that its call stack has.
KERNEL = {
    "sleeping, waking, yielding": {"try_to_wake_up", "schedule", "do_sched_yield"},
    "TCP, sending": {"tcp_sendmsg"},
    "TCP, receiving": {"tcp_recvmsg"},
    "disks": {"vfs_writev", "vfs_readv", "io_write", "io_read", "blk_finish_plug"},
}
LIBRARIES = {"libc.": "libc (mostly copies)", "libisal": "checksums, erasure coding", "libgnutls": "GnuTLS", "libnettle": "GnuTLS",
             "libgcrypt": "libgcrypt"}


def layer_of(stack: list[tuple[str, str]]) -> str:
    """`stack` has function and library, the innermost first."""
    library = os.path.basename(stack[0][1])
    if "kernel" in library:
        functions = {function.split(".")[0].lstrip("_") for function, _ in stack}
        return "kernel: " + next((name for name, marks in KERNEL.items() if marks & functions), "system calls, the rest")
    return next((name for prefix, name in LIBRARIES.items() if library.startswith(prefix)), "Skerry")


def count_layers(path: str) -> Counter[str]:
    samples = run(["perf", "script", "--no-inline", "-i", path, "-F", "ip,sym,dso"]).split("\n\n")
    stacks = (re.findall(r"^\s*[0-9a-f]+ (.+) \((.+)\)$", sample, re.M) for sample in samples)
    return Counter(layer_of(stack) for stack in stacks if stack)


def profile(client: list[str], pids: list[int]) -> dict[str, float]:
    """Microseconds of an operation by layer, of the servers and the client together."""
    record = "perf record -q -B -N --no-bpf-event -e cpu-clock -F 2000 --call-graph fp -o".split()
    layers: dict[str, float] = {}
    with tempfile.TemporaryDirectory(prefix="skerry-profile-") as directory:
        before = cpu_seconds(pids)
        figures = json.loads(run([*record, f"{directory}/servers", "-p", ",".join(map(str, pids)), "--",
                                  *record, f"{directory}/client", "--", *client]))
        spent = {"servers": (cpu_seconds(pids) - before) * 1e6 / figures["operations"], "client": figures["client_cpu_us"]}
        for side, microseconds in spent.items():
            counts = count_layers(f"{directory}/{side}")
            for layer, count in counts.items():
                layers[layer] = layers.get(layer, 0) + microseconds * count / counts.total()
    return layers | {"all": sum(spent.values())}
