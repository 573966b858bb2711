"""Measures the dashboard in headless Chromium with 1,000 pods on hollow nodes, and NiceGUI as a server-side framework.

    python -m benchmarks.dashboard [--pods 1000] [--rounds 5] [--nicegui]

Needs the tests' chromium and selenium. Times are medians, with the worst in brackets.

- ``load``: from the start of the navigation, with an empty cache, to the frame that shows all pods counted.
- ``change``: from before a pod's DELETE is sent to the frame that no longer shows it as Running.
- ``--nicegui`` serves the same table from NiceGUI, with rows that are in its memory already.
"""

import argparse
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import httpx

from minik8s.cluster.processes.health import peak_memory
from minik8s.testing import Cluster
from tests.addons.dashboard.browser import Browser, serving
from tests.ports import free_port
from tests.waiting import eventually

_REPLICAS = 50
#: Defines seen(test) in every page: the time, since the epoch, of the first frame after test() holds.
_OBSERVER = """
window.seen = (test) => new Promise((resolve) => {
  const observer = new MutationObserver(() => {
    if (!test()) return;
    observer.disconnect();
    requestAnimationFrame(() => setTimeout(() => resolve(Date.now())));
  });
  observer.observe(document, {subtree: true, childList: true, characterData: true});
});
window.loaded = seen(() => document.body?.textContent.includes(decodeURIComponent(location.search.slice(1))));
"""
_BYTES = "return performance.getEntries().reduce((sum, entry) => sum + (entry.decodedBodySize ?? 0), 0)"
_NICEGUI = """
import sys
from nicegui import app, ui
port, pods = map(int, sys.argv[1:])
rows = [{"name": f"app-{n}-5d8f7c9b6d-x2x7k", "namespace": "default", "status": "Running", "ready": "1/1",
         "restarts": 0, "cpu": "1m", "memory": "10 MiB", "node": "hollow-1", "age": "5m"} for n in range(pods)]
tables = []
@ui.page("/")
def page():
    tables.append(ui.table(rows=rows, row_key="name", pagination=50))
@app.get("/change")
async def change(to: str):
    tables[-1].rows[0]["status"] = to
    tables[-1].update()
ui.run(host="127.0.0.1", port=port, show=False, reload=False, show_welcome_message=False)
"""


def _deployment(name: str, replicas: int) -> dict[str, Any]:
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "app", "image": "app:1"}]}}
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec}


def _report(label: str, rounds: int, measure: Callable[[], float]) -> None:
    times = [measure() for _ in range(rounds)]
    print(f"{label:<28}{statistics.median(times):6.0f} ms ({max(times):.0f})", flush=True)


def _time_load(browser: Browser, address: str, route: str, text: str) -> float:
    """Return the milliseconds from the navigation to ``route`` until the page shows ``text``."""
    browser.driver.get("about:blank")
    browser.driver.execute_cdp_cmd("Network.clearBrowserCache", {})
    browser.driver.get(f"{address}?{text}#/{route}")
    return float(browser.run("return loaded.then((time) => time - performance.timeOrigin)"))


def _time_change(browser: Browser, test: str, act: Callable[[], object]) -> float:
    """Return the milliseconds from calling ``act`` until the JavaScript expression ``test`` is true."""
    browser.run(f"window.changed = seen(() => {test})")
    began = time.time()
    act()
    return float(browser.run("return changed")) - 1000 * began


def _measure_dashboard(browser: Browser, pods: int, rounds: int) -> None:
    with Cluster(nodes=0, hollow_nodes=pods // 100 + 1) as cluster:
        sizes = [min(_REPLICAS, pods - first) for first in range(0, pods, _REPLICAS)]
        cluster.apply(*(_deployment(f"app-{number}", size) for number, size in enumerate(sizes)))

        def settle() -> None:
            for number in range(len(sizes)):
                cluster.wait_for(
                    f"deployment/app-{number}",
                    lambda deployment: deployment["status"]["readyReplicas"] == deployment["spec"]["replicas"],
                    timeout=300,
                )

        def delete_one() -> float:
            settle()
            name = browser.run("return document.querySelector('tr:has(.badge.ok) a').textContent")
            is_gone = f"""!document.querySelector('tr:has(a[href$="/{name}"]) .badge.ok')"""
            path = f"/api/v1/namespaces/default/pods/{name}"
            client.get(path)  # opens the connection
            return _time_change(browser, is_gone, lambda: client.delete(path).raise_for_status())

        settle()
        tls = cluster.client.tls
        assert tls is not None
        with (
            serving(cluster.environment) as address,
            httpx.Client(base_url=cluster.url, verify=tls(), trust_env=False) as client,
        ):
            _report("load: overview", rounds, lambda: _time_load(browser, address, "", f"{pods:,} / {pods:,}"))
            _report("load: map", rounds, lambda: _time_load(browser, address, "map", f"{len(sizes)} applications"))
            _report("load: pods", rounds, lambda: _time_load(browser, address, "list/pods", f"of {pods:,}"))
            print(f"{'files of the page':<28}{browser.run(_BYTES) / 1e3:6.0f} kB")
            _report("change: pods", 4 * rounds, delete_one)
            children = Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()
            [pid] = [pid for pid in children if b"--open=false" in Path(f"/proc/{pid}/cmdline").read_bytes()]
            print(f"{'peak memory of the gateway':<28}{peak_memory(int(pid)) / 2**20:6.0f} MiB")
            browser.driver.get("about:blank")


def _measure_nicegui(browser: Browser, pods: int, rounds: int) -> None:
    port = free_port()
    with (
        subprocess.Popen([sys.executable, "-c", _NICEGUI, str(port), str(pods)]) as server,
        httpx.Client(base_url=f"http://127.0.0.1:{port}", trust_env=False) as client,
    ):

        def change_one() -> float:
            word = f"Changed{time.time_ns()}"
            is_shown = f"document.querySelector('tbody').textContent.includes('{word}')"
            return _time_change(
                browser, is_shown, lambda: client.get("/change", params={"to": word}).raise_for_status()
            )

        try:
            eventually(lambda: client.get("/"), "NiceGUI answers", ignoring=(httpx.TransportError,))
            _report("NiceGUI load: pods", rounds, lambda: _time_load(browser, f"{client.base_url}/", "", f"of {pods}"))
            print(f"{'NiceGUI files of the page':<28}{browser.run(_BYTES) / 1e3:6.0f} kB")
            _report("NiceGUI change: pods", 4 * rounds, change_one)
            print(f"{'NiceGUI peak memory':<28}{peak_memory(server.pid) / 2**20:6.0f} MiB")
            browser.driver.get("about:blank")
        finally:
            server.terminate()


def main() -> None:
    """Run the measurements and print them."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--pods", type=int, default=1000, help="more than 50")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--nicegui", action="store_true")
    options = parser.parse_args()
    with Browser() as browser:
        browser.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": _OBSERVER})
        _measure_dashboard(browser, options.pods, options.rounds)
        if options.nicegui:
            _measure_nicegui(browser, options.pods, options.rounds)


if __name__ == "__main__":
    main()
