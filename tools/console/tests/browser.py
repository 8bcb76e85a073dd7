"""Chromium on the console, and calls to the node behind it."""

import json
import os
import urllib.error
import urllib.parse
import urllib.request

from selenium import webdriver
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By

from nodes import wait_until

FLAGS = [
    "--headless=new",
    "--window-size=1440,1000",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-domain-reliability",
    "--disable-breakpad",
    "--disable-sync",
    "--no-pings",
    "--no-first-run",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
]


def post(address, method, request, headers=()):
    """Returns the status and the reply."""
    url = f"http://{address}/engram.v1.{method}"
    headers = {"content-type": "application/json", **dict(headers)}
    try:
        reply = urllib.request.urlopen(
            urllib.request.Request(url, json.dumps(request).encode(), headers), timeout=120
        )
    except urllib.error.HTTPError as error:
        reply = error
    with reply:
        return reply.status, json.load(reply)


def call(node, method, **request):
    status, reply = post(node.address, method, request)
    assert status == 200 and not reply.get("rejected"), reply
    return reply


def start_chromium():
    options = webdriver.ChromeOptions()
    options.binary_location = "/usr/bin/chromium"
    # Chromium's sandbox does not start as root.
    for flag in FLAGS + ["--no-sandbox"] * (os.geteuid() == 0):
        options.add_argument(flag)
    options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
    return webdriver.Chrome(service=Service("/usr/bin/chromedriver"), options=options)


class Page:
    def __init__(self, driver):
        self.driver = driver
        self.origins = set()

    def visit(self, url):
        self.origins.add(urllib.parse.urlsplit(url).netloc)
        self.driver.get("about:blank")
        self.driver.get(url)

    def open(self, node, view, **params):
        self.visit(f"http://{node.address}/console/#/{view}?{urllib.parse.urlencode(params)}")

    def run(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def texts(self, selector):
        script = "return [...document.querySelectorAll(arguments[0])].map(it => it.textContent)"
        return self.run(script, selector)

    def shows(self, text, selector="main"):
        try:
            wait_until(lambda: any(text in it for it in self.texts(selector)), "it is shown")
        except AssertionError:
            raise AssertionError(f"no {text!r} in {selector}: {self.texts('main')}") from None

    def find(self, selector):
        return wait_until(lambda: self.driver.find_elements(By.CSS_SELECTOR, selector), selector)[0]

    def click(self, text):
        path = f"//*[self::a or self::button][normalize-space() = '{text}']"
        wait_until(lambda: self.driver.find_elements(By.XPATH, path), text)[0].click()

    def press(self, *keys):
        webdriver.ActionChains(self.driver).send_keys(*keys).perform()

    def tab_to(self, selector):
        target = self.find(selector)
        for _ in range(40):
            if self.driver.switch_to.active_element == target:
                return
            self.press(webdriver.Keys.TAB)
        raise AssertionError(f"Tab does not reach {selector}")

    def emulate(self, **features):
        listed = [{"name": name.replace("_", "-"), "value": it} for name, it in features.items()]
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": listed})

    def settled_canvas(self):
        self.find("canvas:not([aria-busy])")
        return self.picture()

    def picture(self):
        return self.driver.execute_async_script(
            "requestAnimationFrame(() => requestAnimationFrame("
            "() => arguments[0](document.querySelector('canvas').toDataURL())))"
        )

    def requests(self):
        """The addresses requested since the last call."""
        events = [json.loads(it["message"])["message"] for it in self.driver.get_log("performance")]
        sent = [it for it in events if it["method"] == "Network.requestWillBeSent"]
        return [it["params"]["request"]["url"] for it in sent]

    def complaints(self):
        """Exceptions and policy violations since the last call. A refused API call is neither."""
        return [
            it["message"]
            for it in self.driver.get_log("browser")
            if it["level"] == "SEVERE"
            and not (it["source"] == "network" and "/engram.v1." in it["message"])
        ]
