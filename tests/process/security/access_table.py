"""The rows of access_table.sh: `access_table.py SECURITY_PAGE PATTERN`.

The page has the expected results, and each of its rows has a function here. That function creates something for a customer,
and grants it in the row's way. It is called for the owner and for the neighbour. All four parties then try the owner's
target, and the neighbour also its own, which shows that its credential works."""

import collections
import dataclasses
import itertools
import os
import pathlib
import re
import signal
import sys
import time

import access_clients as clients
import access_hosts as hosts
import nvme_dhchap
from access_hosts import DIR, Account, Host

PARTIES = ("stranger", "local user", "neighbour", "owner")
NODE_DIR = "/var/lib/skerry"

signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # PID 1 has no default action
hosts.prepare()
ONE, TWO, THREE, STRANGER = (Host(name, number) for number, name in enumerate(("one", "two", "three", "stranger"), 1))
numbers = itertools.count(1)


def skerry(command):
    return ONE.root.get(f"skerry {command}")


class Customer:
    """It has a client host, an account on the first node, and all names with its prefix."""

    def __init__(self, name, number):
        self.name, self.host, self.account = name, Host(name, number), Account(ONE, name)
        self.nqn, self.nbd_key = f"nqn.2014-08.org.example:{name}", f"{name}:{os.urandom(32).hex()}\n"

    def enrol(self):
        self.host.root.run("skerry join -", self.join_token())
        self.token = self.user(f"operator --prefix {self.name}-")[1]
        self.s3_key = self.key()

    def new_name(self):
        return f"{self.name}-{next(numbers)}"

    def image(self, options=""):
        return skerry(f"image create {self.new_name()} 8M {options}")["name"]

    def join_token(self, options=""):
        return ONE.root.run(f"skerry token create --client --prefix {self.name}- {options}")

    def user(self, role):
        return (name := self.new_name()), skerry(f"user create {name} --role {role}")["token"]

    def key(self, options=""):
        key = skerry(f"s3 key create {self.name} {options}")
        return key["id"], key["secret"]

    def bucket(self, **options):
        skerry(f"bucket create {(name := self.new_name())} --user {self.name}")
        self.host.root.call(clients.put_object, ONE.address, name, self.s3_key, options)
        return name


OWNER, NEIGHBOUR = Customer("ann", 7), Customer("bob", 8)


@dataclasses.dataclass
class Grant:
    holder: Account
    clients: tuple  # each must get the same
    target: object
    credential: object = None
    forge: object = lambda: None  # makes the credential of the stranger and the local user
    revoke: object = None  # is called once the grant was seen to work
    node: Host = ONE


Row = collections.namedtuple("Row", "grant neighbour")
rows = {}


def row(way, grant, neighbour=None):
    """If only administrators get such a grant, `neighbour` returns the account and the credential that the neighbour uses."""
    return lambda function: rows.setdefault((way, grant), Row(function, neighbour))


def on_the_node(node=ONE, credential=None):
    return lambda: (Account(node, NEIGHBOUR.name), credential)


# ---- NBD from other hosts ----

def over_nbd(customer, image, **more):
    return Grant(customer.host.root, (clients.nbd_tcp,), image, **more)


def allowed(customer, options=""):
    skerry(f"image allow {(image := customer.image())} {customer.host.address} {options}")
    return image


def attached(customer, host):
    skerry(f"image attach {(image := customer.image())} {host}")
    return image


def snapshot_of(image):
    skerry(f"snapshot create {image}@monday")
    return f"{image}@monday"


@row("NBD", "none")
def _(customer):
    return over_nbd(customer, customer.image())


@row("NBD", "`nbd.allow` names the nodes and both customers' hosts, as in all later rows")
def _(customer):
    skerry("config set nbd.allow " + ",".join(host.address for host in (ONE, TWO, THREE, OWNER.host, NEIGHBOUR.host)))
    return over_nbd(customer, customer.image())


@row("NBD", "a rule for its address")
def _(customer):
    return over_nbd(customer, allowed(customer))


@row("NBD", "a read-only rule")
def _(customer):
    return over_nbd(customer, allowed(customer, "--read-only"))


@row("NBD", "a rule that was forgotten")
def _(customer):
    image = allowed(customer)
    return over_nbd(customer, image, revoke=lambda: skerry(f"image deny {image} {customer.host.address} --forget"))


@row("NBD", "an attachment")
def _(customer):
    return over_nbd(customer, attached(customer, customer.host.address))


@row("NBD", "an attachment that was detached")
def _(customer):
    image = attached(customer, customer.host.address)
    return over_nbd(customer, image, revoke=lambda: skerry(f"image detach {image} {customer.host.address}"))


@row("NBD, a snapshot", "a rule of its image")
def _(customer):
    return over_nbd(customer, snapshot_of(allowed(customer)))


@row("NBD, a clone", "a rule of its source")
def _(customer):
    skerry(f"image clone {snapshot_of(allowed(customer))} {(clone := customer.new_name())}")
    return over_nbd(customer, clone)


@row("NBD, a copy", "a rule of its source")
def _(customer):
    skerry(f"image copy {snapshot_of(allowed(customer))} {(copy := customer.new_name())}")
    return over_nbd(customer, copy)


@row("NBD with TLS", "a rule for its key")
def _(customer):
    THREE.root.run(f"skerry image create {(image := customer.new_name())} 8M --allow key:{customer.name}")
    return Grant(customer.host.root, (clients.nbd_with_key,), image, customer.nbd_key,
                 forge=lambda: f"{customer.name}:{os.urandom(32).hex()}\n", node=THREE)


# ---- NBD and sockets on a node ----

@row("NBD on a node", "none, but it is root", on_the_node())
def _(customer):
    return Grant(ONE.root, (clients.nbd_tcp,), customer.image())


@row("NBD on a node", "an attachment to the node, and the group `skerry`", on_the_node())
def _(customer):
    return Grant(Account(ONE, "qemu"), (clients.nbd_tcp,), attached(customer, ONE.name))


@row("NBD on a node", "a rule for its user")
def _(customer):
    return Grant(customer.account, (clients.nbd_tcp,), customer.image(f"--allow user:{customer.name}@{ONE.name}"))


@row("NBD's Unix socket", "the group `skerry`", on_the_node(THREE))
def _(customer):
    THREE.root.run(f"skerry image create {(image := customer.new_name())} 8M")
    return Grant(Account(THREE, "qemu"), (clients.nbd_socket,), ("/run/skerry/nbd.sock", image), node=THREE)


def served(customer, command, client):
    image = customer.image()
    path = f"/run/skerry-map/{image}.sock"
    ONE.root.serve(f"setpriv --regid {customer.name} --clear-groups skerry {command.format(image, path)}", f"{image}.out")
    hosts.wait_for(lambda: "served at" in (DIR / f"{image}.out").read_text(), f"{image} is served")
    return Grant(customer.account, (client,), (path, image))


@row("`skerry map --socket`", "the service's group")
def _(customer):
    return served(customer, "map {} --socket {} --foreground", clients.nbd_socket)


@row("`skerry vhost`", "the service's group")
def _(customer):
    return served(customer, "vhost {} {}", clients.vhost)


# ---- NVMe/TCP ----

def subsystem(customer, source, options=""):
    return skerry(f"image attach {customer.image()} {customer.nqn} --from {source} {options}")["nvme"]["nqn"], customer.nqn


@row("NVMe/TCP", "an attachment from its address")
def _(customer):
    return Grant(customer.host.root, (clients.nvme_io,), subsystem(customer, customer.host.address))


@row("NVMe/TCP", "a read-only attachment")
def _(customer):
    return Grant(customer.host.root, (clients.nvme_io,), subsystem(customer, customer.host.address, "--read-only"))


@row("NVMe/TCP", "an attachment from everybody's network, with a secret")
def _(customer):
    (path := DIR / "nvme-secret").write_text(secret := nvme_dhchap.new_secret())
    return Grant(customer.host.root, (clients.nvme_io,), subsystem(customer, hosts.NETWORK, f"--dhchap-secret-file {path}"),
                 secret, forge=nvme_dhchap.new_secret)


@row("NVMe/TCP on a node", "an attachment from the node's address, and it is root", on_the_node())
def _(customer):
    return Grant(ONE.root, (clients.nvme_io,), subsystem(customer, ONE.address))


@row("NVMe discovery", "an attachment from its address")
def _(customer):
    return Grant(customer.host.root, (clients.nvme_discovery(4420), clients.nvme_discovery(8009)),
                 subsystem(customer, customer.host.address))


# ---- NFS ----

def exported(customer, holder, options=""):
    source, server = ("127.0.0.1", "127.0.0.1") if holder.host is ONE else (holder.host.address, ONE.address)
    skerry(f"volume create {(volume := customer.new_name())} --mode 777")
    skerry(f"export add {volume} {source} {options.replace('--read-only', '')}")
    handle = holder.call(clients.create_file, server, volume)
    skerry(f"export add {volume} {source} {options}")
    return Grant(holder, (clients.libnfs, clients.nfs3_by_handle(2049), clients.nfs3_by_handle(111), clients.nfs4_by_handle),
                 (volume, handle))


@row("NFS 3 and 4", "an export to its address")
def _(customer):
    return exported(customer, customer.host.root)


@row("NFS 3 and 4", "a read-only export")
def _(customer):
    return exported(customer, customer.host.root, "--read-only")


@row("NFS 3 and 4", "an export that was removed")
def _(customer):
    grant = exported(customer, customer.host.root)
    return dataclasses.replace(grant, revoke=lambda: skerry(f"export remove {grant.target[0]} {customer.host.address}"))


@row("NFS on a node", "an export to 127.0.0.1, and it is root", on_the_node())
def _(customer):
    return exported(customer, ONE.root, "--squash none")


@row("NFS on a node", "the same with `--any-port`", on_the_node())
def _(customer):
    return exported(customer, ONE.root, "--squash none --any-port")


@row("`showmount`", "an export to its address")
def _(customer):
    return dataclasses.replace(exported(customer, customer.host.root), clients=(clients.showmount,))


@row("`showmount` on a node", "an export to 127.0.0.1", on_the_node())
def _(customer):
    return dataclasses.replace(exported(customer, ONE.root), clients=(clients.showmount,))


# ---- S3 ----

def over_s3(customer, bucket, key, client=clients.s3, **more):
    return Grant(customer.host.root, (client,), bucket, key, forge=lambda: key and (key[0], os.urandom(20).hex()), **more)


@row("S3", "a key")
def _(customer):
    return over_s3(customer, customer.bucket(), customer.key("--preset objects-only"))


@row("S3", "a read-only key for that bucket")
def _(customer):
    return over_s3(customer, bucket := customer.bucket(), customer.key(f"--preset read-only --bucket {bucket}"))


@row("S3", "a key for a snapshot")
def _(customer):
    skerry(f"snapshot create volume:s3@{(bucket := customer.bucket())}")
    return over_s3(customer, bucket, customer.key(f"--bucket {bucket}@{bucket}"))


@row("S3", "a key that was deleted")
def _(customer):
    key = customer.key()
    return over_s3(customer, customer.bucket(), key, revoke=lambda: skerry(f"s3 key delete {key[0]}"))


@row("S3", "a presigned URL for GET")
def _(customer):
    return over_s3(customer, customer.bucket(), customer.s3_key, clients.presigned_url)


@row("anonymous S3", "none")
def _(customer):
    return over_s3(customer, customer.bucket(), None)


@row("anonymous S3", "the ACL `public-read`")
def _(customer):
    return over_s3(customer, customer.bucket(ACL="public-read"), None)


# ---- The admin API and the metrics ----

def with_token(customer, token, **more):
    return Grant(customer.host.root, (clients.api_over_https,), customer.image(), token,
                 forge=lambda: token[:-8] + "0" * 8, **more)


def with_its_own_token():
    return NEIGHBOUR.host.root, NEIGHBOUR.token


for role in "operator", "viewer":
    row("admin API", f"a scoped `{role}` token")(
        lambda customer, role=role: with_token(customer, customer.user(f"{role} --prefix {customer.name}-")[1]))

for role in "admin", "operator", "viewer", "metrics":
    row("admin API", f"an unscoped `{role}` token", with_its_own_token)(
        lambda customer, role=role: with_token(customer, customer.user(role)[1]))


@row("admin API", "the token of a deleted user")
def _(customer):
    user, token = customer.user(f"operator --prefix {customer.name}-")
    return with_token(customer, token, revoke=lambda: skerry(f"user delete {user}"))


@row("console", "the link from `skerry console`", with_its_own_token)
def _(customer):
    return with_token(customer, re.search(r"https://\S+#(\S+)", ONE.root.run("skerry console"))[1])


@row("`admin.sock`", "none, but it is root", on_the_node())
def _(customer):
    return Grant(ONE.root, (clients.admin_socket,), customer.image())


@row("metrics", "any account on the node", with_its_own_token)
def _(customer):
    return Grant(customer.account, (clients.metrics,), customer.image())


# ---- Port 7400 ----

def forged_host(customer):
    """Returns a function that copies all of the customer's directory but its key, which it replaces."""
    files = {path.name: path.read_bytes() for path in customer.host.path(NODE_DIR).iterdir() if path.is_file()}

    def forge():
        folder, other = clients.scratch("forged"), clients.scratch("other")
        assert clients.run("skerry", "init", "--dir", other).returncode == 0
        folder.mkdir(0o700)
        for name, data in {**files, "host-key": (other / "host-key").read_bytes()}.items():
            (folder / name).touch(0o600)
            (folder / name).write_bytes(data)
        return folder
    return forge


def as_client_host(customer, folder, used=(clients.mapping, clients.libskerry), forge=lambda: NODE_DIR, **more):
    return Grant(customer.host.root, used, customer.image(), folder, forge=forge, **more)


def another_host(customer, options=""):
    name = customer.new_name()
    customer.host.root.run(f"skerry join - --dir /var/lib/{name} --name {name}", customer.join_token(options))
    return name, f"/var/lib/{name}"


@row("mappings and libskerry", "a client host with a scope")
def _(customer):
    return as_client_host(customer, NODE_DIR, forge=forged_host(customer))


@row("mappings and libskerry", "a read-only client host")
def _(customer):
    return as_client_host(customer, another_host(customer, "--read-only")[1])


@row("mappings and libskerry", "a client host that was removed")
def _(customer):
    name, folder = another_host(customer)
    return as_client_host(customer, folder, revoke=lambda: skerry(f"host remove {name}"))


@row("mappings and libskerry", "a node's directory, as root", on_the_node(credential=NODE_DIR))
def _(customer):
    return Grant(ONE.root, (clients.mapping, clients.libskerry), customer.image(), NODE_DIR, forge=lambda: NODE_DIR)


@row("`skerry image`", "a client host with a scope")
def _(customer):
    return as_client_host(customer, NODE_DIR, (clients.commands,), forged_host(customer))


@row("`skerry join`", "a client's token; others have a used one")
def _(customer):
    return Grant(customer.host.root, (clients.join,), customer.image(), customer.join_token(), forge=lambda: USED_TOKEN)


@row("`skerry join`", "a node's token", lambda: (NEIGHBOUR.host.root, NEIGHBOUR.join_token()))
def _(customer):
    return Grant(customer.host.root, (clients.join,), customer.image(), ONE.root.run("skerry token create"), forge=lambda: USED_TOKEN)


# ---- Trying a row ----

def addresses_for(account, grant, client):
    """An account on a node also tries loopback, and another node."""
    if client in clients.WITHOUT_ADDRESS:
        return [None]
    return ["127.0.0.1", grant.node.address, TWO.address] if account.host is grant.node else [grant.node.address]


def summary(levels):
    """One level, if all clients agree."""
    return levels[0] if len(set(levels)) == 1 else "/".join(levels)


def use(grant):
    """Returns what the holder gets, with each client at the first address that admits it."""
    def attempt(client):
        levels = (client(address, grant.target, grant.credential) for address in addresses_for(grant.holder, grant, client))
        return next((level for level in levels if level != clients.NO), clients.NO)

    return summary([grant.holder.call(attempt, client) for client in grant.clients])


def intrude(account, grant, make_credential):
    """Starts every client at every address. The function that this returns waits for the most that they get."""
    def attempt(client, address):
        clients.patience_s = 2
        return client(address, grant.target, make_credential())

    started = [[account.start(attempt, client, address) for address in addresses_for(account, grant, client)]
               for client in grant.clients]
    return lambda: summary([max((result() for result in results), key=clients.LEVELS.index) for results in started])


def start_row(row):
    """The function that this returns waits for what each of PARTIES gets of the owner's target."""
    owned = row.grant(OWNER)
    other = None if row.neighbour else row.grant(NEIGHBOUR)
    account, credential = row.neighbour() if row.neighbour else (other.holder, other.credential)
    granted = use(owned)
    if other:
        assert (level := use(other)) == granted, f"the neighbour gets '{level}' of its own, and the owner '{granted}'"
    if owned.revoke:
        assert granted != clients.NO, "the grant has never worked"
        owned.revoke()
        deadline = time.monotonic() + 3  # the other nodes learn of it a moment later
        while (granted := intrude(owned.holder, owned, lambda: owned.credential)()) != clients.NO and time.monotonic() < deadline:
            time.sleep(0.1)
    results = [intrude(STRANGER.root, owned, owned.forge), intrude(Account(owned.node, "nobody"), owned, owned.forge),
               intrude(account, owned, lambda: credential)]
    return lambda: [*(result() for result in results), granted]


def read_table(page):
    """Returns the expected results by way and grant, in the page's order."""
    lines = pathlib.Path(page).read_text().splitlines()
    table = [[cell.strip(" *") for cell in line.strip("|").split("|")] for line in lines]
    head = next(number for number, cells in enumerate(table) if tuple(cells[2:]) == PARTIES)
    body = list(itertools.takewhile(lambda cells: len(cells) > 1, table[head + 2:]))
    assert [tuple(cells[:2]) for cells in body] == list(rows), {tuple(cells[:2]) for cells in body} ^ set(rows) or "the order differs"
    return {tuple(cells[:2]): cells[2:] for cells in body}


def judge(name, result):
    found, wanted = result(), expected[name]
    verdict = "ok" if found == wanted else f"FAILED, the page says {', '.join(wanted)}"
    print(f"{': '.join(name)}: {', '.join(found)}: {verdict}", flush=True)
    return found == wanted


expected = read_table(sys.argv[1])
(DIR / "nbd-keys").write_text(OWNER.nbd_key + NEIGHBOUR.nbd_key)
USED_TOKEN = hosts.create_cluster([ONE, TWO, THREE], {
    THREE: f"[nbd]\nlisten = 0.0.0.0:10809,unix:/run/skerry/nbd.sock\ntls = on\nkeys = {DIR}/nbd-keys\n"})
for setting in "nbd.port 10809", "nvme.port 4420", "nfs.port 2049", "s3.port 9000":
    skerry(f"config set {setting}")
skerry("console on")
(DIR / "ca.pem").write_text(ONE.root.run("skerry ca show"))
(DIR / "ca.pem").chmod(0o644)
OWNER.enrol()
NEIGHBOUR.enrol()

# Refused clients retry for a while, so a row is judged only at the end. The exception is the first, since the next sets nbd.allow.
first, *others = [name for name in expected if re.search(sys.argv[2], ": ".join(name))]
verdicts = [judge(first, start_row(rows[first]))]
started = {name: start_row(rows[name]) for name in others}
verdicts += [judge(name, result) for name, result in started.items()]
sys.exit(not all(verdicts))
