"""Drives the console as a user does: by what its buttons, fields and rows say."""

import atexit
import functools
import os
import pathlib
import shutil
import subprocess
import unittest

from selenium import webdriver
from selenium.common import exceptions
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.select import Select

from cluster import DEMO, DIR, until

# The browser talks to nobody but the nodes. access.py verifies their certificate with curl.
OPTIONS = ["--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--disable-background-networking",
           "--disable-component-update", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
           "--ignore-certificate-errors", "--force-prefers-reduced-motion", "--hide-scrollbars", f"--user-data-dir={DIR}.browser"]
DIALOG = "//dialog"
HEADER = "//header[h1 or div/h1]"
SUBMIT = "//dialog//button[@type='submit']"


def row(name):
    return f"//tr[td[1][normalize-space()='{name}']]"


def part(label):
    return f"//*[@aria-label='{label}']"


@functools.cache
def chromium():
    options = webdriver.ChromeOptions()
    options.arguments.extend(OPTIONS)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
    atexit.register(driver.quit)
    return driver


class ConsoleTest(unittest.TestCase):
    """Each test starts at the demo's link, and fails on any warning or error in the browser's log that it does not expect."""

    def setUp(self):
        self.driver = chromium()
        self.expected_errors = []
        self.set_screen()
        self.open(DEMO["console"])
        self.see("admin on n1")

    def tearDown(self):
        self.driver.get("about:blank")
        log = self.driver.get_log("browser")
        self.assertNotRegex(str(log), "skerry_[0-9a-f]{64}")
        errors = [entry["message"] for entry in log if entry["level"] in ("WARNING", "SEVERE")]
        self.assertEqual([error for error in errors if not any(text in error for text in self.expected_errors)], [])

    def start(self, command):
        process = subprocess.Popen(f"exec {command}", shell=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)

    def set_screen(self, width=1360, theme="light"):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": False})
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": theme}]})

    def screenshot(self, name):
        if folder := os.environ.get("SCREENSHOTS"):
            pathlib.Path(folder).mkdir(parents=True, exist_ok=True)
            self.driver.save_screenshot(f"{folder}/{name}.png")

    def open(self, link):
        self.driver.get("about:blank")
        self.driver.get(link)

    def go(self, place):
        self.driver.execute_script("location.hash = arguments[0]", f"#/{place}")

    def amend_replies(self, route, where=None, **fields):
        """Overrides fields of the node's replies, for states that the demo cannot be held in. In a list, `where` names the row."""
        self.driver.execute_script("""
            const [route, where, fields] = arguments, fetch = window.fetch;
            const amend = body => where ? body.map(row => row.name === where ? {...row, ...fields} : row) : {...body, ...fields};
            window.fetch = async (...request) => {
              const reply = await fetch(...request);
              return new URL(reply.url).pathname.endsWith(route) ? Response.json(amend(await reply.json())) : reply;
            };""", f"/{route}", where, fields)

    def texts(self, xpath):
        return self.driver.execute_script("""
            const found = document.evaluate(arguments[0], document, null, XPathResult.ORDERED_NODE_SNAPSHOT_TYPE);
            return Array.from({length: found.snapshotLength}, (_, i) => found.snapshotItem(i).innerText);""", xpath)

    def wait(self, condition, what):
        try:
            return until(condition, what)
        except AssertionError as timeout:
            self.screenshot(f"failed-{self.id()}")
            raise AssertionError(f"{timeout}; the page says {self.texts('//body')}") from None

    def see(self, text, within="//body"):
        self.wait(lambda: any(text in shown for shown in self.texts(within)), f"'{text}' in {within}")

    def see_no(self, xpath):
        self.wait(lambda: not self.texts(xpath), f"{xpath} to disappear")

    def find(self, xpath):
        return self.wait(lambda: self.driver.find_elements("xpath", xpath), xpath)[0]

    def click(self, label, within=""):
        def has_clicked():
            try:
                self.find(f"{within}//*[self::button or self::a][.='{label}' or @title='{label}'][not(@disabled)]").click()
                return True
            except exceptions.StaleElementReferenceException:
                return False
        self.wait(has_clicked, f"a click on {label}")

    def press(self, *keys):
        webdriver.ActionChains(self.driver).send_keys(*keys).perform()

    def fill(self, **values):
        for name, value in values.items():
            field = self.find(f"//*[@name='{name}']")
            if value is True:
                field.click()
            elif field.tag_name == "select":
                self.find(f"//option[@value='{value}']")
                Select(field).select_by_value(value)
            else:
                field.send_keys(Keys.CONTROL, "a", Keys.NULL, value or Keys.DELETE)

    def submit(self):
        self.find(f"{SUBMIT}[not(@disabled)]").click()

    def line(self, caption):
        """The line to copy under this caption."""
        return self.find(f"//figure[starts-with(figcaption, '{caption}')]//code").text
