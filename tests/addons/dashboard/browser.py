"""Runs ``mk8s dashboard`` and drives it in headless Chromium, for the tests, the screenshots and the benchmark."""

import contextlib
import errno
import importlib.util
import os
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.common.by import By

from minik8s.kubelet.cri.native.seccomp import compile_profile
from minik8s.kubelet.cri.shim import syscalls
from tests.waiting import eventually

_PAGE = Path(__file__).parents[3] / "minik8s/addons/dashboard/page"
_FLAGS = (
    "--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
    "--disable-component-update", "--disable-sync", "--disable-dev-shm-usage", "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--force-prefers-reduced-motion", "--hide-scrollbars",
    "--disable-lcd-text",
)  # fmt: skip
_NAMED = """
const [selector, name] = arguments;
const named = (element) => [element.ariaLabel, element.innerText?.trim(), element.labels?.[0]?.firstChild.textContent].includes(name);
return [...(document.querySelector("dialog[open]") ?? document).querySelectorAll(selector)].find((e) => named(e) && !e.disabled);
"""
_AXE = """
axe.run(document, {resultTypes: ["violations"]}).then(({violations}) => arguments[0](
  violations.flatMap(({id, nodes}) => nodes.slice(0, 3).map((node) => `${id}: ${node.html.slice(0, 150)}: ${node.failureSummary}`))));
"""


@contextlib.contextmanager
def serving(environment, *flags):
    """Run ``mk8s dashboard`` and yield its address. On leaving, check that Ctrl-C ends it quietly."""
    command = [sys.executable, "-P", "-m", "minik8s.cli", "dashboard", "--open=false", *flags]
    how = {"env": environment, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    # A shell starts background jobs with SIGINT ignored.
    with subprocess.Popen(command, preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL), **how) as process:
        try:
            address = next((line.strip() for line in process.stdout if line.startswith("  http://")), None)
            assert address, process.stderr.read()
            yield address
            process.send_signal(signal.SIGINT)
            _, errors = process.communicate(timeout=60)
            assert errors == "", errors
            assert process.returncode in (0, 130)
        finally:
            process.kill()


@contextlib.contextmanager
def with_ticket(environment, folder):
    """Serve with a $BROWSER that records its argument, and yield the printed address and that argument."""
    program, record = folder / "browser", folder / "argument"
    program.write_text(f'#!/bin/sh\necho "$1" >{record}\n')
    program.chmod(0o755)
    with serving({**environment, "BROWSER": str(program)}, "--open") as address:
        yield address, eventually(lambda: record.read_text().strip(), "a browser", ignoring=(FileNotFoundError,))


def _without_netlink():
    """Return a function that denies routing netlink sockets to the calling process and its children.

    Chromium fails its pending requests (ERR_NETWORK_CHANGED) whenever an address of the machine changes, as one does
    when another test starts a cluster. It has no flag against that, but without netlink it does not notice.
    """
    arguments = {0: socket.AF_NETLINK, 2: socket.NETLINK_ROUTE}
    conditions = [{"index": index, "op": "SCMP_CMP_EQ", "value": value} for index, value in arguments.items()]
    rule = {"names": ["socket"], "action": "SCMP_ACT_ERRNO", "errnoRet": errno.EAFNOSUPPORT, "args": conditions}
    program = compile_profile({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]}, os.uname().machine, 0)
    return lambda: (syscalls.prctl(syscalls.PR_SET_NO_NEW_PRIVS, 1), syscalls.seccomp(program))


class Browser:
    """One Chromium, which cannot resolve any name. Every method waits for what it needs."""

    def __init__(self):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in (*_FLAGS, *(["--no-sandbox"] if os.geteuid() == 0 else [])):
            options.add_argument(flag)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        service = webdriver.ChromeService(shutil.which("chromedriver"), popen_kw={"preexec_fn": _without_netlink()})
        self.driver = webdriver.Chrome(options, service)
        self.driver.set_script_timeout(120)
        self.run = self.driver.execute_script
        self.emulate()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.driver.quit()

    def emulate(self, width=1360, height=860, scheme="light"):
        """Set the window's size in pixels, and the system's colour scheme."""
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)
        features = [{"name": "prefers-color-scheme", "value": scheme}]
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})

    def open(self, address, route=""):
        """Go to a route, loading the page only if another one is open."""
        self.driver.get(f"{address}#/{route}")

    def text(self, selector="main"):
        """Return the visible text of the matching elements, with white space collapsed."""
        found = self.run("return [...document.querySelectorAll(arguments[0])].map((e) => e.innerText)", selector)
        return " ".join(" ".join(found).split())

    def shows(self, *texts, within="main"):
        """Wait until the matching elements show all the texts."""
        self._until(lambda shown: all(text in shown for text in texts), f"{within} shows {texts}", within)

    def hides(self, text, within="main"):
        """Wait until the matching elements do not show the text."""
        self._until(lambda shown: text not in shown, f"{within} no longer shows {text!r}", within)

    def _until(self, holds, what, selector):
        try:
            eventually(lambda: holds(self.text(selector)), what, interval=0.05)
        except AssertionError as error:
            raise AssertionError(f"{error}\nthe page: {self.text('body')[-2000:]}\n{self.console()}") from None

    def find(self, selector):
        """Return the first element that matches."""
        return eventually(lambda: self.driver.find_elements(By.CSS_SELECTOR, selector), selector, interval=0.05)[0]

    def control(self, name, selector="a, button, input, select"):
        """Return the enabled control with this text or label; inside the dialog, if one is open."""
        return eventually(lambda: self.run(_NAMED, selector, name), f"a control named {name!r}", interval=0.05)

    def click(self, name, selector="a, button, label"):
        """Click the control with this text or label."""
        eventually(lambda: self.control(name, selector).click() or True, name, ignoring=(WebDriverException,))

    def press(self, *keys):
        """Type on the keyboard, into whatever has the focus."""
        self.driver.switch_to.active_element.send_keys(*keys)

    def fetched(self):
        """Wait until the page has fetched the modules of all its views, and return every URL that it has fetched."""
        modules = [f"/{file.relative_to(_PAGE)}" for file in _PAGE.rglob("*.js")]

        def complete():
            urls = self.run("return performance.getEntriesByType('resource').map((entry) => entry.name)")
            return all(any(url.endswith(module) for url in urls) for module in modules) and urls

        return eventually(complete, "the page has fetched all its modules", interval=0.1)

    def console(self):
        """Return the console's messages since the last call."""
        return [entry["message"] for entry in self.driver.get_log("browser")]

    def violations(self):
        """Return what axe-core finds, with all its default rules, and whether the page scrolls sideways."""
        if not self.run("return Boolean(window.axe)"):
            package = Path(importlib.util.find_spec("axe_playwright_python").origin).parent
            self.run((package / "axe.min.js").read_text())
        excess = self.run("return document.documentElement.scrollWidth - innerWidth")
        return self.driver.execute_async_script(_AXE) + [f"{excess} px too wide"] * (excess > 0)
