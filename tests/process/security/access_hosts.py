"""The machines and accounts of access_table.py, and the cluster that the tutorial sets up on them.

Each host has its own network, host name, /var/lib and /run, so commands use their default paths and ports. All of it ends
with the test's PID namespace."""

import ctypes
import json
import os
import pathlib
import pickle
import pwd
import subprocess
import time
import traceback

DIR = pathlib.Path.cwd()
NETWORK = "10.77.0.0/24"
USERS = {"root": 0, "skerry": 987, "ann": 2001, "bob": 2002, "qemu": 2003, "nobody": 65534}
LIBC = ctypes.CDLL(None, use_errno=True)


def wait_for(condition, what):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, f"timed out: {what}"
        time.sleep(0.1)


def prepare():
    """Creates the switch and the accounts. Only `qemu` is a member of the group `skerry`."""
    files = {"passwd": [f"{name}:x:{uid}:{uid}::/:/bin/sh\n" for name, uid in USERS.items()],
             "group": [f"{name}:x:{gid}:{'qemu' if name == 'skerry' else ''}\n" for name, gid in USERS.items()]}
    for name, lines in files.items():
        (DIR / name).write_text("".join(lines))
        (DIR / name).chmod(0o644)
        subprocess.run(["mount", "--bind", DIR / name, f"/etc/{name}"], check=True)
    subprocess.run("ip link add lan up type bridge".split(), check=True)


class Host:
    def __init__(self, name, number):
        self.name, self.address = name, f"10.77.0.{number}"
        script = f"""echo {name} >/proc/sys/kernel/hostname
                     for folder in /var/lib /run; do mount -t tmpfs -o mode=755 none $folder; done
                     echo ready && exec sleep infinity"""
        self.holder = subprocess.Popen(["unshare", "--net", "--mount", "--uts", "sh", "-ec", script], stdout=subprocess.PIPE)
        assert self.holder.stdout.readline()
        subprocess.run(f"ip link add {name} up master lan type veth peer name eth0 netns {self.holder.pid}".split(), check=True)
        self.root = Account(self, "root")
        self.root.run("ip -batch -", f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n")

    def path(self, name):
        """Where the test finds a file of this host."""
        return pathlib.Path(f"/proc/{self.holder.pid}/root{name}")


class Account:
    def __init__(self, host, user):
        self.host, self.user = host, user

    def enter(self):
        """Turns the calling process into one of this account."""
        for space in [os.open(f"/proc/{self.host.holder.pid}/ns/{kind}", os.O_RDONLY) for kind in ("net", "uts", "mnt")]:
            assert LIBC.setns(space, 0) == 0, os.strerror(ctypes.get_errno())
            os.close(space)
        entry = pwd.getpwnam(self.user)
        os.initgroups(self.user, entry.pw_gid)
        os.setgid(entry.pw_gid)
        os.setuid(entry.pw_uid)

    def run(self, command, stdin=""):
        done = subprocess.run(command.split(), input=stdin, capture_output=True, text=True, timeout=60, preexec_fn=self.enter)
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        return done.stdout

    def get(self, command):
        return json.loads(self.run(f"{command} -o json"))

    def serve(self, command, log):
        """Starts a command with the umask of the package's services."""
        with open(DIR / log, "a") as out:
            subprocess.Popen(command.split(), stdin=subprocess.DEVNULL, stdout=out, stderr=out, preexec_fn=self.enter, umask=0o077)

    def start(self, function, *arguments):
        """Calls the function in a process of this account. The function that this returns waits for its result."""
        reader, writer = os.pipe()
        if (pid := os.fork()) == 0:
            try:
                self.enter()
                os.write(writer, pickle.dumps(function(*arguments)))
            except BaseException:
                traceback.print_exc()
            os._exit(0)
        os.close(writer)

        def result():
            with open(reader, "rb") as pipe:
                data = pipe.read()
            os.waitpid(pid, 0)
            assert data, f"{function.__name__} has failed for {self.user} on {self.host.name}"
            return pickle.loads(data)
        return result

    def call(self, function, *arguments):
        return self.start(function, *arguments)()


def start_service(node):
    """Does what `--service` leaves to systemd, with the user and the capabilities of skerry.service."""
    node.root.run("install -d /run/skerry /run/skerry-map")
    node.root.run("chown -hR skerry:skerry /var/lib/skerry /run/skerry")
    capabilities = "-all,+dac_override,+net_bind_service"
    node.root.serve(f"setpriv --reuid skerry --regid skerry --init-groups --inh-caps {capabilities} --ambient-caps {capabilities} "
                    "skerry node --admin /run/skerry/admin.sock", f"{node.name}.log")
    wait_for(node.path("/run/skerry/admin.sock").exists, f"{node.name} starts")


def create_cluster(nodes, node_files):
    """Follows docs/tutorials/three-nodes.md. Returns the last of the join tokens that it has used."""
    first = nodes[0].root
    for node in nodes:
        if node is nodes[0]:
            first.run("skerry init --listen auto")
        else:
            node.root.run("skerry join -", token := first.run("skerry token create"))
        if node in node_files:
            node.path("/var/lib/skerry/node.conf").write_text(node_files[node])
        start_service(node)
        node.root.run(f"skerry disk add {DIR}/{node.name}.disk --size 512M")

    def is_whole():
        pgs = first.get("skerry status")["pgs"]
        return pgs["whole"] == pgs["total"] > 0
    wait_for(is_whole, "the pool becomes whole")
    return token
