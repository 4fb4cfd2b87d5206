"""Every action, twice: by submitting its form, and by running the command that the form shows. The outcome must be the same."""

import json
import re

from browser import DIALOG, HEADER, SUBMIT, ConsoleTest, part, row
from cluster import DEMO, DIR, NODES, attempt, await_node, names, run, skerry
from nfs_load import CREATE, GUARDED, MKDIR, Client

MIB = 1 << 20


class Forms(ConsoleTest):
    tag = "form"  # Keeps the names of the two runs apart.

    def complete(self):
        self.submit()
        self.see_no("//dialog/form")
        return "".join(self.texts(DIALOG))

    def act(self, label, within="", confirm=None, **values):
        self.click(label, within)
        self.fill(**values)
        if confirm:
            if values:
                self.submit()  # The node then says what these values would destroy.
            self.find(f"{DIALOG}//*[@role='alert']")
            self.fill(confirm=confirm[:-1])
            self.assertFalse(self.find(SUBMIT).is_enabled())
            self.press(confirm[-1])
        return self.complete()

    def check(self, command, **expected):
        shown = skerry(command)
        self.assertEqual({key: shown[key] for key in expected}, expected)

    def test_images_are_created_changed_deleted_and_restored(self):
        name = f"{self.tag}/a"
        self.go("images")
        self.act("Create image", name=name, size_bytes="0.5 GiB", labels="team=web")
        self.go(f"images/{self.tag}%2Fa")
        self.see("team=web", part("Details"))
        self.assertIn("512 MiB", run(self.line("NBD")))
        self.act("Resize", size_bytes="600.1M")
        self.see("of 600 MiB")
        self.check(f"image show {name}", size_bytes=600 * MIB + 25 * 4096)
        self.act("Resize", size_bytes="64M", shrink=True, confirm=name)
        self.act("Edit", description="-it's $HOME; `id`", labels="", iops="500", bytes_per_second="9M")
        self.see("9 MiB/s")
        self.act("Edit", iops="")
        self.check(f"image show {name}", size_bytes=64 * MIB, description="-it's $HOME; `id`", labels="", iops=None,
                   bytes_per_second=9 * MIB)
        self.act("Delete", HEADER, confirm=name)
        self.go("trash")
        self.act("Restore", row(name), name=f"{name}2")
        skerry(f"image delete {name}2 --yes")
        self.driver.refresh()
        self.act("Purge", row(f"{name}2"), confirm=f"{name}2")
        self.see("No deleted images")

    def test_images_are_backed_up_and_restored(self):
        name = f"{self.tag}-saved"
        skerry(f"image create {name} 1M")
        skerry(f"backup target add {name} {DIR}/{name} --new-key {DIR}/{name}.key")
        point = skerry(f"backup run {name} {name}")["point"]
        self.go("backups")
        self.see(name)
        self.go(f"backups/{name}")
        self.act("Restore", row(str(point)), names=name, **{"as": f"{name}2"})
        self.see(f"Restored {name}2", part("Recent jobs"))
        self.screenshot("backups")
        self.check(f"image show {name}2", size_bytes=MIB)
        skerry(f"backup target remove {name}")
        for image in name, f"{name}2":
            skerry(f"image delete {image} --now --yes")

    def test_files_and_buckets_are_browsed_found_and_restored(self):
        name, odd = f"{self.tag}-browsed", "<img src=x> 100% 'it'"
        skerry(f"volume create {name}")
        skerry(f"export add {name} 127.0.0.1 --squash none --any-port")
        skerry(f"bucket create {name}")
        nfs = Client([NODES["n1"]["nfs"]["port"]])
        folder = nfs.make(MKDIR, nfs.mount(name), odd, b"")
        nfs.write(nfs.make(CREATE, folder, "bell\a", GUARDED), b"data")
        skerry(f"backup target add {name} {DIR}/{name} --new-key {DIR}/{name}.key")
        point = skerry(f"backup run {name} volume:{name} volume:s3")["point"]
        self.go(f"backups/{name}")
        self.click("Browse", row(str(point)))
        self.act("Restore", row(f"bucket:{name}"))
        self.go(f"backups/{name}")
        self.see(f"Restored bucket:{name}", part("Recent jobs"))
        self.assertIn(f"{name}-restored", names("bucket"))

        self.click("Browse", row(str(point)))
        self.click(f"volume:{name}")
        self.see(odd, part("Contents"))
        self.find(f"{part('Contents')}//a").click()
        self.see("bell\\x07", part("Contents"))
        self.assertEqual(self.texts("//main//img"), [])
        self.screenshot("backup-contents")
        self.act("Restore", row("bell\\x07"))
        self.go(f"backups/{name}")
        self.see(f"Restored a path in volume:{name}", part("Recent jobs"))
        self.assertEqual(nfs.read(nfs.lookup(folder, "bell\a.restored")), b"data")

        self.fill(object=f"volume:{name}", path=odd)
        self.click("Find")
        self.see("directory", part("Restore points that hold it"))
        self.act("Restore", row(str(point)), **{"as": "again"})
        self.wait(lambda: "again" in nfs.names(nfs.mount(name)), "the restored directory")
        nfs.socket.close()
        self.go("backups")
        for command in f"backup target remove {name}", f"bucket delete {name}", f"bucket delete {name}-restored":
            skerry(command)
        skerry(f"volume delete {name} --yes")

    def test_snapshots_are_taken_cloned_and_rolled_back(self):
        name = f"{self.tag}-b"

        def io(command, image=name):
            run(f"qemu-io -f raw -c '{command} 0 4k' {NODES['n1']['nbd']}/{image}")

        skerry(f"image create {name} 16M")
        io("write -P 1")
        self.go(f"images/{name}")
        self.act("Take snapshot", name="one")
        io("write -P 2")
        for source, pattern in (row("one"), 1), (HEADER, 2):
            self.act("Clone", source, name=f"{name}{pattern}")
            io(f"read -P {pattern}", f"{name}{pattern}")
            self.go(f"images/{name}")
        self.act("Roll back", row("one"), confirm=name)
        io("read -P 1")
        self.act("Delete", row("one"), confirm="one")
        self.see("No snapshots")

    def test_hosts_are_attached_and_detached(self):
        name = f"{self.tag}-c"
        skerry(f"image create {name} 16M")
        self.go(f"images/{name}")
        self.act("Attach", host="n2", read_only=True)
        self.see("read-only", row("n2"))
        self.act("Detach", row("n2"), confirm=name)
        host = "nqn.2014-08.org.example:host"
        self.act("Attach", host=host, **{"from": "127.0.0.1"})
        self.assertRegex(self.line("NVMe/TCP"), f"^nvme connect .*{host}")
        self.act("Detach", row(host), confirm=name)
        skerry(f"snapshot create {name}@one")
        skerry(f"image attach {name}@one {host} --from 127.0.0.1")
        self.act("Detach", row(f"{host} @one"), confirm=f"{name}@one")
        self.act("Reopen")
        self.check(f"image show {name}", closed=False, attachments=[])

    def test_volumes_are_created_exported_and_deleted(self):
        name = f"{self.tag}-v"
        self.go("volumes")
        self.act("Create volume", name=name, size_bytes="1G")
        self.go(f"volumes/{name}")
        self.see("of 1 GiB")
        self.act("Resize", size_bytes="")
        self.check(f"volume show {name}", size_bytes=None)
        self.act("Add export", network="192.0.2.0/24")
        self.see("No node listens", part("Connect"))
        self.act("Add export", network="127.0.0.0/8", squash="none", any_port=True)
        self.see("none", row("127.0.0.0/8"))
        for access in "read-only", "read-write":
            self.act("Edit", row("192.0.2.0/24"), read_only=True)  # True toggles the box.
            self.see(access, row("192.0.2.0/24"))
        port, host, path = re.search(r"mountport=(\d+) (\S+):(\S+)", self.line("NFSv3")).groups()
        list_files = f"nfs-ls 'nfs://{host}{path}?nfsport={port}&mountport={port}'"
        run(list_files)
        self.act("Remove", row("127.0.0.0/8"), confirm=name)
        self.wait(lambda: attempt(list_files).returncode != 0, "the mount to be refused")
        self.act("Take snapshot", name="one")
        self.act("Clone", row("one"), name=f"{name}2")
        self.go(f"volumes/{name}2")
        self.act("Delete", HEADER, confirm=f"{name}2")
        self.assertNotIn(f"{name}2", names("volume"))

    def test_keys_and_buckets_are_created_and_deleted(self):
        name = self.tag
        self.go("buckets")
        shown = self.act("Create key", user=name, buckets=f"{name}*", expires="90d")
        key, secret = (re.search(rf"{variable}=(\S+)", shown)[1] for variable in ("KEY_ID", "ACCESS_KEY"))
        self.driver.refresh()
        self.see("objects-only", row(name))
        self.act("Edit", row(name), preset="read-only")
        self.see("read-only", row(name))
        self.act("Create bucket", name=name, user=name)
        self.go(f"buckets/{name}")
        self.act("Edit", quota_bytes="5M", versioning="enabled")
        self.see("of 5 MiB")
        self.act("Edit", quota_bytes="")
        self.check(f"bucket show {name}", quota_bytes=None, versioning="enabled", user=name)
        run(f"curl -fsS --aws-sigv4 aws:amz:us-east-1:s3 -u {key}:{secret} -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "
            f"{self.line('Endpoint')}/{name}")
        self.act("Delete", HEADER, confirm=name)
        self.assertNotIn(name, names("bucket"))
        self.go("buckets")
        self.act("Delete", row(name), confirm=name)
        self.assertNotIn(key, run("skerry s3 key list"))
        self.see(name, part("S3 users"))
        self.go(f"buckets/user:{name}")
        self.act("Delete", HEADER, confirm=name)
        self.assertNotIn(name, run("skerry s3 user list"))

    def test_schedules_are_added_changed_and_removed(self):
        name = f"{self.tag}-timed"
        for kind, size in ("image", "1M"), ("volume", ""):
            skerry(f"{kind} create {name} {size}")
            self.go(f"{kind}s/{name}")
            self.act("Add schedule", snapshot_every_seconds="90 min", snapshots_kept="24")
            self.see("Every 90m, keeping 24 snapshots")
            self.go("schedules")
            self.act("Change schedule", row(name), snapshots_kept="3")
            self.check(f"{kind} show {name}", snapshot_every_seconds=5400, snapshots_kept=3)
            self.act("Remove schedule", row(name))
            self.see(f"No scheduled {kind}s")
            self.check(f"{kind} show {name}", snapshot_every_seconds=None)

    def test_policies_and_lifecycle_rules_are_set_and_removed(self):
        name = f"{self.tag}-ruled"
        skerry(f"bucket create {name} --user demo")
        self.go(f"buckets/{name}")
        for key, noun, confirm in ("policy", "policy", None), ("lifecycle", "rules", name):
            self.click(f"Add {noun}")
            example = self.line("Example")
            self.click("Cancel")
            self.act(f"Add {noun}", confirm=confirm, **{key: example})
            self.check(f"bucket show {name}", **{key: json.loads(example)})
            changed = example.replace("bob", "ann").replace("30", "60")
            self.act(f"Edit {noun}", confirm=confirm, **{key: changed})
            self.check(f"bucket show {name}", **{key: json.loads(changed)})
        self.screenshot("bucket-rules")
        self.act("Remove policy", confirm=name)
        self.act("Remove rules", confirm=name)
        self.check(f"bucket show {name}", policy=None, lifecycle=None)

    def test_users_are_created_and_deleted(self):
        name = self.tag
        self.go("users")
        shown = self.act("Create user", name=name, role="viewer", seconds="2 days", pool="default", prefix="a/")
        token = re.search("skerry_[0-9a-f]{64}", shown)[0]
        ask = f"curl -sS {DEMO['console'].split('#')[0]}api/v1/session --oauth2-bearer {token}"
        self.assertEqual(json.loads(run(ask))["role"], "viewer")
        self.driver.refresh()
        self.see("a/* in pool default", row(name))
        self.assertNotIn("never", self.find(row(name)).text)
        self.act("Delete", row(name), confirm=name)
        self.assertIn("wrong_token", run(ask))

    def test_client_hosts_are_added_limited_and_removed(self):
        name = f"{self.tag}-client"
        self.go("hosts")
        self.click("Add client host")
        command = self.line("On a node")
        self.click("Close")
        run(command.replace("| ssh root@HOST", f"--dir {DIR}/n1 |") + f" --dir {DIR}.{name} --name {name}")
        # True toggles the box.
        for change, shown, rights in (({"pool": "default", "prefix": "vms/", "read_only": True}, "vms/*", ["default", "vms/", True]),
                                      ({"read_only": True}, "read-write", ["default", "vms/", False]),
                                      ({"pool": "", "prefix": ""}, "everything", [None, None, False])):
            self.act("Edit", row(name), **change)
            self.see(shown, row(name))
            (host,) = (host for host in skerry("host list") if host["name"] == name)
            self.assertEqual([host["pool"], host["prefix"], host["read_only"]], rights)
        self.assertEqual(self.texts(part("Nodes") + "//button"), [])
        self.act("Remove", row(name), confirm=name)
        self.assertNotIn(name, names("host"))

    def test_settings_are_changed_and_reset(self):
        self.go("settings")
        self.click("Edit", row("scrub.period"))
        self.assertFalse(self.find(SUBMIT).is_enabled())  # Saving the default would pin it.
        self.fill(value="3 days")
        self.complete()
        self.check("config get scrub.period", value="3d", set=True)
        self.act("Reset", row("scrub.period"))
        self.check("config get scrub.period", value="14d", set=False)
        self.click("Reset", row("console.port"))
        self.see("This page will stop working", DIALOG)
        self.assertFalse(self.find(SUBMIT).is_enabled())

    def test_pools_are_created_used_and_deleted(self):
        name = self.tag
        self.go("pools")
        self.act("Create pool", name=name, ec="2+1", domain="osd")
        self.see("EC 2+1 across disks", row(name))
        self.act("Delete", row(name), confirm=name)
        self.act("Create pool", name=name, per_domain="2", teams="2", lead="n1")
        self.see("3 replicas with up to 2 in a location", row(name))
        self.check(f"pool show {name}", per_domain=2, teams="2", lead="n1")
        self.act("Delete", row(name), confirm=name)
        self.act("Create pool", name=name, quota_bytes="1G")
        self.see("3 replicas", row(name))
        self.act("Edit", row(name), replicas="2", quota_bytes="", confirm=name)
        self.check(f"pool show {name}", replicas=2, quota_bytes=None)
        self.go("images")
        self.act("Create image", name=name, size_bytes="1M", pool=name)
        self.check(f"image show {name}", pool=name)

    def drain_and_remove(self, name):
        self.act("Drain", row(name))
        self.act("Use again", row(name))
        self.act("Drain", row(name))
        self.act("Remove", row(name), confirm=name)

    def test_a_disk_is_added_drained_and_removed(self):
        before = names("osd")
        self.go("nodes")
        self.act("Add disk", row("n1"), path=f"{DIR}/{self.tag} disk", size_bytes="256M", encrypt=True)
        (added,) = set(names("osd")) - set(before)
        self.see("cluster key", row(added))
        self.see(f"/{self.tag} disk", row(added))
        self.drain_and_remove(added)
        self.assertEqual(names("osd"), before)

    def add_node(self, name):
        self.go("nodes")
        self.click("Add node")
        command = self.line("On an existing node")
        self.click("Close")
        # The new host is this one, without systemd.
        run(command.replace("| ssh root@HOST", f"--dir {DIR}/n1 |")
            .replace("--service", f"--dir {DIR}/{name} --name {name} --listen 127.0.0.1:0"))
        self.start(f"skerry node --dir {DIR}/{name} --admin {DIR}/{name}/admin.sock --nbd off --nfs off --s3 off --http off")
        await_node(name)
        skerry(f"--admin {DIR}/{name}/admin.sock disk add {DIR}/{name}/disk --size 256M")

    def test_a_node_is_added_drained_and_removed(self):
        name, before = self.tag, names("osd")
        self.add_node(name)
        self.drain_and_remove(name)
        self.assertEqual((names("node"), names("osd")), (list(NODES), before))

    def test_a_node_in_use_is_removed_only_by_force(self):
        name = f"{self.tag}-used"
        self.add_node(name)
        before = names("osd")
        skerry(f"image create {name} 1M")
        self.start(f"skerry --dir {DIR}/{name} map {name} --foreground --socket {DIR}/{name}.sock")
        self.click("Drain", row(name))
        self.see(f"mapping {name}", DIALOG)
        self.complete()
        self.click("Remove", row(name))
        self.see(f"mapping {name}", DIALOG)
        self.fill(confirm=name)
        self.submit()
        self.see("tick Force", DIALOG)
        self.assertEqual(names("osd"), before)
        self.fill(force=True)
        self.complete()
        self.assertNotIn(name, names("node"))


class Commands(Forms):
    tag = "command"

    def complete(self):
        command, place = self.line("Equivalent command"), self.driver.current_url.split("#/")[1]
        self.go("events")  # The command may delete what the page shows.
        self.see_no(DIALOG)
        output = run(command)
        if not re.match("skerry (image|volume|bucket|s3 user) delete", command):
            self.go(place)
        return output
