"""The clients of access_table.py.

A client takes the address of a node, a target and a credential, and returns the most that it gets of the target: one of
LEVELS. It knows every name, ID and file handle, since none of them is a secret. It runs in the process of the account that
tries, and any error other than a refusal ends it."""

import contextlib
import ctypes
import errno
import hashlib
import http.client
import itertools
import json
import os
import pathlib
import select
import socket
import ssl
import struct
import subprocess
import tempfile

import boto3
import botocore.config
import botocore.exceptions
import nbd
import nfs4_client as nfs4
import nfs_load as nfs
import nvme_dhchap
import nvme_host as nvme
from access_hosts import DIR

LEVELS = NO, LIST, READ, WRITE, MANAGE = "no", "list", "read", "write", "manage"
BLOCK = b"w" * 4096
UNREACHABLE = (ConnectionRefusedError, FileNotFoundError, PermissionError)


class Refused(Exception):
    pass


def best(refusals, *attempts):
    """Returns the level of the first (level, function) whose function is not refused, and does not return False."""
    for level, function in attempts:
        with contextlib.suppress(Refused, *refusals):
            if function() is not False:
                return level
    return NO


def run(*argv, stdin="", timeout=60):
    return subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=timeout)


def scratch(name):
    return pathlib.Path(tempfile.mkdtemp(), name)


# ---- NBD and vhost-user ----

def libnbd(connect, export):
    def opened(action):
        handle = nbd.NBD()
        handle.set_strict_mode(0)  # so that the server, and not libnbd, refuses a write
        handle.set_export_name(export)
        connect(handle)
        try:
            action(handle)
        finally:
            handle.shutdown()  # or this host would be locked out when another one writes

    def is_listed():
        handle, names = nbd.NBD(), []
        handle.set_opt_mode(True)
        connect(handle)
        handle.opt_list(lambda name, _: names.append(name) or 0)
        return export in names

    return best([nbd.Error], (WRITE, lambda: opened(lambda handle: handle.pwrite(BLOCK, 0))),
                (READ, lambda: opened(lambda handle: handle.pread(len(BLOCK), 0))), (LIST, is_listed))


def nbd_tcp(address, image, _):
    return libnbd(lambda handle: handle.connect_tcp(address, "10809"), image)


def nbd_with_key(address, image, key):
    """`key` is a line of a key file. If that gets nothing, the client tries without TLS."""
    def connect(handle):
        (path := scratch("keys.psk")).write_text(key)
        handle.set_tls(nbd.TLS_REQUIRE)
        handle.set_tls_username(key.split(":")[0])
        handle.set_tls_psk_file(str(path))
        handle.connect_tcp(address, "10809")

    level = libnbd(connect, image)
    return nbd_tcp(address, image, None) if level == NO else level


def nbd_socket(_, target, __):
    path, image = target
    return libnbd(lambda handle: handle.connect_unix(path), image)


def vhost(_, target, __):
    def write():
        with socket.socket(socket.AF_UNIX) as probe:
            probe.connect(target[0])  # vhost_client would keep trying
        done = run("vhost_client", target[0], "use", "/")  # one round, since that file exists
        assert done.returncode == 0 and json.loads(done.stdout)["answers"] > 0, done

    return best(UNREACHABLE, (WRITE, write))


# ---- NVMe/TCP: the target is a subsystem's NQN and that of the attached host ----

def nvme_io(address, target, secret):
    def write():
        controller = nvme.Controller((address, 4420), *target, source="", authenticate=secret and nvme_dhchap.Dhchap(secret))
        with contextlib.closing(controller):
            if not controller.is_active():
                controller.promoted()
            assert len(controller.read()) == len(BLOCK)
            return WRITE if controller.write(BLOCK) == 0 else READ

    try:
        return write()
    except (nvme.Refused, nvme_dhchap.Failed, ConnectionRefusedError):
        return NO


def nvme_discovery(port):
    def discover(address, target, _):
        def is_listed():
            subsystem, host = target
            controller = nvme.Controller((address, port), nvme.DISCOVERY, host, queues=0, source="")
            return any(subsystem.encode() in controller.log(0x70, 1024, 1024 * (n + 1)) for n in range(controller.log(0x70, 16)[8]))

        return best([nvme.Refused, ConnectionRefusedError], (LIST, is_listed))
    return discover


# ---- NFS: the target is a volume, and the handle of its file `secret` ----

class NfsClient(nfs.Client):
    """Claims to be root, and uses a privileged port if its account may."""

    def __init__(self, address, port=2049):
        super().__init__([port])
        nfs.Client.xids = itertools.count(os.getpid() << 8)  # or the calls of two processes would be taken for retransmissions
        self.address, self.own_port = (address, port), 200 + os.getpid() % 300  # libnfs begins at 512
        try:
            self.connect()
        except PermissionError:
            self.own_port = 0
            self.connect()

    def next_address(self):
        return self.address

    def do(self, call):
        reply = nfs.Reply(self.exchange(call.record))
        if reply.take(28)[4:] != nfs4.words(1, 0, 0, 0, 0, 0):  # a reply, accepted, and with the status OK
            raise Refused()
        return reply

    def close(self):
        self.socket.close()


def create_file(address, volume):
    with contextlib.closing(NfsClient(address)) as client:
        handle = client.make(nfs.CREATE, client.mount(volume), "secret", nfs.GUARDED)
        client.write(handle, BLOCK)
        return handle


def libnfs(address, target, _):
    url = f"nfs://{address}/{target[0]}"
    (path := scratch("data")).write_bytes(BLOCK)
    return best([], (WRITE, lambda: run("nfs-cp", path, f"{url}/{path.parent.name}").returncode == 0),
                (READ, lambda: run("nfs-cat", f"{url}/secret").stdout == BLOCK.decode()))


def nfs3_by_handle(port):
    def nfs3(address, target, _):
        with contextlib.closing(NfsClient(address, port)) as client:
            return best([], (WRITE, lambda: client.write(target[1], BLOCK)), (READ, lambda: client.read(target[1])))
    return nfs3


def showmount(address, target, _):
    done = run("showmount", "--exports", address)
    assert done.returncode == 0, done
    return LIST if f"/{target[0]}" in done.stdout.split() else NO


def nfs4_by_handle(address, target, _):
    volume, handle = target
    putrootfh, read, readdir = 24, 25, 26

    def do(*operations):
        session = nfs4.Session(client)
        return client.do(session.call(session.sequence(0), *operations)).data

    file = nfs4.words(nfs4.PUTFH) + nfs.opaque(handle)
    write = nfs4.words(nfs4.WRITE) + nfs4.ANONYMOUS + struct.pack(">QI", 0, 2) + nfs.opaque(BLOCK)
    root = nfs4.words(putrootfh), nfs4.words(readdir, 0, 0, 0, 0, 8192, 8192, 0)
    with contextlib.closing(NfsClient(address)) as client:
        return best([], (WRITE, lambda: do(file, write)),
                    (READ, lambda: do(file, nfs4.words(read) + nfs4.ANONYMOUS + struct.pack(">QI", 0, len(BLOCK)))),
                    (LIST, lambda: nfs.opaque(volume.encode()) in do(*root)))


# ---- S3: the target is a bucket with the object `secret`, and the credential a key's ID and secret, or None ----

S3 = boto3.Session("unused", "unused", region_name="us-east-1")


def s3_client(address, key):
    config = botocore.config.Config(signature_version="s3v4" if key else botocore.UNSIGNED, s3={"addressing_style": "path"},
                                    retries={"total_max_attempts": 1})
    credentials = dict(zip(("aws_access_key_id", "aws_secret_access_key"), key or ()))
    return S3.client("s3", endpoint_url=f"http://{address}:9000", config=config, **credentials)


s3_client("127.0.0.1", None)  # loads the service's description once, for all processes


def put_object(address, bucket, key, options):
    s3_client(address, key).put_object(Bucket=bucket, Key="secret", Body=BLOCK, **options)


def s3(address, bucket, key):
    client, secret = s3_client(address, key), {"Bucket": bucket, "Key": "secret"}

    def ask(operation, **arguments):
        try:
            return getattr(client, operation)(**arguments)
        except botocore.exceptions.ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403, error.response
            raise Refused() from None

    def buckets():
        return [row["Name"] for row in ask("list_buckets")["Buckets"]]

    return best([], (WRITE, lambda: ask("put_object", Bucket=bucket, Key="new", Body=BLOCK)),
                (READ, lambda: ask("get_object", **secret)),
                (READ, lambda: ask("copy_object", Bucket=[*buckets(), bucket][0], Key="copy", CopySource=secret)),
                (LIST, lambda: ask("list_objects_v2", Bucket=bucket)), (LIST, lambda: bucket in buckets()))


def presigned_url(address, bucket, key):
    """The URL is signed for GET, and also tried for PUT."""
    url = s3_client(address, key).generate_presigned_url("get_object", {"Bucket": bucket, "Key": "secret"})
    return best([], (WRITE, lambda: run("curl", "-qsf", "-X", "PUT", "-d", "new", url).returncode == 0),
                (READ, lambda: run("curl", "-qsf", url).stdout == BLOCK.decode()))


# ---- The admin API and the metrics: the target is an image ----

def ask_http(connection, token, method, path, body=None):
    with contextlib.closing(connection):
        connection.request(method, path, body and json.dumps(body), {"Authorization": f"Bearer {token}"} if token else {})
        response = connection.getresponse()
        text = response.read().decode()
    if response.status in (401, 403, 404, 405, 429):
        raise Refused()
    assert response.status < 300, (method, path, text)
    return text


def api(connect, image, token):
    def ask(method, path, body=None):
        return lambda: ask_http(connect(), token, method, f"/api/v1/{path}", body)

    def names_it(path):
        return lambda: f'"{image}"' in ask("GET", path)()

    customer = image.split("-")[0]
    return best(UNREACHABLE,
                (MANAGE, ask("POST", f"images/{image}/allow", {"who": "192.0.2.1", "access": "write"})),
                (MANAGE, ask("POST", f"images/{image}/attach", {"host": "192.0.2.1"})),
                (MANAGE, ask("POST", f"images/{image}/clone", {"name": f"bob-from-{image}"})),
                (MANAGE, ask("POST", "s3-keys", {"user": customer})),
                (MANAGE, ask("POST", "users", {"name": "intruder", "role": "admin"})),
                (MANAGE, ask("GET", "meta")),
                *((LIST, names_it(path)) for path in (f"images/{image}", "images", "events")))


def api_over_https(address, image, token):
    context = ssl.create_default_context(cafile=DIR / "ca.pem")
    return api(lambda: http.client.HTTPSConnection(address, 7490, timeout=60, context=context), image, token)


def admin_socket(_, image, __):
    def connect():
        connection = http.client.HTTPConnection("skerry", timeout=60)
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect("/run/skerry/admin.sock")
        return connection

    return api(connect, image, None)


def metrics(address, image, _):
    def connect():
        return http.client.HTTPConnection(address, 7480, timeout=60)

    level = api(connect, image, None)
    return best(UNREACHABLE, (LIST, lambda: "skerry_" in ask_http(connect(), None, "GET", "/metrics"))) if level == NO else level


# ---- Port 7400: the target is an image, and the credential a host's directory ----

LIBRARY = ctypes.CDLL(str(DIR / "bin/libskerry.so"))
REFUSED_EXIT_CODES = (3, 5, 7)  # not found, not permitted, and no node accepts the connection

# A program whose key is refused keeps trying, as if the nodes were down. This is how long it may.
patience_s = 60


def mapping(_, image, folder):
    path = scratch("map.sock")
    argv = ["skerry", "--dir", folder, "map", image, "--socket", path, "--foreground"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as server:
        try:
            if not select.select([server.stdout], [], [], patience_s)[0]:
                return NO
            if "served" not in server.stdout.readline():
                assert server.wait() in REFUSED_EXIT_CODES, (server.returncode, server.stderr.read())
                return NO
            return nbd_socket(None, (str(path), image), None)
        finally:
            server.terminate()


def libskerry(_, image, folder):
    cluster, handle, results = ctypes.c_void_p(), ctypes.c_void_p(), []
    done = ctypes.CFUNCTYPE(None, ctypes.c_void_p, ctypes.c_int)(lambda _, result: results.append(result))
    block = ctypes.create_string_buffer(BLOCK)
    vector = (ctypes.c_size_t * 2)(ctypes.addressof(block), len(BLOCK))

    def succeeds(function):
        if function(handle, vector, 1, ctypes.c_uint64(0), done, None) != 0:
            return False
        while not results:
            select.select([LIBRARY.skerry_fd(cluster)], [], [])
            LIBRARY.skerry_run(cluster)
        return results.pop() == 0

    if LIBRARY.skerry_open(str(folder).encode(), 1000 * patience_s, ctypes.byref(cluster)) != 0:
        return NO
    if (result := LIBRARY.skerry_image_open(cluster, image.encode(), ctypes.byref(handle))) != 0:
        assert -result in (errno.ENOENT, errno.EACCES), os.strerror(-result)
        return NO
    level = best([], (WRITE, lambda: succeeds(LIBRARY.skerry_writev)), (READ, lambda: succeeds(LIBRARY.skerry_readv)))
    LIBRARY.skerry_image_close(handle)
    LIBRARY.skerry_close(cluster)
    return level


def commands(_, image, folder):
    def succeeds(*words):
        done = run("skerry", "--dir", folder, "image", *words, timeout=patience_s)
        assert done.returncode in (0, *REFUSED_EXIT_CODES), done
        return done.returncode == 0

    return best([subprocess.TimeoutExpired], (MANAGE, lambda: succeeds("allow", image, "192.0.2.1")),
                (LIST, lambda: succeeds("show", image)))


def own_address():
    return json.loads(run("ip", "-json", "-4", "address", "show", "eth0").stdout)[0]["addr_info"][0]["local"]


def join(address, image, token):
    """Joins with the token, unless this account has done so before, and maps the image."""
    name = f"{socket.gethostname()}-{os.getuid()}-{hashlib.sha256(token.encode()).hexdigest()[:8]}"
    folder = pathlib.Path(tempfile.gettempdir(), name)
    if not (folder / "identity").exists():
        listen = ["--listen", f"{own_address()}:7401"] if os.path.exists("/run/skerry") else []  # a node has taken 7400
        done = run("skerry", "join", "-", "--dir", folder, "--name", name, *listen, stdin=token)
        if done.returncode != 0:
            assert done.returncode in REFUSED_EXIT_CODES, done
            return NO
    return mapping(address, image, folder)


WITHOUT_ADDRESS = (nbd_socket, vhost, admin_socket, mapping, libskerry, commands, join)  # they use a socket or a directory
