"""Takes the manual's picture of the console. It needs fonts-inter and an idle machine.

    SCREENSHOTS=/tmp/shots tests/process/console/console.sh build picture
    pngquant --force --output docs/images/console.png /tmp/shots/console.png
"""

import time

from browser import ConsoleTest, part
from cluster import DIR, NODES, run, skerry


class Picture(ConsoleTest):
    def test_the_overview_of_a_healthy_cluster_under_load(self):
        for node in NODES:
            skerry(f"disk add {DIR}/{node}.second --size 1G --admin {DIR}/{node}/admin.sock")
        skerry("image create vm 600M")
        fio = f"fio --name=load --thread --ioengine=nbd --uri={NODES['n1']['nbd']}/vm"
        self.see("6 of 6 disks up")
        self.see("64 healthy")
        run(f"{fio} --rw=write --bs=1M")
        self.start(f"{fio} --rw=randrw --rwmixread=70 --iodepth=3 --time_based --runtime=600")
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": 1360, "height": 690, "deviceScaleFactor": 1.25, "mobile": False})
        self.driver.refresh()
        time.sleep(33)  # The charts fill.
        self.see_no(part("Needs attention"))
        self.screenshot("console")
