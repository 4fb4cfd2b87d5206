"""What the console shows of disks and used space, and how a dead disk is replaced."""

import os

from browser import DIALOG, SUBMIT, ConsoleTest, row
from cluster import DIR, NODES, names, restart, run, send_signal, skerry, until


def osd(name):
    return next(one for one in skerry("osd list") if one["name"] == name)


class Disks(ConsoleTest):
    def test_lists_show_used_space(self):
        skerry("image create used 64M")
        skerry("volume create files")
        run(f"qemu-io -f raw -c 'write -P 7 0 3M' {NODES['n1']['nbd']}/used")
        self.go("images")
        self.see("3 MiB", row("used") + "/td[@data-title='Used']")
        self.screenshot("images-used")
        self.go("volumes")
        self.see("B", row("files") + "/td[@data-title='Used']")

    def test_a_dead_disk_is_replaced_on_its_node_and_keeps_its_key(self):
        self.expected_errors = ["status of 503"]
        path = f"{DIR}/<b>old"
        old = skerry(f"--admin {NODES['n2']['admin']} disk add '{path}' --size 256M --encrypt")["name"]
        skerry(f"osd set {old} --tag shelf")
        until(lambda: osd(old)["pgs"] > 0, "data on the disk")
        send_signal("n2")
        os.remove(path)
        restart("n2")
        before = names("osd")

        self.go("nodes")
        self.see("/<b>old", row(old))
        self.see("cluster key", row(old))
        self.see("none", row("osd.1"))
        self.find(row(old) + "//button[.='Replace']")
        self.screenshot("dead-disk")
        self.click("Replace", row(old))
        self.assertEqual(self.line("On n2"), f"skerry osd replace {old} PATH")
        self.click("Switch to n2", DIALOG)
        self.see("admin on n2")
        self.click("Replace", row(old))
        self.fill(path=f"{DIR}/new", size_bytes="256M")
        self.screenshot("replace")
        self.submit()
        self.see_no(DIALOG)
        (new,) = set(names("osd")) - set(before)
        self.assertEqual([osd(new)[key] for key in ("node", "key_name", "tags")], ["n2", "cluster", "encrypted,shelf"])
        self.find(row(old) + "//button[.='Remove']")

    def test_a_disk_without_a_record_is_not_replaced_until_its_encryption_is_chosen(self):
        old = skerry(f"disk add {DIR}/unrecorded --size 256M --encrypt")["name"]
        skerry(f"disk add {DIR}/other --size 256M --encrypt")
        self.amend_replies("osds", where=old, up=False, encrypted=None, key_name=None, tags="", pgs_last_copy=0)
        self.go("nodes")
        self.click("Replace", row(old))
        self.fill(path=f"{DIR}/plain", size_bytes="256M")
        self.assertFalse(self.find(SUBMIT).is_enabled())
        self.fill(encrypt=True)
        self.assertIn("--no-encrypt", self.line("Equivalent command"))
        skerry("config set disk.encrypt on")
        self.submit()
        self.see_no(DIALOG)
        self.assertEqual([one["encrypted"] for one in skerry("osd list") if one["path"] == f"{DIR}/plain"], [False])
