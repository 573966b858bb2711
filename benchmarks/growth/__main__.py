"""Measures what ten times the work costs each component, on a temporary cluster with one node.

    python -m benchmarks.growth [--size 40] [--only REGEX]

A row of a kind creates SIZE units, then three more one by one, then annotates and deletes all. A row of a pod's list
starts and deletes one pod with SIZE elements. A row of a command runs it on SIZE pods. Each is then repeated at ten
times the size. ``rows.yaml`` has the rows.

A cost is the CPU time until the cluster rests again, minus what it uses at rest. Each line gives a component's seconds
at both sizes, their ratio, the milliseconds for one more unit, and its memory with the larger size. A cost below
0.05 s counts as 0.05 s in a ratio. A ratio above 15 is marked, and makes the exit code 1.
"""

import argparse
import contextlib
import re
import resource
import subprocess
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial

import orjson

from benchmarks.growth import rows
from benchmarks.heavy import MERGE, Refused, Server
from minik8s.addons.ingress.gatewayapi import CONTROLLER, GROUP
from minik8s.apimachinery.meta import Object
from minik8s.cluster.processes.health import memory
from minik8s.cluster.state import pidfile
from minik8s.testing import Cluster
from tests.addons.ingress.objects import definition

_FACTOR = 10
_MOST_GROWTH = 15
_SMALLEST_COST = 0.05
_MORE_UNITS = 3
#: The cluster rests when it uses no more than this share of a core above its idle use, in two periods in a row.
_REST_SHARE = 0.02
_REST_PERIOD = 0.25
_MOST_REST_PERIODS = 40
_TIMEOUT = 600
#: A node runs few containers, so their rows are this much smaller.
_CONTAINERS_DIVISOR = 10
_COMMAND = "mk8s"


@dataclass
class Cost:
    """What one row has cost a component at one size."""

    seconds: float = 0.0
    one_more: float = 0.0
    mebibytes: float = 0.0


@dataclass
class Meter:
    """Adds up the CPU time of the cluster's processes, and of commands."""

    cluster: Cluster
    idle_shares: Counter[str] = field(default_factory=Counter)
    costs: dict[str, Cost] = field(default_factory=lambda: defaultdict(Cost))

    def pids(self) -> dict[str, int]:
        home = self.cluster.home
        records = {name: pidfile.load(home.run / f"{name}.pid") for name in home.processes_recorded()}
        return {name: record.pid for name, record in records.items() if record is not None and record.alive}

    def _busy_seconds(self) -> Counter[str]:
        now = time.monotonic()
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        seconds = {name: _cpu_seconds(pid) - self.idle_shares[name] * now for name, pid in self.pids().items()}
        return Counter({**seconds, _COMMAND: children.ru_utime + children.ru_stime})

    def _since(self, before: Counter[str]) -> dict[str, float]:
        return {name: max(0.0, now - before[name]) for name, now in self._busy_seconds().items() if name in before}

    def calibrate(self, seconds: float = 5.0) -> None:
        self.rest()
        before = self._busy_seconds()
        time.sleep(seconds)
        self.idle_shares.update({name: used / seconds for name, used in self._since(before).items()})

    def rest(self) -> None:
        quiet = 0
        for _ in range(_MOST_REST_PERIODS):
            before = self._busy_seconds()
            time.sleep(_REST_PERIOD)
            quiet = quiet + 1 if sum(self._since(before).values()) < _REST_SHARE * _REST_PERIOD else 0
            if quiet == 2:
                return

    @contextlib.contextmanager
    def measuring(self, *, one_more: bool = False) -> Iterator[None]:
        before = self._busy_seconds()
        yield
        self.rest()
        for name, seconds in self._since(before).items():
            if one_more:
                self.costs[name].one_more += seconds / _MORE_UNITS
            else:
                self.costs[name].seconds += seconds
        for name, pid in self.pids().items():
            self.costs[name].mebibytes = max(self.costs[name].mebibytes, memory(pid) / (1 << 20))

    def take(self) -> dict[str, Cost]:
        costs = self.costs
        self.costs = defaultdict(Cost)
        return costs


def _cpu_seconds(pid: int) -> float:
    return time.clock_gettime(~pid << 3 | 2)  # the clock that Linux's clock_getcpuclockid returns


class Api:
    """Sends one request at a time, as ``kubectl apply`` does."""

    def __init__(self, cluster: Cluster) -> None:
        self._server = Server("ours", str(cluster.kubeconfig))
        self._collections: dict[tuple[str, str], str] = {}

    def reconnect(self) -> None:
        self._server.connection.close()

    def _collection(self, obj: Object) -> str:
        key = obj["apiVersion"], obj["kind"]
        if key not in self._collections:
            prefix = "/api/v1" if obj["apiVersion"] == "v1" else f"/apis/{obj['apiVersion']}"
            served = orjson.loads(self._server.wait_for(prefix))["resources"]
            found = next(each for each in served if each["kind"] == obj["kind"] and "/" not in each["name"])
            self._collections[key] = prefix + "/namespaces/default" * found["namespaced"] + f"/{found['name']}"
        return self._collections[key]

    def _path(self, obj: Object) -> str:
        return f"{self._collection(obj)}/{obj['metadata']['name']}"

    def create(self, objects: list[Object]) -> None:
        for obj in objects:
            self._server.call("POST", self._collection(obj), obj)
            if "status" in obj:
                self._server.call("PATCH", f"{self._path(obj)}/status", {"status": obj["status"]}, MERGE)

    def annotate(self, objects: list[Object]) -> None:
        for obj in objects:
            self._server.call("PATCH", self._path(obj), {"metadata": {"annotations": {"changed": "yes"}}}, MERGE)

    def delete(self, objects: list[Object]) -> None:
        """Delete the objects with their dependents, and wait until the objects are gone."""
        deleted = [obj for obj in objects if self._call_if_present("DELETE", obj, "?propagationPolicy=Background")]
        deadline = time.monotonic() + _TIMEOUT
        for obj in deleted:
            while self._call_if_present("GET", obj):
                if time.monotonic() > deadline:
                    raise SystemExit(f"{self._path(obj)} was not deleted within {_TIMEOUT} s")
                time.sleep(0.5)

    def _call_if_present(self, method: str, obj: Object, query: str = "") -> bool:
        try:
            self._server.call(method, self._path(obj) + query)
        except Refused as error:
            if error.status != 404:
                raise
            return False
        return True


def _kind(meter: Meter, api: Api, row: str, size: int) -> None:
    units = [rows.unit(row, number) for number in range(size + _MORE_UNITS)]
    objects = [obj for unit in units[:size] for obj in unit]
    with meter.measuring():
        api.create(objects)
    for unit in units[size:]:
        with meter.measuring(one_more=True):
            api.create(unit)
    api.delete([obj for unit in units[size:] for obj in unit])
    meter.rest()
    for step in (api.annotate, api.delete):
        with meter.measuring():
            step(objects)


def _pod_list(meter: Meter, api: Api, row: str, size: int) -> None:
    is_containers = row in ("containers", "initContainers")
    pod = rows.pod_with_lists(row, max(1, size // _CONTAINERS_DIVISOR) if is_containers else size)
    with meter.measuring():
        api.create([pod])
        meter.cluster.wait_for("pod/growth", "ContainersReady", timeout=_TIMEOUT)
    api.reconnect()
    with meter.measuring():
        api.delete([pod])


def _commands(meter: Meter, wanted: list[str], size: int) -> dict[str, dict[str, Cost]]:
    """Run the wanted commands between the first and the last, which create and delete the pods."""
    first, *_, last = rows.COMMANDS
    costs = {}
    with tempfile.NamedTemporaryFile(suffix=".json") as file:
        file.writelines(orjson.dumps(obj) for number in range(size) for obj in rows.unit("Pod", number))
        file.flush()
        for row in (row for row in rows.COMMANDS if row in (first, last, *wanted)):
            arguments = [file.name if each == "FILE" else each for each in rows.COMMANDS[row]]
            with meter.measuring():
                command, variables = meter.cluster._mk8s()  # noqa: SLF001
                done = subprocess.run(
                    [*command, *arguments], env=variables, capture_output=True, text=True, check=False
                )
            if done.returncode and (row != "why" or done.stderr):  # it fails because the pods are pending
                raise SystemExit(f"{_COMMAND} {row} failed: {done.stderr}")
            costs[row] = meter.take()
    return costs


def _report(title: str, small: dict[str, Cost], large: dict[str, Cost]) -> bool:
    """Print a row's components that did any work. Return whether one of them grows too fast."""
    print(title)
    is_too_fast = False
    for name, cost in sorted(large.items(), key=lambda item: -item[1].seconds):
        if cost.seconds >= _SMALLEST_COST:
            before = small[name]
            ratio = cost.seconds / max(before.seconds, _SMALLEST_COST)
            is_too_fast |= ratio > _MOST_GROWTH
            figures = f"{before.seconds:8.2f}{cost.seconds:8.2f}{ratio:7.1f}{'!' if ratio > _MOST_GROWTH else ' '}"
            more = f"{before.one_more * 1e3:8.0f}{cost.one_more * 1e3:8.0f}" if title in rows.KINDS else ""
            mebibytes = "" if name == _COMMAND else f"{cost.mebibytes:7.0f}"
            print(f"  {name:22}{figures}{more:16}{mebibytes}")
    sys.stdout.flush()
    return is_too_fast


def _add_gateway(cluster: Cluster) -> None:
    """Install the Gateway API's kinds, and the Gateway to which the routes of a row attach."""
    kinds = [("GatewayClass", "v1", "Cluster"), ("Gateway",), ("ReferenceGrant", "v1beta1"), ("HTTPRoute",)]
    for crd in cluster.apply(*(definition(*kind) for kind in kinds)):
        cluster.wait_for(f"crd/{crd['metadata']['name']}", "Established", timeout=_TIMEOUT)
    shared = {"apiVersion": f"{GROUP}/v1", "metadata": {"name": "shared"}}
    spec = {"gatewayClassName": "shared", "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]}
    cluster.apply({**shared, "kind": "GatewayClass", "spec": {"controllerName": CONTROLLER}})
    cluster.apply({**shared, "kind": "Gateway", "spec": spec})


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--size", type=int, default=40, help="the smaller size")
    parser.add_argument("--only", type=re.compile, default="", metavar="REGEX", help="the rows whose titles match")
    options = parser.parse_args()
    jobs: dict[str, Callable[..., None]] = {row: partial(_kind, row=row) for row in rows.KINDS}
    jobs |= {f"a pod's {row}": partial(_pod_list, row=row) for row in rows.POD_LISTS}
    jobs = {title: job for title, job in jobs.items() if options.only.search(title)}
    commands = [row for row in rows.COMMANDS if options.only.search(f"{_COMMAND} {row}")]
    if options.size < 1 or not (jobs or commands):
        parser.error("--size must be at least 1, and --only must match a row of benchmarks/growth/rows.yaml")

    sizes = options.size, _FACTOR * options.size
    too_fast = []
    with Cluster(nodes=1) as cluster:
        _add_gateway(cluster)
        meter = Meter(cluster)
        api = Api(cluster)
        meter.calibrate()
        print(f"{'':24}{'CPU seconds':>16}{'ratio':>7} {'ms for one more':>16}{'MiB':>7}")
        print(f"{'':24}{sizes[0]:8}{sizes[1]:8}{'':8}{sizes[0]:8}{sizes[1]:8}")
        for title, job in jobs.items():
            costs = []
            for size in sizes:
                api.reconnect()
                job(meter, api, size=size)
                costs.append(meter.take())
            too_fast += [title] * _report(title, *costs)
        if commands:
            small, large = (_commands(meter, commands, size) for size in sizes)
            too_fast += [row for row in commands if _report(f"{_COMMAND} {row}", small[row], large[row])]
    if too_fast:
        print(f"These grow more than {_MOST_GROWTH} times: {'; '.join(too_fast)}")
    return int(bool(too_fast))


if __name__ == "__main__":
    sys.exit(main())
