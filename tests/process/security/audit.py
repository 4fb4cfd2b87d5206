"""The scenarios of audit.sh."""

import concurrent.futures
import contextlib
import fcntl
import http.client
import json
import os
import pathlib
import select
import signal
import socket
import subprocess
import sys
import tarfile
import time
import urllib.parse

import nbd
import nvme_dhchap
import nvme_host
import s3_sign
from admin_api import Api, path_of
from audit_log import AuditLog

SKERRY, DIR, SCENARIO, FREE_PORT = sys.argv[1:]
NODES = json.loads(pathlib.Path(DIR, "demo/demo.json").read_text())["nodes"]
UID = f"uid:{os.geteuid()}"
FORGERY = 'x\\" user="eve"\r\n<5>ts=0 level=notice node=n1 sub=audit type="change" user="eve" \x1b\u2028%22'
log = AuditLog(*(f"{DIR}/demo/{node['name']}.log" for node in NODES))


def cli(command, node=0, fails=False, stdin=""):
    where = [] if "--dir" in command else ["--dir", NODES[node]["dir"]]
    done = subprocess.run([SKERRY, *where, "-o", "json", *command.split()], input=stdin, capture_output=True,
                          text=True, timeout=60, env={**os.environ, "SUDO_USER": "ann"})
    assert (done.returncode != 0) == fails, done
    return done.stdout + done.stderr if fails else json.loads(done.stdout or "null")


def until(condition):
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with contextlib.suppress(AssertionError, OSError, StopIteration):
            if result := condition():
                return result
        time.sleep(0.1)
    raise TimeoutError(condition)


def kill(node, how=signal.SIGKILL):
    process = os.pidfd_open(int(pathlib.Path(node["dir"], "pid").read_text()))
    signal.pidfd_send_signal(process, how)
    assert select.select([process], [], [], 30)[0]
    os.close(process)


def start(node):
    with open(f"{DIR}/demo/{node['name']}.log", "a") as out:
        subprocess.Popen([SKERRY, *node["argv"][1:], "--config", f"{DIR}/node.conf"], stdout=out, stderr=out)
    until(lambda: cli("config set ops.slow 1s", NODES.index(node)))


def enable_api(nodes):
    for node in nodes:
        kill(node, signal.SIGTERM)
        start(node)


def api_of(token, node=0):
    return until(lambda: Api(urllib.parse.urlparse(NODES[node]["metrics"]).netloc, token))


def user(name, options="--role operator"):
    return cli(f"user create {name} {options}")["token"]


def s3(key, method, target, body="", headers=None, status=200, source="127.0.0.1"):
    host = urllib.parse.urlparse(NODES[0]["s3"]).netloc
    if key:
        headers = s3_sign.signed(host, key["id"], key["secret"], method, target, headers or {}, "UNSIGNED-PAYLOAD")
    with contextlib.closing(http.client.HTTPConnection(host, timeout=60, source_address=(source, 0))) as connection:
        connection.request(method, target, body, headers or {})
        response = connection.getresponse()
        assert response.status == status, (method, target, response.status, response.read())


# ---- lines ----

def assert_hidden(*secrets):
    log.assert_lacks(*secrets)
    events = json.dumps(cli("events"))
    assert not any(secret in events for secret in secrets), events


def check_admin_api():
    ann, bob = api_of(user("ann")), api_of(user("bob", "--role viewer --prefix bob/"))
    made = log.one(type="change", via="socket", user=UID, claim="ann", action="createUser", target="ann",
                   detail="role=operator")
    assert made["from"].startswith("pid:")
    ann("POST", "images", {"name": "vm", "size_bytes": 1 << 20})
    ann("POST", "images", {"name": "vm", "size_bytes": 1 << 20}, status=409)
    for result in "ok", "exists":
        assert log.one(type="change", via="api", user="ann", claim=None, target="vm", result=result)["from"] == "127.0.0.1"
    ann("POST", "snapshots", {"name": "s", "images": ["vm"]})
    log.wait(type="commit", node="n3", user="ann", detail="command=snapshot_end")
    cli("volume create files")
    cli("volume set files --mode 777")
    log.one(type="change", target="files", detail="mode=777")

    ann("GET", "meta", status=403)
    log.one(type="refusal", user="ann", action="dumpReplicatedState", result="role_too_low")
    bob("GET", "images/vm", status=404)
    log.one(type="refusal", user="bob", target="vm")
    connection = http.client.HTTPConnection(ann.address)
    connection.request("DELETE", "/api/v1/images/vm", None, {"Authorization": f"Bearer {ann.token}x", "Skerry-User": "eve"})
    assert connection.getresponse().status == 401
    log.one(type="refusal", user=None, action="deleteImage", result="wrong_token")

    ann("GET", "images")
    assert not log.find(action="listImages")
    state = cli("meta dump")
    log.one(type="secret", claim="ann", action="dumpReplicatedState")
    ann("DELETE", path_of("images", FORGERY), status=404)
    log.one(user="ann", target=FORGERY)
    log.assert_lacks(ann.token, bob.token, *(row["value"] for row in state["setting"] if len(row["value"]) > 40))


def check_secrets_in_bodies():
    root = Api(NODES[0]["admin"])
    root("POST", "backup-targets", {"name": "off", "url": f"{DIR}/backups", "key": "5e" * 32, "create": True})
    log.one(action="addBackupTarget", type="change", detail="key=*")
    root("PATCH", "settings/trash.keep", {"value": "pasted-secret"}, status=400)
    root("DELETE", "tokens/pasted-secret", status=404)
    root("DELETE", "s3-keys/pasted-secret", status=404)
    root("PATCH", "s3-keys/pasted-secret", {"preset": "none"}, status=404)
    root("POST", "s3-keys", {"user": "moved", "id": "gallery", "secret": "imported-secret"})
    log.one(type="change", action="createS3Key", target="moved", detail="id=gallery")
    log.assert_lacks("5e" * 32, "pasted-secret", "imported-secret")


def check_s3():
    key = cli("s3 key create app")
    log.one(type="change", action="createS3Key", target="app", detail=f"id={key['id']}")
    s3(key, "PUT", "/bucket")
    s3(key, "PUT", "/bucket?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
    s3(key, "DELETE", "/bucket?policy", status=204)
    for action in "CreateBucket", "PutBucketVersioning", "DeleteBucketPolicy":
        log.one(type="change", via="s3", user="app", action=f"s3:{action}", target="bucket", result="ok",
                detail=f"access_key={key['id']}")
    s3(key, "PUT", "/bucket/quiet", "object-body", {"x-amz-server-side-encryption": "AES256"})
    assert not log.find(type="access")
    master = cli("s3 master-key")
    log.one(type="secret", action="getS3MasterKey")

    s3({**key, "secret": "wrong"}, "GET", "/bucket/quiet", status=403)
    log.one(type="refusal", user=None, claim=key["id"], result="SignatureDoesNotMatch")
    s3({"id": "SWAPPEDSECRET", "secret": key["id"]}, "GET", "/bucket/quiet", status=403)
    log.one(type="refusal", claim="SWAP...", result="InvalidAccessKeyId")
    delete = "<Delete><Object><Key>a</Key></Object><Object><Key>b</Key></Object></Delete>"
    s3(cli("s3 key create other"), "POST", "/bucket?delete", delete)
    log.one(type="refusal", user="other", target="bucket/b", result="AccessDenied")

    cli("config set audit.s3_objects on")
    until(lambda: s3(key, "HEAD", "/bucket") or log.find(type="access"))
    url = s3_sign.presigned(key["id"], key["secret"], "GET", "/bucket/quiet")
    s3(None, "GET", url)
    log.one(type="access", user="app", action="s3:GetObject", target="bucket/quiet")
    s3(key, "POST", "/bucket?delete", delete)
    log.one(type="access", action="s3:DeleteObject", target="bucket/b", result="ok")
    names = [f"bucket/{n}{FORGERY}" for n in range(100)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda name: s3(key, "PUT", "/" + urllib.parse.quote(name), "object-body"), names))
    assert sorted(record["target"] for record in log.find(action="s3:PutObject")) == sorted(names)
    log.assert_lacks(key["secret"], urllib.parse.unquote(url.split("Signature=")[1]), "object-body", "SWAPPEDSECRET",
                     max(map(str, master.values()), key=len))


def check_tools_and_joins():
    cli(f"image export vm@s {DIR}/vm.raw")
    export = log.wait(type="commit", via="native", claim="ann", action="image export", target="vm@s")
    assert export["user"] == "host:n1" and export["from"].startswith("127.0.0.1:")
    token = cli("token create")["token"]
    name = log.wait(type="secret", via="local", user=UID, claim="ann", action="token create")["target"]
    cli(f"join - --dir {DIR}/n4 --name n4 --listen 127.0.0.1:{FREE_PORT}", stdin=token)
    log.one(type="change", user=name, action="join", target="n4", result="ok")
    log.wait(type="commit", node="n2", user=name, action="join", target="n4")
    cli(f"join - --dir {DIR}/n5 --name n5 --listen 127.0.0.2:{FREE_PORT}", stdin=token, fails=True)
    log.one(type="refusal", user=name, action="join")
    log.assert_lacks(token)

    host, port = cli("node list")[0]["address"].split(":")
    with socket.create_connection((host, port)) as stranger:
        stranger.sendall(b"not a handshake" * 100)
        log.wait(type="refusal", via="native", action="connect", **{"from": "%s:%d" % stranger.getsockname()})


def check_gateways():
    reader = nbd.NBD()
    reader.set_strict_mode(0)
    reader.connect_uri(f"{NODES[0]['nbd']}/vm@s")
    with contextlib.suppress(nbd.Error):
        reader.pwrite(bytes(4096), 0)
    log.one(type="refusal", via="nbd", target="vm@s", result="read_only")
    cli("image close vm")
    with contextlib.suppress(nbd.Error):
        nbd.NBD().connect_uri(f"{NODES[0]['nbd']}/vm")
    log.wait(type="refusal", via="nbd", target="vm", result="not_allowed")

    demo = nvme_host.Demo(f"{DIR}/demo")
    subsystem = demo.attach("vm")
    assert "from=127.0.0." in log.one(type="change", action="attachImage")["detail"]
    with contextlib.suppress(nvme_host.Refused):
        nvme_host.Controller(demo.portals[0], subsystem, host=nvme_host.HOST + "x")
    log.one(type="refusal", via="nvme", claim=nvme_host.HOST + "x", target=subsystem)

    ports = "?nfsport={port}&mountport={port}".format(**NODES[0]["nfs"])
    subprocess.run(["nfs-ls", f"nfs://127.0.0.1/files{ports}"], capture_output=True, timeout=60)
    log.one(type="refusal", via="nfs", action="mount", target="/files")
    cli("export add files 127.0.0.1 --read-only --any-port")
    subprocess.run(["nfs-cp", __file__, f"nfs://127.0.0.1/files/copy{ports}"], capture_output=True, timeout=60)
    log.one(type="refusal", via="nfs", target="files", result="read_only")


def check_imported_key():
    key = {"id": "IMPORTEDKEY", "secret": "an-imported-secret"}
    for fails in False, True:
        cli(f"s3 key import moved{fails} - --preset read-only", fails=fails,
            stdin=f"AWS_ACCESS_KEY_ID={key['id']}\nAWS_SECRET_ACCESS_KEY={key['secret']}\n")
        log.one(type="change", action="createS3Key", target=f"moved{fails}")
    s3(key, "PUT", "/moved", status=403)
    log.one(type="refusal", action="s3:CreateBucket", detail="access_key=IMPORTEDKEY")
    assert_hidden(key["secret"], *(row["secret"] for row in cli("meta dump")["s3_key"] if len(row.get("secret", "")) > 30))


def check_disk_keys():
    secret = os.urandom(32).hex()
    pathlib.Path(DIR, "rack1").touch(0o600)
    pathlib.Path(DIR, "rack1").write_text(secret)
    osd = cli(f"disk add {DIR}/encrypted --size 256M --encrypt")["name"]
    log.one(action="addDisk", target=f"{DIR}/encrypted", result="ok", detail="encrypt=true")
    until(lambda: cli(f"osd rewrap {osd} rack1"))
    log.one(type="change", target=osd, detail="key_name=rack1")
    assert_hidden(secret, next(row["value"] for row in cli("meta dump")["setting"] if row["name"] == "disk/master-key"))


def check_nvme_secrets():
    secrets = {key: nvme_dhchap.new_secret() for key in ("dhchap_secret", "dhchap_ctrl_secret")}
    cli("image create guarded 1M")
    attached = Api(NODES[0]["admin"])("POST", "images/guarded/attach", {"host": nvme_host.HOST, "from": "127.0.0.1", **secrets})
    log.one(type="change", action="attachImage", detail="dhchap_secret=*")
    with contextlib.suppress(nvme_dhchap.Failed):
        nvme_host.Controller(nvme_host.Demo(f"{DIR}/demo").portals[0], attached["nvme"]["nqn"],
                             authenticate=nvme_dhchap.Dhchap(nvme_dhchap.new_secret()))
    log.one(type="refusal", via="nvme", claim=nvme_host.HOST, target="guarded")
    assert_hidden(*(secret.split(":")[2][:12] for secret in secrets.values()))


def check_client_hosts():
    token = cli("token create --client --prefix vms/")["token"]
    host = f"--dir {DIR}/pve"
    cli(f"{host} join - --name pve", stdin=token)
    log.wait(type="commit", action="join", target="pve", detail="prefix=vms/",
             user=log.wait(action="token create --client")["target"])
    cli(f"{host} image create vms/a 1M")
    log.wait(type="secret", user="host:pve", action="login")
    log.one(type="change", via="api", user="host:pve", target="vms/a")
    cli(f"{host} image export vms/a {DIR}/a.raw")
    log.wait(type="commit", user="host:pve", action="image export", target="vms/a")
    cli(f"{host} image create outside 1M", fails=True)
    log.one(type="refusal", user="host:pve", result="out_of_scope")
    number = next(row["id"] for row in cli("host list") if row["name"] == "pve")
    cli("host remove pve")
    log.one(type="change", action="removeHost", target="pve", result="ok")
    cli(f"{host} image export vms/a {DIR}/b.raw", fails=True)
    log.wait(type="refusal", action="connect", user=None, claim=f"host:#{number}")
    assert_hidden(token, "skerry_host_")


def check_rate_limit():
    flooder = {"type": "refusal", "from": "127.0.0.9"}
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: s3(None, "GET", "/", status=403, source=flooder["from"]), range(500)))
    assert len(log.find(**flooder, count=None)) <= 20 * (2 + (time.monotonic() - began) // 9)
    s3(None, "GET", "/", status=403, source="127.0.0.10")
    log.one(**{"from": "127.0.0.10"})
    until(lambda: sum(int(record.get("count", 1)) for record in log.find(**flooder)) == 500)


def lines():
    enable_api(NODES[:1])
    check_admin_api()
    check_secrets_in_bodies()
    check_s3()
    check_tools_and_joins()
    check_gateways()
    check_imported_key()
    check_disk_keys()
    check_nvme_secrets()
    check_client_hosts()
    check_rate_limit()
    assert 'user="eve"' not in log.text() and "level=info" not in log.text()
    assert "sub=audit" not in json.dumps(Api(NODES[0]["admin"])("GET", "log"))


# ---- input ----

def run(*words):
    return subprocess.run([SKERRY, "--dir", NODES[0]["dir"], *words], capture_output=True, text=True, timeout=60)


def check_misplaced_secrets():
    cli(f"recovery-key create {DIR}/key")
    token, join_token, nvme = user("leaky"), cli("token create")["token"], nvme_dhchap.new_secret()
    recovery_key = pathlib.Path(DIR, "key").read_text().split(" = ")[1].split()[0]
    s3_secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"
    typed = [token, join_token, nvme, recovery_key, s3_secret, "https://ann:hunter2-hunter2@s3.example/b"]
    cores = [token[7:23], join_token[40:56], nvme[12:28], recovery_key[:16], s3_secret[:12], "hunter2"]
    cli("image create described 1M")
    for secret, core in zip(typed, cores):
        for text in secret, urllib.parse.quote(secret, safe=""):
            for words in (["image", "delete", text, "--yes"], ["pool", "set", text, "--replicas", "2"],
                          ["bucket", "delete", text], ["config", "set", "trash.keep", text], ["host", "remove", text]):
                assert core not in run(*words).stderr, words
            run("image", "set", "described", "--description", text[:120])
            run("image", "create", text, "1M")
            s3(None, "GET", "/" + urllib.parse.quote(text, safe=""), status=403)
    formless = ["an-imported-secret", os.urandom(32).hex()]
    Api(NODES[0]["admin"])("POST", "s3-keys", {"user": "moved", "id": "gallery", "secret": formless[0]})
    for secret in formless:
        cli(f"user delete {secret}", fails=True)

    pathlib.Path(NODES[0]["dir"], "node.conf").write_text(f"# {token}\n")
    cli(f"support-bundle {DIR}/bundle.tar")
    with tarfile.open(f"{DIR}/bundle.tar") as bundle:
        assert "here-own-node.conf" in " ".join(bundle.getnames())
    assert not [core for core in cores if core.encode() in pathlib.Path(DIR, "bundle.tar").read_bytes()]

    assert cli(f"user delete {token}")["name"] == "leaky"
    assert "leaky" not in [row["name"] for row in cli("user list")]
    log.one(type="change", action="deleteUser", target="leaky", result="ok")
    assert_hidden(*cores, *formless)


def check_resolved_names():
    ref = cli("image create payroll 1M")["ref"]
    snapshot = cli(f"snapshot create {ref}@s") and cli("snapshot show payroll@s")["ref"]
    log.one(type="change", action="createSnapshots", detail="images=payroll")
    cli(f"snapshot delete {snapshot}")
    log.one(type="change", action="deleteSnapshot", target="payroll@s", detail=f"target_ref={snapshot}")
    Api(NODES[0]["admin"])("DELETE", f"images/{ref}")
    cli("trash purge --all --yes")
    for action in "deleteImage", "purgeImage":
        log.one(type="change", action=action, target="payroll", detail=f"target_ref={ref}")
        log.wait(type="commit", action=action, target="payroll")
    volume = cli("volume create home")["ref"]
    cli(f"export add {volume} 10.0.0.0/24")
    cli(f"export remove {volume} 10.0.0.0/24")
    log.one(type="change", action="removeExport", target="home", detail="network=10.0.0.0/24")
    cli("osd set 1 --tag rack-a")
    log.one(type="change", target="osd.1", detail="tags=rack-a")
    token = cli("token create --client --prefix vms/")
    log.wait(type="secret", target=f"token:{token['id']}", detail="prefix=vms/")


def check_times_and_keys():
    for words in ["config", "set", "trash.keep"], ["s3", "key", "create", "ann", "--expires"], ["token", "create", "--for"]:
        capital, small = run(*words, "6M"), run(*words, "6m")
        assert capital.returncode == small.returncode == run(*words, "1y").returncode == 0, words
        assert "warning" in capital.stderr and "warning" not in small.stderr, words
    assert run("config", "set", "trash.keep", "6M") and cli("config get trash.keep")["value"] == "6m"
    pathlib.Path(DIR, "months.conf").write_text("[disk]\nscrub_period = 6M\n")
    checked = run("node", "--check", f"{DIR}/months.conf")
    assert checked.returncode == 0 and "warning" in checked.stderr, checked

    assert "invalid_time" in cli("s3 key create ann --expires 2035-02-30", fails=True)
    cli("bucket create dated --user ann")
    for day, fails in ("02-30", True), ("02-28", False):
        rules = {"Rules": [{"ID": "a", "Status": "Enabled", "Prefix": "", "Expiration": {"Date": f"2035-{day}T00:00:00Z"}}]}
        policy = {"Version": "2012-10-17", "Statement": {
            "Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::dated/*",
            "Condition": {"DateGreaterThan": {"aws:CurrentTime": f"2035-{day}"}}}}
        for flag, document in ("--lifecycle", rules), ("--policy", policy):
            cli(f"bucket set dated {flag} {json.dumps(document, separators=(',', ':'))}", fails=fails)
    for given, shown in ("2w", "14d"), ("365d", "365d"), ("7years", "7y"):
        cli(f"bucket set dated --versioning enabled --object-lock governance:{given}")
        assert cli("bucket show dated")["object_lock"] == f"governance:{shown}"
    cli("bucket set dated --object-lock governance:36h", fails=True)

    pathlib.Path(DIR, "pasted").write_text(pathlib.Path(DIR, "key").read_text().replace("\n", " "), "utf-16")
    cli(f"recovery-key verify {DIR}/pasted")
    pathlib.Path(DIR, "secret").write_text(f"vm host:\r\n{nvme_dhchap.new_secret()}\r\n", "utf-16")
    cli(f"image attach described {nvme_host.HOST} --from 127.0.0.1 --dhchap-secret-file {DIR}/secret")
    enable_api(NODES[:1])
    pathlib.Path(DIR, "token").write_text(json.dumps(cli("user create pasted --role viewer"), indent=1), "utf-16")
    address = urllib.parse.urlparse(NODES[0]["metrics"]).netloc
    until(lambda: cli(f"image list --connect http://{address} --token-file {DIR}/token"))


def misplaced_input():
    check_misplaced_secrets()
    check_resolved_names()
    check_times_and_keys()


# ---- kills ----

def kills():
    acknowledged = set()

    def create_images(name, apis):
        attempt, left = 0, 500
        while left > 0:
            attempt += 1
            image = f"{name}-{attempt}"
            with contextlib.suppress(OSError, http.client.HTTPException):
                if apis[attempt % 3].send("POST", "images", {"name": image, "size_bytes": 4096})[0] == 201:
                    acknowledged.add((name, image))
                    left -= 1
            until(lambda: len(acknowledged) < 500 * killed + 1)  # so that all kills fall among the changes

    enable_api(NODES)
    tokens = {name: user(name) for name in ("ann", "bob", "cy", "di")}
    apis = {name: [api_of(token, node) for node in range(3)] for name, token in tokens.items()}
    killed = 0
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        work = [pool.submit(create_images, *pair) for pair in apis.items()]
        while killed < 4:
            leader = until(lambda: next(node for node, row in zip(NODES, cli("node list")) if row["leader"]))
            killed += 1
            before = len(acknowledged)
            while len(acknowledged) < before + 20:
                assert not all(job.done() for job in work), [job.exception() for job in work]
                time.sleep(0.002)
            kill(leader)
            start(leader)

    def logged(kind, records=log.find):
        return {(r["user"], r["target"]) for r in records(type=kind, action="createImage", via="api", result="ok")}

    assert len(acknowledged) == 2000 and acknowledged <= logged("change")
    existing = {(row["name"].split("-")[0], row["name"]) for row in cli("image list") if row["name"].split("-")[0] in tokens}
    assert acknowledged <= existing == logged("commit")
    for lost in log.paths:  # with its journal
        until(lambda: logged("commit", AuditLog(*set(log.paths) - {lost}).find) == existing)
    assert len({(r["target"], r["index"]) for r in log.find(type="commit", action="createImage", via="api")}) == len(existing)
    print(f"{len(acknowledged)} acknowledged, {len(existing)} executed, all logged")


# ---- stall ----

def stall():
    key = cli("s3 key create app")
    cli("config set audit.s3_objects on")
    kill(NODES[0], signal.SIGTERM)
    node = subprocess.Popen([SKERRY, *NODES[0]["argv"][1:]], stderr=subprocess.PIPE)
    fcntl.fcntl(node.stderr, fcntl.F_SETPIPE_SZ, 4096)
    until(lambda: cli("config set ops.slow 1s"))
    names = [f"vm{n}" for n in range(40)]
    for name in names:
        cli(f"image create {name} 1M")
    s3(None, "GET", "/", status=403)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        listing = pool.submit(s3, key, "GET", "/")
        assert concurrent.futures.wait([listing], 2).not_done, "S3 requests could fill the backlog"
        text = b""
        while b"ListAllMyBuckets" not in text:
            text += os.read(node.stderr.fileno(), 4096)
        listing.result()
    for name in names:
        cli(f"image delete {name} --yes")
    node.terminate()
    time.sleep(2)  # it would have exited by now, if it did not wait for its backlog
    log.paths[0].write_bytes(text + node.communicate(timeout=30)[1])
    for action in "createImage", "deleteImage":
        assert [r["target"] for r in log.find(type="change", node="n1") if r["action"].startswith(action)] == names


{"lines": lines, "input": misplaced_input, "kills": kills, "stall": stall}[SCENARIO]()
