"""Every command with every option, and each kind of failure."""

import json
import signal
import socket
import threading

from interface.program import Program, wait_until

# In this order, on the demo; words in braces stand for what is another one each time. Lines with options that a program
# does not have are left out, so they must make no difference to the others.
OF_A_CLUSTER = """
    status
    status --admin {ADMIN2}
    status --admin {ADMIN3}
    node list
    osd list
    pool list
    pool show default
    pool show none
    image create disk 67M --pool default
    image create disk 67M
    image create other 67
    image create other 67M --pool none
    image create @ 67M
    image create other
    image list
    image show disk
    image show none
    image create shared 67M --writers many
    image set shared --writers one
    image set shared --writers few
    image set none --writers one
    image fence disk
    image fence none
    bench disk --dir {NODE} --pattern write
    bench disk --dir {NODE} --fill --yes
    bench disk --dir {NODE} --yes --pattern randrw --reads 50 --size 8K --stride 128K --depth 4 --time 1 --verify --cpu-of {PID}
    bench disk --dir {NODE} --ops 10
    bench none --dir {NODE}
    volume create files --pool default
    volume create files
    volume create files2 --pool none
    volume create more --buckets
    volume list
    volume check files
    volume check none
    volume show files
    volume show none
    export add files 10.0.0.0/8 --read-only --squash all --any-port
    export add files fd00::/8 --squash none
    export add files nonsense
    export add files 10.0.0.0/8 --squash some
    export add none 10.0.0.0/8
    export list
    export list files
    export list none
    meta dump
    export remove files 10.0.0.0/8
    export remove files 10.0.0.0/8
    image delete disk
    image delete disk --yes
    image delete none --yes
    volume show files
    volume delete files
    volume delete files --yes
    volume delete files --yes
    s3 key create ann
    s3 key create @
    s3 key list
    bucket create photos --user ann
    bucket create photos --user ann
    bucket create videos
    bucket create videos --user none
    bucket create NO --user ann
    bucket list
    bucket delete photos
    bucket delete photos
    s3 key delete {KEY}
    s3 key delete {KEY}
    disk add {DIR}/none
    disk add {DIR}/disk --size 256M --log-blocks 1024
    disk add {DIR}/text
    disk add {DIR}/text --size 256M --yes
"""

WITHOUT_A_CLUSTER = """
    store format {DIR}/store --osd 7
    store format {DIR}/store --size 67M
    store format {DIR}/store --size 67M --osd 7 --cluster 6ba7b810-9dad-11d1-80b4-00c04fd430c8 --object-size 64K --log-blocks 1000
    store format {DIR}/store --osd 7
    store format {DIR}/store --osd 7 --force
    store check {DIR}/store
    store check {DIR}/plain
    store check {DIR}/none
    store verify {DIR}/store
    store dump {DIR}/store
    store dump {DIR}/store --superblock
    store dump {DIR}/store --ring --from 1 --count 2
    store dump {DIR}/store --objects
    store dump {DIR}/store --object 1/2
    token show --dir {NODE}
    token show --dir {DIR}/none
    status --dir {NODE}
    status --dir {DIR}/none
    status --admin {DIR}/none
    version
    help
    help image
    help image create
    help none
    help --reference
    help --metrics
"""

MISTAKES = """
    none
    image
    image none
    image list --none
    image list none
    image create none
    image delete none --yes=1
    -o none version
"""

# What a node may answer, and how a command ends then.
STATUSES = (400, 403, 404, 405, 409, 428, 500, 503, 504)


def record_options(program: Program) -> None:
    """Does an option take a value? Then it takes --help for one, and --none is refused. Nothing is carried out."""
    for command, options in program.options.items():
        for option in options:
            code = program.exit_code(*(command or "version").split(), option, "--help", "--none")
            program.facts.add(f"command {command or '(any)'}", option + (" VALUE" if code == 2 else ""))
    for line in MISTAKES.strip().splitlines():
        program.facts.add("exit codes", f"{program.exit_code(*line.split())}: {line.strip()}")


def record_answers(program: Program) -> None:
    """By a node that gives one answer to everything."""
    path = program.directory / "mock.sock"
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        listener.listen()
        for status in STATUSES:
            thread = threading.Thread(target=answer_once, args=(listener, status))
            thread.start()
            code = program.exit_code("--admin", str(path), "status")
            thread.join()
            program.facts.add("exit codes", f"{code}: a node answers {status}")


def answer_once(listener: socket.socket, status: int) -> None:
    with listener.accept()[0] as guest:
        guest.recv(4096)
        guest.sendall(b"HTTP/1.1 %d X\r\ncontent-length: 2\r\nconnection: close\r\n\r\n{}" % status)


def record_damage(program: Program) -> None:
    """A store that has lost its first superblock and its log."""
    store = program.directory / "store"
    superblock = json.loads(program.output("-o", "json", "store", "check", str(store)))["superblocks"][0]
    with open(store, "r+b") as file:
        for block in (superblock["block"], superblock["log_first_block"]):
            file.seek(block * 4096)
            file.write(b"x" * 4096 * 10)
    program.run("store check {DIR}/store")


def record_signals(program: Program) -> None:
    """A demo is interrupted before and after it is ready."""
    directory = program.directory / "short"
    process = program.start("demo", "--dir", str(directory), "--nodes", "1", "--size", "64M")
    wait_until((directory / "n1.log").exists, "the demo does not begin", pause=0.02)
    program.facts.add("command demo", f"exit {program.stop(process, signal.SIGINT)}: SIGINT before it is ready")


def record(program: Program) -> None:
    node = program.demo["nodes"][0]
    program.names.update(NODE=node["dir"], PID=str(node["pid"]), ADMIN2=program.demo["nodes"][1]["admin"],
                         ADMIN3=program.demo["nodes"][2]["admin"])
    for name in ("text", "plain"):
        (program.directory / name).write_text("text " * 1000)
    record_options(program)
    record_answers(program)
    for line in (OF_A_CLUSTER + WITHOUT_A_CLUSTER).strip().splitlines():
        answer = program.run(line.strip())
        if line.endswith("key create ann"):
            program.names["KEY"] = answer["id"]
    record_damage(program)
    record_signals(program)
