"""Measures what ten times the work costs each component, on a temporary cluster with one node.

    python -m benchmarks.growth [--size 40] [--only REGEX]

A row of a kind creates SIZE units, then three more one by one, then annotates and deletes all. A row of a pod's list
starts and deletes one pod with SIZE elements. A row of a command runs it on SIZE objects, or with an input of that
size. Each is then repeated at ten times the size. ``rows.yaml`` has the rows. Commands depend on those before them, so
``--only`` runs the whole group of one that it matches.

A cost is the CPU time until the cluster rests again, minus what it uses at rest. Each line gives a component's seconds
at both sizes, their ratio, the milliseconds for one more unit, and its memory with the larger size. A cost below
0.05 s counts as 0.05 s in a ratio. A ratio above 15 is marked, and makes the exit code 1. A table of the ten
rows that grow fastest comes last.
"""

import argparse
import contextlib
import re
import resource
import shlex
import sys
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import NamedTuple

import orjson

from benchmarks import tables
from benchmarks.growth import rows
from benchmarks.heavy import MERGE, Refused, Server
from benchmarks.jobs import execute, pids_of
from minik8s.addons.ingress.gatewayapi import CONTROLLER, GROUP
from minik8s.apimachinery.meta import Object
from minik8s.cluster.processes.health import memory
from minik8s.testing import Cluster
from tests.addons.ingress.objects import definition
from tests.ports import free_port

_FACTOR = 10
_MOST_GROWTH = 15
_SMALLEST_COST = 0.05
_MORE_UNITS = 3
#: The cluster rests when it uses no more than this share of a core above its idle use, in two periods in a row.
_REST_SHARE = 0.02
_REST_PERIOD = 0.25
_MOST_REST_PERIODS = 40
#: The API server does a part of its start-up some seconds after it is ready.
_START_UP_SECONDS = 10
_TIMEOUT = 600
#: A node runs few containers, so their rows are this much smaller.
_CONTAINERS_DIVISOR = 10
_COMMAND = "mk8s"
_WORST_ROWS = 10
#: A time, and the CPU seconds until then by component and pid.
type _Usage = tuple[float, dict[tuple[str, int], float]]


class _Worst(NamedTuple):
    """The component of a row that grows fastest, with its seconds at both sizes."""

    growth: float
    title: str
    component: str
    small: float
    large: float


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

    def _usage(self) -> _Usage:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        seconds = {(_COMMAND, 0): children.ru_utime + children.ru_stime}
        for name, pid in pids_of(self.cluster).items():
            with contextlib.suppress(OSError):  # a command has just ended it
                seconds[name, pid] = _cpu_seconds(pid)
        return time.monotonic(), seconds

    def _since(self, before: _Usage) -> dict[str, float]:
        """Return each component's seconds above its idle use. A process that has replaced another counts whole."""
        began, earlier = before
        now, seconds = self._usage()
        return {
            name: max(0.0, used - earlier.get((name, pid), 0.0) - self.idle_shares[name] * (now - began))
            for (name, pid), used in seconds.items()
        }

    def calibrate(self, seconds: float = 10.0) -> None:
        """Find the use at rest. Too high a figure would shrink the small size's cost most, and inflate every ratio."""
        time.sleep(_START_UP_SECONDS)
        self.rest()
        before = self._usage()
        time.sleep(seconds)
        self.idle_shares.update({name: used / seconds for name, used in self._since(before).items()})

    def rest(self) -> None:
        quiet = 0
        for _ in range(_MOST_REST_PERIODS):
            before = self._usage()
            time.sleep(_REST_PERIOD)
            quiet = quiet + 1 if sum(self._since(before).values()) < _REST_SHARE * _REST_PERIOD else 0
            if quiet == 2:
                return

    @contextlib.contextmanager
    def measuring(self, *, one_more: bool = False) -> Iterator[None]:
        before = self._usage()
        yield
        self.rest()
        for name, seconds in self._since(before).items():
            if one_more:
                self.costs[name].one_more += seconds / _MORE_UNITS
            else:
                self.costs[name].seconds += seconds
        for name, pid in pids_of(self.cluster).items():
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


def _prepare_scripts(cluster: Cluster, folder: Path, objects: list[Object], size: int) -> dict[str, str]:
    """Write the files that a group of scripts uses, and return their environment."""
    command, variables = cluster._mk8s()  # noqa: SLF001
    names = [f"growth-{number}" for number in range(size)]
    (folder / "objects.json").write_bytes(b"\n".join(map(orjson.dumps, objects)))
    (folder / "contexts").write_bytes(orjson.dumps(rows.kubeconfig(names)))
    program = folder / "bin" / _COMMAND
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    program.chmod(0o700)
    return variables | {
        "PATH": f"{program.parent}:{variables['PATH']}",
        "FILE": str(folder / "objects.json"),
        "CONTEXTS": str(folder / "contexts"),
        "NAMES": " ".join(names),
        "SIZE": str(size),
        "CLUSTER": cluster.home.name,
        "PORT": str(free_port()),
        "NO_PROXY": "127.0.0.1",
    }


def _scripts(meter: Meter, group: Object, size: int) -> dict[str, dict[str, Cost]]:
    """Run a group of scripts, and return each one's costs."""
    objects = [obj for number in range(size) for obj in rows.unit(group["beside"], number)] if "beside" in group else []
    Api(meter.cluster).create(objects)
    meter.rest()
    costs = {}
    with tempfile.TemporaryDirectory(prefix="growth-") as folder:
        variables = _prepare_scripts(meter.cluster, Path(folder), objects, size)
        for script in group["run"]:
            with meter.measuring():
                execute(["sh", "-ec", f"exec </dev/null; {script}"], variables, folder)
            costs[script] = meter.take()
    Api(meter.cluster).delete(objects)  # a script may have replaced the credentials
    return costs


def _growth(small: Cost, large: Cost) -> float:
    return large.seconds / max(small.seconds, _SMALLEST_COST)


def _report(title: str, small: dict[str, Cost], large: dict[str, Cost]) -> _Worst:
    """Print a row's components that did any work. Return the one that grows fastest."""
    print(title)
    for name, cost in sorted(large.items(), key=lambda item: -item[1].seconds):
        if cost.seconds >= _SMALLEST_COST:
            before = small[name]
            ratio = _growth(before, cost)
            figures = f"{before.seconds:8.2f}{cost.seconds:8.2f}{ratio:7.1f}{'!' if ratio > _MOST_GROWTH else ' '}"
            more = f"{before.one_more * 1e3:8.0f}{cost.one_more * 1e3:8.0f}" if title in rows.KINDS else ""
            mebibytes = "" if name == _COMMAND else f"{cost.mebibytes:7.0f}"
            print(f"  {name:22}{figures}{more:16}{mebibytes}")
    sys.stdout.flush()
    return max(
        _Worst(_growth(small[name], large[name]), title, name, small[name].seconds, large[name].seconds)
        for name in large
    )


def _worst_rows(results: list[_Worst], sizes: tuple[int, int]) -> tables.Samples:
    small, large = (f"CPU s at {size:,}" for size in sizes)
    samples = {}
    for each in sorted(results, reverse=True)[:_WORST_ROWS]:
        title = f"`{each.title}`".replace("|", r"\|") if _COMMAND in each.title else each.title
        samples[f"{title}: {each.component}"] = {small: [each.small], large: [each.large], "growth": [each.growth]}
    return samples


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
    tables.add_samples_option(parser)
    options = parser.parse_args()
    jobs: dict[str, Callable[..., None]] = {row: partial(_kind, row=row) for row in rows.KINDS}
    jobs |= {f"a pod's {row}": partial(_pod_list, row=row) for row in rows.POD_LISTS}
    jobs = {title: job for title, job in jobs.items() if options.only.search(title)}
    groups = [group for group in rows.COMMANDS if any(map(options.only.search, group["run"]))]
    if options.size < 1 or not (jobs or groups):
        parser.error("--size must be at least 1, and --only must match a row of benchmarks/growth/rows.yaml")

    sizes = options.size, _FACTOR * options.size
    results = []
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
            results.append(_report(title, *costs))
        for group in groups:
            small, large = (_scripts(meter, group, size) for size in sizes)
            results += [_report(script, small[script], large[script]) for script in group["run"]]
    worst = _worst_rows(results, sizes)
    print(f"\n{tables.table(worst)}")
    tables.save(worst, options.samples)
    if too_fast := [each.title for each in results if each.growth > _MOST_GROWTH]:
        print(f"These grow more than {_MOST_GROWTH} times:", *too_fast, sep="\n  ")
    return int(bool(too_fast))


if __name__ == "__main__":
    sys.exit(main())
