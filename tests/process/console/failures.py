"""What the console shows under load, and while nodes fail and recover."""

import signal

from browser import DIALOG, SUBMIT, ConsoleTest, part, row
from cluster import NODES, join_client, names, restart, run, send_signal, skerry


class Failures(ConsoleTest):
    def test_a_killed_node_is_seen_to_fail_and_recover(self):
        skerry("image create busy 64M")
        self.start(f"fio --name=load --thread --ioengine=nbd --uri={NODES['n1']['nbd']}/busy --rw=randwrite --rate_iops=50 "
                   "--time_based --runtime=600")
        self.see("Survives a node failure")
        self.wait(lambda: self.texts(part("IOPS") + "//strong")[1] in map(str, range(45, 56)), "the chart to show fio's rate")
        self.see("KiB/s", part("Throughput"))

        send_signal("n3")
        self.see("down", part("n3") + "/header")
        self.see("down", part("n3") + "//li")
        self.see("Cannot survive another failure")
        self.see("Clients can write")
        self.see("NODE_DOWN", part("Needs attention"))
        self.see("degraded", part("Nodes and disks"))
        self.see("OSD_DOWN", part("Consequences"))
        self.see("PG_DEGRADED", part("Consequences"))
        self.wait(lambda: len(self.texts(part("Needs attention") + "/ul/li")) == 1, "a single problem")
        self.see("skerry node remove n3 --lost", part("Needs attention"))
        self.assertRegex(" ".join(run("skerry health").split()),
                         r"\A! NODE_DOWN [^!]*n3 so: OSD_DOWN [^!]* so: PG_DEGRADED [^!]* a rebuild starts [^!]* do: [^!]*\Z")
        self.screenshot("node-down")
        self.see("n3 down", part("Recent events"))

        skerry("jobs pause recovery")
        restart("n3")
        self.see("recovering", part("n3"))
        self.see("paused", part("Jobs"))
        self.screenshot("node-recovering")
        skerry("jobs resume recovery")
        self.see("Survives a node failure")
        self.see_no(part("n3") + "//b")
        self.go("images/busy")
        self.see("writer", part("Clients"))

    def test_a_frozen_node_makes_the_page_stale(self):
        self.see("osd.3")
        send_signal("n1", signal.SIGSTOP)
        try:
            self.see("Node n1 is not responding")
            self.see("This page is stale")
            self.screenshot("stale")
            self.click("Switch to n2")
            self.see("admin on n2")
            self.see("down", part("n1"))
        finally:
            send_signal("n1", signal.SIGCONT)
        self.see("Survives a node failure")

    def test_a_form_outlives_a_restart_of_its_node(self):
        self.expected_errors = ["net::ERR_", "status of 503"]
        self.go("images")
        self.click("Create image")
        self.fill(name="patient", size_bytes="1M")
        send_signal("n1")
        self.submit()
        self.see("may or may not have been made", DIALOG)
        self.see("stale", "//aside")
        restart("n1")
        self.see_no("//main//*[@role='alert']")
        self.submit()
        self.see("patient", "//h1")

    def test_a_lost_quorum_is_shown(self):
        self.see("Survives a node failure")
        for node in "n2", "n3":
            send_signal(node, signal.SIGSTOP)
            self.addCleanup(send_signal, node, signal.SIGCONT)
        self.see("No quorum")
        self.see("Writes are blocked")
        self.see("down", part("n3"))
        self.screenshot("no-quorum")

    def test_bad_documents_and_settings_change_nothing(self):
        self.expected_errors = ["status of 400"]
        self.see("Clients can write")
        skerry("bucket create strict --user demo")
        self.go("buckets/strict")
        self.click("Add policy")
        twice = self.line("Example").replace('"Effect"', '"Effect":"Deny","Effect"')
        for text, why in ('{}, "acl": "public-read"', "not valid JSON"), ("null", "JSON object"):
            self.fill(policy=text)
            self.submit()
            self.assertIn(why, self.find("//textarea").get_property("validationMessage"))
        for text, why in (twice, "uplicate"), ("{}", "Cannot set the policy"):
            self.fill(policy=text)
            self.submit()
            self.see(why, f"{DIALOG}//*[@role='alert']")
            self.assertEqual(self.find("//textarea").get_property("value"), text)
        self.screenshot("policy-refused")
        bucket = skerry("bucket show strict")
        self.assertEqual((bucket["policy"], bucket["acl"]), (None, "private"))
        self.go("settings")
        self.click("Edit", row("scrub.period"))
        self.fill(value="<b>soon</b>")
        self.submit()
        self.see('cannot be "<b>soon</b>"', DIALOG)
        self.screenshot("setting-refused")
        self.assertFalse(skerry("config get scrub.period")["set"])

    def test_a_setting_names_the_node_that_does_not_respond(self):
        self.see("Survives a node failure")
        send_signal("n3")
        self.addCleanup(restart, "n3")
        self.see("down", part("n3") + "/header")
        self.go("settings")
        self.click("Edit", row("scrub.period"))
        self.see("n3 is not responding", f"{DIALOG}//*[@role='alert']")

    def test_hosts_that_may_still_connect_are_pointed_out(self):
        self.see("Survives a node failure")
        join_client("leaver")
        self.go("hosts")
        self.amend_replies("status", checks=[{"code": "SHARED_SECRET_ACCEPTED", "severity": "warn",
                                              "message": "any host is admitted", "action": "run skerry host enforce"}])
        self.see("skerry host enforce", "//main//*[@role='alert']")
        self.amend_replies("hosts/leaver", unconfirmed=["n2", "n3"])
        self.click("Remove", row("leaver"))
        self.fill(confirm="leaver")
        self.submit()
        self.see("have not yet confirmed that: n2, n3", DIALOG)

    def test_refusals_say_what_to_do(self):
        self.expected_errors = ["status of 400", "status of 404"]
        self.see("Clients can write")
        self.go("nodes")
        self.click("Drain", row("n2"))
        self.see("Cannot drain n2 now", DIALOG)
        self.assertFalse(self.find(SUBMIT).is_enabled())
        self.go("images/missing")
        self.see('There is no image "missing"')
        self.go("images")
        self.click("Create image")
        self.fill(name="a b", size_bytes="1M")
        self.submit()
        self.see("is not a valid name", DIALOG)
        self.screenshot("refusal")
        self.fill(name="a-b")
        self.submit()
        self.see_no(DIALOG)
        self.assertIn("a-b", names("image"))
