"""What the tests of the CSI driver share: a Skerry cluster, the controller, and a gRPC client. argv[1] is the build."""

import atexit
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback

import grpc
from google.protobuf import descriptor_pb2, message_factory

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "process/common"))
import nvme_host  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
SKERRY = BUILD / "skerry"
DIR = pathlib.Path(tempfile.mkdtemp(prefix="skerry-csi-"))
MIB = 1 << 20
MESSAGES = message_factory.GetMessages(
    descriptor_pb2.FileDescriptorSet.FromString((BUILD / "proto/csi.protoset").read_bytes()).file)
METHODS = {method.name: method for service in MESSAGES["csi.Empty"].DESCRIPTOR.file.services_by_name.values()
           for method in service.methods}
os.environ["PATH"] += ":/usr/sbin:/sbin"
signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
children = []


@atexit.register
def clean_up():
    for child in children:
        child.kill()
        child.wait()
    if "LOGS" in os.environ:
        for log in DIR.glob("*.log"):
            shutil.copy(log, f"{os.environ['LOGS']}/csi_{pathlib.Path(sys.argv[0]).stem}.{log.name}")
    shutil.rmtree(DIR)


def spawn(name, *argv):
    with open(DIR / f"{name}.log", "a") as log:
        children.append(subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                         env={**os.environ, "TMPDIR": str(DIR)}))
    return children[-1]


def run(*argv, **options):
    result = subprocess.run(argv, capture_output=True, text=True, **options)
    assert result.returncode == 0, (argv, result.stdout, result.stderr)
    return result.stdout.strip()


def until(condition, seconds=60):
    """Its first true value. A failed assertion counts as false until the time is up."""
    end, pause = time.monotonic() + seconds, 0.1
    while True:
        try:
            value = condition()
            assert value, f"still false after {seconds} s"
            return value
        except (AssertionError, OSError):
            if time.monotonic() > end:
                raise
        time.sleep(pause)
        pause = min(pause * 1.3, seconds / 60)


def run_tests(scope, stops=False):
    """Runs the test_ functions in order, or those that contain a word of argv[2:]. With `stops`, up to the first failure."""
    failed = []
    for name, test in list(scope.items()):
        if name.startswith("test_") and any(word in name for word in sys.argv[2:] or [""]):
            start = time.monotonic()
            try:
                test()
            except Exception:
                traceback.print_exc()
                failed.append(name)
            print("FAILED" if name in failed else "ok", name, f"({time.monotonic() - start:.0f} s)", flush=True)
            if failed and stops:
                break
    sys.exit(f"failed: {failed}" if failed else 0)


class Node:
    """A storage node. `enter` is the command that enters its network namespace, if it has one."""

    def __init__(self, name, address="127.0.0.1", enter=(), program=SKERRY):
        self.name, self.address, self.enter, self.dir = name, address, enter, DIR / name
        self.program = program
        self.nvme_port = 4420 if enter else 0

    def set_up(self, first):
        how = ["init"] if self is first else ["join", run(self.program, "token", "create", "--dir", first.dir)]
        run(*self.enter, self.program, *how, "--dir", self.dir, "--name", self.name, "--listen", f"{self.address}:0")
        self.start()
        until(lambda: self("status")["raft"]["leader"])

    def start(self):
        self.process = spawn(
            self.name, *self.enter, self.program, "node", "--dir", self.dir, "--config", DIR / "node.conf",
            "--admin", f"{self.dir}.sock", "--nbd", f"{self.address}:{10809 if self.enter else 0}", "--s3", "off",
            "--http", f"{self.address}:{7480 if self.enter else 0}",
            *(["--nfs", "0.0.0.0:2049", "--nvme", f"{self.address}:{self.nvme_port}"] if self.enter else
              ["--nfs", "off", "--nvme", "127.0.0.1:0"]))

    def kill(self):
        self.process.kill()
        self.process.wait()

    def listener(self, service):
        return json.loads((self.dir / "ports").read_text())[service]

    def __call__(self, command):
        return json.loads(run(SKERRY, "--admin", f"{self.dir}.sock", "-o", "json", *command.split()))

    def get(self, path):
        return json.loads(run("curl", "-s", "--unix-socket", f"{self.dir}.sock", f"http://{self.name}/api/v1/{path}"))

    def connect(self, image, worker, **options):
        """Opens an NVMe path, as the worker's kernel would."""
        host = f"nqn.2026-01.io.skerry:csi:{worker.split('@')[0]}"
        (row,) = [row for row in self.get(f"images/{image}/attachments")["attachments"] if row["host"] == host]
        address, port = self.listener("nvme").split(":")
        return nvme_host.Controller((address, int(port)), row["nvme"]["nqn"], host, **options).promoted()

    def is_whole(self):
        status = self("status")
        return (0 < status["pgs"]["total"] == status["pgs"]["whole"]
                and status["osds"]["up"] == status["raft"]["voters"] == 3)


def start_cluster(nodes, more_conf=""):
    """Also writes the two Secrets of the driver, as the directories `operator` and `viewer`."""
    first = nodes[0]
    (DIR / "node.conf").write_text("[http]\ntls = on\napi = on\n[nfs]\nportmapper = off\n[node]\nbusy_poll = off\n" + more_conf)
    for node in nodes:
        node.set_up(first)
    for node in nodes:
        until(lambda: node(f"disk add {node.dir}.disk --size 512M"))
    until(first.is_whole)
    for role in ("operator", "viewer"):
        (DIR / role).mkdir()
        (DIR / role / "token").write_text(first(f"user create {role} --role {role} --prefix k8s-")["token"])
        (DIR / role / "ca.crt").write_text(run(SKERRY, "ca", "show", "--dir", first.dir))
    write_endpoints(nodes)


def write_endpoints(nodes):
    for role in ("operator", "viewer"):
        (DIR / role / "endpoints").write_text(",".join(f"https://{node.listener('http')}" for node in nodes))


def capability(kind, mode=None):
    """`kind` is ext4, xfs, raw or shared."""
    return {"access_mode": {"mode": mode or ("MULTI_NODE_MULTI_WRITER" if kind == "shared" else "SINGLE_NODE_WRITER")},
            **({"block": {}} if kind == "raw" else {"mount": {"fs_type": "" if kind == "shared" else kind}})}


def entries(pairs):
    return [{"key": key, "value": value} for key, value in pairs.items()]


class Plugin:
    def __init__(self, target):
        self.target = target

    def send(self, path, data, code="OK", timeout=90, **options):
        """Asserts the status. Returns the reply, or the error's text. Connects for each call, as the kubelet does."""
        with grpc.insecure_channel(self.target, [("grpc.use_local_subchannel_pool", 1),
                                                 ("grpc.enable_http_proxy", 0)]) as channel:
            try:
                got, reply = "OK", channel.unary_unary(path)(data, timeout, **options)
            except grpc.RpcError as error:
                got, reply = error.code().name, error.details()
        assert got == code, (path, got, reply)
        return reply

    def __call__(self, rpc, code="OK", timeout=90, **fields):
        method = METHODS[rpc]
        reply = self.send(f"/csi.v1.{method.containing_service.name}/{rpc}",
                          MESSAGES[method.input_type.full_name](**fields).SerializeToString(), code, timeout)
        return MESSAGES[method.output_type.full_name].FromString(reply) if code == "OK" else reply


class ControllerClient(Plugin):
    """The calls that the sidecars make."""

    def create(self, name, kind="ext4", mib=32, source=None, code="OK", timeout=90, mode=None, **parameters):
        if source:
            source = {"snapshot": {"snapshot_id": source}} if "@" in source else {"volume": {"volume_id": source}}
        reply = self("CreateVolume", code, timeout, name=name, capacity_range={"required_bytes": mib * MIB},
                     volume_capabilities=[capability(kind, mode)], volume_content_source=source,
                     parameters=entries(parameters))
        return reply.volume.volume_id if code == "OK" else reply

    def snapshot(self, volume, name):
        return self("CreateSnapshot", source_volume_id=volume, name=name).snapshot.snapshot_id

    def expand(self, volume, mib):
        return self("ControllerExpandVolume", volume_id=volume, capacity_range={"required_bytes": mib * MIB})

    def attach(self, volume, worker, kind, code="OK", mode=None):
        return self("ControllerPublishVolume", code, volume_id=volume, node_id=worker,
                    volume_capability=capability(kind, mode))

    def detach(self, volume, worker):
        return self("ControllerUnpublishVolume", volume_id=volume, node_id=worker)

    def published(self, marked=False):
        """Each volume's workers, with or without the mark for authentication. The attacher publishes again if it misses one."""
        workers, token = {}, ""
        while True:
            page = self("ListVolumes", max_entries=5, starting_token=token)
            workers |= {entry.volume.volume_id: sorted(id for id in entry.status.published_node_ids if ("/" in id) == marked)
                        for entry in page.entries}
            if not (token := page.next_token):
                return workers


class Controller(ControllerClient):
    """`skerry csi controller`, as a process."""

    socket = DIR / "controller.sock"
    argv = [SKERRY, "csi", "controller", "--socket", socket, "--cluster", DIR / "operator"]

    def __init__(self):
        super().__init__(f"unix:{self.socket}")
        self.start()

    def start(self):
        self.process = spawn("controller", *self.argv)
        until(lambda: self("Probe"))
