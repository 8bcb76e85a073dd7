"""Chromium on the console, and calls to the node behind it."""

import contextlib
import json
import os
import urllib.error
import urllib.parse
import urllib.request

from selenium import webdriver
from selenium.common import exceptions
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.support.expected_conditions import staleness_of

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
NOT_YET = (
    exceptions.ElementClickInterceptedException,
    exceptions.ElementNotInteractableException,
    exceptions.StaleElementReferenceException,
)
# The old view goes at once, so that no test takes it for the new one.
REOPEN = """
history.pushState(null, "", arguments[0]);
dispatchEvent(new HashChangeEvent("hashchange"));
document.querySelector("main").replaceChildren();
"""
RECORD_FRAME = """
const pen = document.querySelector("canvas").getContext("2d");
let frame, path;
const spy = (name, note) => (pen[name] = (...given) => {
  note(...given);
  CanvasRenderingContext2D.prototype[name].apply(pen, given);
});
spy("setTransform", () => (frame = {texts: [], circles: [], tips: []}));
spy("beginPath", () => (path = {}));
spy("moveTo", (x, y) => (path.tip = [x, y]));
spy("arc", (x, y) => (path.centre = [x, y]));
spy("fill", () => path.tip ? frame.tips.push(path.tip) : frame.circles.push([pen.fillStyle, path.centre]));
spy("fillText", (text) => frame.texts.push(text));
dispatchEvent(new Event("themechange"));
requestAnimationFrame(() => requestAnimationFrame(() => arguments[0](frame)));
"""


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


def stored(node, space, id):
    """The memory, or None."""
    return next(iter(call(node, "Memories/Get", space=space, ids=[id])["memories"]), None)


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
        self.node = None

    def visit(self, url):
        self.node = None
        self.origins.add(urllib.parse.urlsplit(url).netloc)
        self.driver.get("about:blank")
        self.driver.get(url)

    def open(self, node, view, **params):
        """Loads the console only if the tab does not have it yet, which takes most of the time."""
        fragment = f"#/{view}?{urllib.parse.urlencode(params)}"
        if self.node is node:
            self.run(REOPEN, fragment)
        else:
            self.visit(f"http://{node.address}/console/{fragment}")
            self.node = node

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
        self.click_found(By.XPATH, path)

    def click_on(self, selector):
        self.click_found(By.CSS_SELECTOR, selector)

    def click_found(self, by, what):
        """Waits until the element is there, enabled and not covered."""

        def clicked():
            with contextlib.suppress(*NOT_YET):
                found = [it for it in self.driver.find_elements(by, what) if it.is_enabled()]
                if found:
                    self.run("arguments[0].scrollIntoView({block: 'nearest'})", found[0])
                    found[0].click()
                return found

        wait_until(clicked, f"{what} is clicked")

    def answer(self, text):
        """Clicks a button of the dialog, and waits until that is gone."""
        dialog = self.find("dialog")
        self.click_found(By.XPATH, f"//dialog//button[. = '{text}']")
        wait_until(lambda: staleness_of(dialog)(self.driver), "the dialog closes")

    def enter(self, target, text):
        """Sets a field as pasting does. Typing is slow, and cannot give every character."""
        script = """
            const [field, text] = arguments;
            field.value = text;
            for (const name of ["input", "change"]) field.dispatchEvent(new Event(name, {bubbles: true}));
        """
        self.run(script, self.find(target) if isinstance(target, str) else target, text)

    def lose_replies(self, method):
        """From now on the node gets these calls, and the page gets no answer."""
        script = """
            const [original, method] = [fetch, arguments[0]];
            window.fetch = async (url, options) => {
              const reply = await original(url, options);
              if (url.endsWith(method) && reply.ok) throw new TypeError("lost");
              return reply;
            };
        """
        self.run(script, method)

    def repeat_requests(self, method):
        """From now on the node gets these calls twice, as after a broken connection."""
        script = """
            const [original, method] = [fetch, arguments[0]];
            window.fetch = async (url, options) => {
              if (url.endsWith(method)) await (await original(url, options)).text();
              return original(url, options);
            };
        """
        self.run(script, method)

    def drawn(self):
        """The texts and the fill colours of one frame of the settled canvas, and its triangles."""
        self.settled_canvas()
        return self.driver.execute_async_script(RECORD_FRAME)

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
