"""The console confirms the loss that the node describes, even if its page is outdated or a look-up is slow or fails."""

import json

from browser import DIALOG, HEADER, SUBMIT, ConsoleTest, part, row
from cluster import DIR, NODES, names, skerry

WARNING = f"{DIALOG}//*[@role='alert']"


class Consent(ConsoleTest):
    def confirm(self, name):
        self.fill(confirm=name)
        self.submit()

    def test_the_trash_outlasts_its_setting(self):
        for command in "image create promised 1M", "image delete promised --yes":
            skerry(command)
        before = skerry("trash list")
        self.addCleanup(skerry, "config unset trash.keep")
        self.go("settings")
        self.find("//input[@type='search']").send_keys("trash.keep")
        self.click("Edit", row("trash.keep"))
        self.fill(value="off")
        self.submit()
        self.see_no(DIALOG)
        self.assertEqual(skerry("trash list"), before)
        skerry("trash restore promised")

    def test_a_deletion_is_confirmed_again_if_the_trash_was_turned_off(self):
        self.expected_errors = ["status of 428"]
        skerry("image create unlucky 1M")
        self.go("images/unlucky")
        self.click("Delete", HEADER)
        self.see("trash", WARNING)
        self.addCleanup(skerry, "config unset trash.keep")
        skerry("config set trash.keep off")
        self.confirm("unlucky")
        self.wait(lambda: len(self.texts(WARNING)) == 2 or not self.texts(DIALOG), "the node's answer")
        self.assertIn("unlucky", names("image"))
        self.assertFalse(self.find(SUBMIT).is_enabled())
        self.confirm("unlucky")
        self.see_no(DIALOG)
        self.assertNotIn("unlucky", names("image"))

    def test_a_node_that_has_gone_back_to_an_earlier_release_gets_no_preview(self):
        skerry("image create spared 1M")
        self.go("images/spared")
        self.amend_replies("session", level=None)
        self.driver.execute_script("""
            const fetch = window.fetch;
            window.fetch = (url, options) => fetch(url.replace('preview=true', ''), options);""")
        self.click("Delete", HEADER)
        self.wait(lambda: self.texts(WARNING) or "spared" not in names("image"), "the warning")
        self.assertIn("spared", names("image"))
        self.confirm("spared")
        self.see_no(DIALOG)
        self.assertNotIn("spared", names("image"))

    def test_a_file_with_data_is_not_added_as_a_disk(self):
        self.expected_errors = ["status of 428"]
        path, data = DIR / "precious", bytes(1 << 20) + b"precious"
        path.write_bytes(data)
        self.go("nodes")
        self.click("Add disk", row("n1"))
        self.fill(path=str(path), size_bytes="256M")
        self.submit()
        self.see(str(path), WARNING)
        self.assertEqual(path.read_bytes(), data)

    def test_a_dialog_waits_for_its_dependents_or_says_that_it_does_not_know(self):
        skerry("image create awaited 1M")
        self.go("images/awaited")
        self.driver.execute_script("""
            const fetch = window.fetch, held = new Promise((_, reject) => { window.failLookUp = reject; });
            window.fetch = (url, options) => url.endsWith('/dependents') ? held : fetch(url, options);""")
        self.click("Delete", HEADER)
        self.fill(confirm="awaited")
        self.assertFalse(self.find(SUBMIT).is_enabled())
        self.driver.execute_script("window.failLookUp()")
        self.see("may be in use", WARNING)
        self.assertTrue(self.find(SUBMIT).is_enabled())

    def test_fewer_replicas_are_confirmed_although_the_form_is_outdated(self):
        skerry("pool create raised --replicas 1 --pgs 4")
        skerry("image create raised 1M --pool raised")
        self.go("pools")
        self.click("Edit", row("raised"))
        skerry("pool set raised --replicas 3")
        self.fill(replicas="2")
        self.submit()
        self.see("3 replicas", WARNING)
        self.assertEqual(skerry("pool show raised")["replicas"], 3)
        self.confirm("raised")
        self.see_no(DIALOG)
        self.assertEqual(skerry("pool show raised")["replicas"], 2)

    def test_outdated_rules_and_labels_overwrite_nothing(self):
        def rules(name):
            return json.dumps({"Rules": [{"ID": name, "Status": "Disabled", "Filter": {}, "Expiration": {"Days": 9}}]})

        self.expected_errors = ["status of 409"]
        skerry("bucket create contested --user demo")
        skerry(f"bucket set contested --lifecycle '{rules('first')}'")
        skerry("image create contested 1M")
        for noun, label, key, mine, theirs in (("bucket", "Edit rules", "lifecycle", rules("mine"), rules("theirs")),
                                               ("image", "Edit", "labels", "mine", "theirs")):
            self.go(f"{noun}s/contested")
            self.see("Resize" if noun == "image" else label, "//main")
            self.click(label)
            skerry(f"{noun} set contested --{key} '{theirs}'")
            self.fill(**{key: mine})
            self.submit()
            self.see("Somebody else", WARNING)
            self.assertIn("theirs", str(skerry(f"{noun} show contested")[key]))

    def test_an_export_stays_read_only_until_it_is_edited(self):
        def options():
            (export,) = skerry("export list guarded")
            return export["read_only"], export["any_port"], export["anon_uid"]

        skerry("volume create guarded")
        skerry("export add guarded 192.0.2.0/24 --read-only --squash all --anon-uid 7")
        self.go("volumes/guarded")
        self.click("Add export")
        self.fill(network="192.0.2.0/24", any_port=True)
        self.submit()
        self.see("any", row("192.0.2.0/24"))
        self.assertEqual(options(), (True, True, 7))
        self.click("Edit", row("192.0.2.0/24"))
        self.fill(read_only=True)
        self.submit()
        self.see_no(DIALOG)
        self.assertEqual(options(), (False, True, 7))

    def test_a_quota_without_its_unit_is_refused(self):
        self.expected_errors = ["status of 400"]
        skerry("volume create unitless")
        skerry("bucket create unitless --user demo")
        self.addCleanup(skerry, "pool set default --quota none")
        for place, label, within, key in (("pools", "Edit", row("default"), "quota_bytes"),
                                          ("volumes/unitless", "Resize", HEADER, "size_bytes"),
                                          ("buckets/unitless", "Edit", HEADER, "quota_bytes")):
            self.go(place)
            self.see_no(DIALOG)
            self.click(label, within)
            self.fill(**{key: "20"})
            self.submit()
            self.see("20G", WARNING)

    def test_a_rollback_names_the_new_size_and_the_clients(self):
        for command in "image create grown 1M", "snapshot create grown@small", "image resize grown 3M":
            skerry(command)
        self.start(f"qemu-io -f raw -c 'sleep 600000' {NODES['n1']['nbd']}/grown")
        self.go("images/grown")
        self.click("Roll back", row("small"))
        self.see("3.00 MiB to 1.00 MiB", WARNING)
        self.see("nbd n1", part("Dependents"))
