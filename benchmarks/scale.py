"""Runs upstream's density and load scenarios on hollow nodes, and judges them by upstream's SLOs.

    python -m benchmarks.scale                                    # both, at 100, 1,000 and 5,000 nodes: hours
    python -m benchmarks.scale --nodes 5000 --scenario density
    python -m benchmarks.scale --nodes 1000 --scenario density --kill

Both fill a new cluster with 30 pods a node, in one namespace for each 100 nodes. ``density`` uses Deployments of
1,000. ``load`` has ClusterLoader2's mix: half of the pods in Deployments of 5 and a quarter each in those of 30 and
250, with a Service for every second one; it then scales and rolls some. As upstream, the pod start SLO is judged on
further pods that are started five a second in the full cluster, and the API SLOs by the server's own histograms.
Those omit the wait for the server's event loop, so a client's timings must meet the SLOs too.

Results are printed as they come. The exit code is 1 if an SLO is missed or ``--kill`` finds a loss.
"""

import argparse
import asyncio
import gc
import math
import os
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import uvloop
from prometheus_client.parser import text_string_to_metric_families

from benchmarks import scale_kills, tables
from minik8s.cluster.processes.health import memory
from minik8s.cluster.progress import Progress
from minik8s.cluster.state import pidfile
from minik8s.kubeclient import Client, Config
from minik8s.scenario import ScenarioError, report
from minik8s.scenario.engine import Run
from minik8s.scenario.model import Scenario
from minik8s.scenario.results import StepResult, percentile
from minik8s.testing import Cluster

CALL_SLO = 1.0
POD_START_SLO = 5.0
LIST_SLO = 30.0
NODES_PER_NAMESPACE = 100
#: A p99 of fewer calls is only their maximum.
MIN_CALLS = 50
WATCHERS = 500
WATCHED_WRITES = 200
type Step = dict[str, Any]
#: Keeps a figure under its row's name, for ``--samples``.
type Record = Callable[[str, float], None]


class Usage(NamedTuple):
    """The CPU seconds and PSS bytes of each process at one time."""

    time: float
    cpu: dict[str, float]
    pss: dict[str, int]

    @property
    def mebibytes(self) -> float:
        return sum(self.pss.values()) / 2**20


def usage(cluster: Cluster) -> Usage:
    """Read the usage of the cluster's processes. The hollow kubelets count as one."""
    cpu = defaultdict[str, float](float)
    pss = defaultdict[str, int](int)
    for name in cluster.home.processes_recorded():
        if (record := pidfile.load(cluster.home.run / f"{name}.pid")) and record.alive:
            fields = Path(f"/proc/{record.pid}/stat").read_text().rpartition(")")[2].split()
            kind = "other" if name in ("supervisor", "guard") else name.rstrip("0123456789").removesuffix("-")
            cpu[kind] += (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
            pss[kind] += memory(record.pid)
    return Usage(time.monotonic(), dict(cpu), dict(pss))


def growth(before: Mapping[str, float], after: Mapping[str, float], *, per: float) -> dict[str, float]:
    """Return each process's increase between two readings, divided by ``per``."""
    return {name: (value - before.get(name, 0)) / per for name, value in after.items()}


def show(label: str, text: str) -> None:
    """Print one result at once."""
    print(f"  {label:<30}{text}", flush=True)


def show_by_process(label: str, values: dict[str, float], digits: int) -> None:
    """Print the total of a figure, and each process's part."""
    parts = ", ".join(f"{name} {value:.{digits}f}" for name, value in values.items() if name != "other")
    show(label, f"{sum(values.values()):.{digits}f}  ({parts})")


def show_cost(unit: str, count: int, before: Usage, after: Usage) -> None:
    """Print the CPU time and memory that each of ``count`` nodes or pods added, and the memory in all."""
    show_by_process(f"CPU ms per {unit}", growth(before.cpu, after.cpu, per=count / 1000), 2)
    show_by_process(f"KB per {unit}", growth(before.pss, after.pss, per=count * 1000), 1)
    show_by_process("PSS, MiB", {name: pss / 2**20 for name, pss in after.pss.items()}, 0)


def show_rest(before: Usage, after: Usage) -> float:
    """Print the cores that were in use between two readings, and return their sum."""
    cores = growth(before.cpu, after.cpu, per=after.time - before.time)
    show_by_process("cores at rest", cores, 3)
    return sum(cores.values())


def check_slo(record: Record, label: str, seconds: float, slo: float, note: str = "") -> bool:
    """Print a p99 against its SLO, and return whether it is met."""
    record(f"{label}, s (SLO: {slo:g})", seconds)
    met = seconds <= slo
    show(label, f"{seconds:.3f} s  {'meets' if met else 'MISSES'} the SLO of {slo:g} s  {note}")
    return met


# --- the scenarios


def fill_steps(name: str, pods: int, rate: float | None) -> list[Step]:
    """Return the steps that fill the cluster with about ``pods`` pods."""
    size = min(1000, pods)
    shares = {"saturation": (size, 1)} if name == "density" else {"big": (250, 4), "medium": (30, 4), "small": (5, 2)}
    steps = []
    for group, (replicas, divisor) in shares.items():
        count = max(1, pods // divisor // replicas)
        services = (count + 1) // 2 if name == "load" else 0
        steps.append(
            {"create": {"name": group, "count": count, "replicas": replicas, "services": services, "rate": rate}}
        )
    return steps


def scenario_of(name: str, nodes: int, fill: list[Step], options: argparse.Namespace) -> Scenario:
    """Return the scenario: the ``fill`` steps, a pause, a rest, the latency pods, and for ``load`` some changes."""
    latency = {"create": {"name": "latency", "count": options.latency_pods, "rate": 5}}
    changes = [{"scale": {"name": "medium", "replicas": 36}}, {"roll": {"name": "latency"}}] if name == "load" else []
    steps = [*fill, {"wait": f"{options.rest / 2}s"}, {"wait": f"{options.rest}s"}, latency, *changes]
    namespaces = math.ceil(nodes / NODES_PER_NAMESPACE)
    return Scenario.model_validate({"kind": "Scenario", "name": name, "namespaces": namespaces, "steps": steps})


async def measure(
    cluster: Cluster, client: Client, name: str, nodes: int, options: argparse.Namespace, record: Record
) -> bool:
    """Run one scenario, print what it cost, and return whether the SLOs were met."""
    fill = fill_steps(name, nodes * options.pods_per_node, options.rate)
    pods = sum(step["create"]["count"] * step["create"]["replicas"] for step in fill)
    readings = [usage(cluster)]
    progress = Progress()
    last_shown = time.monotonic()

    def show_progress(activity: str, done: int, total: int) -> None:
        nonlocal last_shown
        if time.monotonic() - last_shown > 30:
            last_shown = time.monotonic()
            progress.done(f"{done}/{total} {activity}, {sum(usage(cluster).pss.values()) >> 20} MiB")

    def finished(step: StepResult) -> None:
        readings.append(usage(cluster))
        if not step.title.startswith("wait"):
            show("step", f"{step.title}: {step.error or report.seconds(step.ended - step.began)}")
        steps_after_fill = len(readings) - 1 - len(fill)
        if steps_after_fill == 0 and not step.error:
            took = readings[-1].time - readings[0].time
            show(f"{pods} pods Running", f"{took:.1f} s, {pods / took:.0f} a second")
            record(f"{options.pods_per_node} pods a node are Running, s", took)
            record("pods started a second", pods / took)
        elif steps_after_fill == 1:  # the pause lets events and statuses catch up
            show_cost("pod", pods, readings[0], readings[-1])
            record(f"memory with {options.pods_per_node} pods a node, MiB", readings[-1].mebibytes)
        elif steps_after_fill == 2:
            record("cores in use at rest", show_rest(*readings[-2:]))

    run = Run(client, scenario_of(name, nodes, fill, options), on_progress=show_progress, on_step=finished)
    try:
        result = await run.execute(keep=True)
    finally:
        if options.reports and run.result.steps:
            (options.reports / f"{name}-{nodes}.html").write_text(report.render(run.result), encoding="utf-8")
    show_by_process("PSS at the end, MiB", {name: pss / 2**20 for name, pss in readings[-1].pss.items()}, 0)
    show("most nodes not Ready", str(max(sample.nodes_unready for sample in result.samples[1:])))
    met = [
        check_slo(
            record,
            "pod start p99",
            percentile(result.steps[len(fill) + 2].during(result.pod_starts), 99),
            POD_START_SLO,
        ),
        check_slo(
            record, "single calls p99, client", percentile([call.seconds for call in result.calls], 99), CALL_SLO
        ),
        check_slo(record, "lists p99, client", percentile([call.seconds for call in result.lists], 99), LIST_SLO),
        *await check_server_slos(client, record),
    ]
    return all(met)


async def check_server_slos(client: Client, record: Record) -> list[bool]:
    """Judge the slowest verb and resource by the API server's histograms, and one list of all pods."""
    began = time.monotonic()
    size = 0
    async for chunk in client.stream("/api/v1/pods", read_timeout=300):
        size += len(chunk)
    full_list_seconds = time.monotonic() - began
    buckets = defaultdict[tuple[str, str], dict[float, float]](lambda: defaultdict(float))
    for family in text_string_to_metric_families((await client.request("GET", "/metrics")).content.decode()):
        for sample in family.samples:
            labels = sample.labels
            if sample.name == "apiserver_request_duration_seconds_bucket" and labels["resource"]:
                resource = f"{labels['resource']}/{labels['subresource']}".removesuffix("/")
                buckets[labels["verb"], resource][float(labels["le"])] += sample.value

    calls = []
    lists = []
    for (verb, resource), counts in buckets.items():
        bound = min(le for le, count in counts.items() if count >= 0.99 * counts[math.inf])
        if verb == "LIST":
            lists.append((bound, f"{verb} {resource}"))
        elif verb in ("GET", "POST", "PUT", "PATCH", "APPLY", "DELETE") and counts[math.inf] >= MIN_CALLS:
            calls.append((bound, f"{verb} {resource}"))

    call_p99, slowest_call = max(calls)
    list_p99, slowest_list = max(lists)
    return [
        check_slo(record, "single calls p99, server", call_p99, CALL_SLO, f"(bucket bound; {slowest_call})"),
        check_slo(record, "lists p99, server", list_p99, LIST_SLO, f"(bucket bound; {slowest_list})"),
        check_slo(record, "one list of all pods", full_list_seconds, LIST_SLO, f"({size / 1e6:.0f} MB)"),
    ]


async def measure_watchers(cluster: Cluster, client: Client) -> None:
    """Print the API server's memory for each watcher of one ConfigMap, and its CPU time for each event sent to one."""
    maps = client.resource("v1", "configmaps")
    seen = [0] * WATCHERS
    await maps.create({"metadata": {"name": "watched"}, "data": {"text": "x" * 1000}}, "default")

    async def watch(index: int) -> None:
        async for _ in maps.watch(
            "default", resource_version="", field_selector="metadata.name=watched", bookmarks=False
        ):
            seen[index] += 1

    async def write(label: str, watchers: int) -> float:
        before = usage(cluster).cpu["apiserver"]
        for count in range(WATCHED_WRITES):
            await maps.patch("watched", {"data": {label: str(count)}}, "default")
            while watchers and min(seen) < count + 2:
                await asyncio.sleep(0.002)
        return usage(cluster).cpu["apiserver"] - before

    alone = await write("alone", 0)
    before = usage(cluster).pss["apiserver"]
    tasks = []
    try:
        async with asyncio.timeout(300):
            for index in range(WATCHERS):
                tasks.append(asyncio.create_task(watch(index)))
                while not seen[index]:
                    await asyncio.sleep(0.002)
            show("KB per watcher", f"{(usage(cluster).pss['apiserver'] - before) / 1000 / WATCHERS:.0f}")
            extra = await write("watched", WATCHERS) - alone
        show("CPU us per watcher and event", f"{extra * 1e6 / WATCHERS / WATCHED_WRITES:.0f}")
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


# --- a run


async def exercise(cluster: Cluster, name: str, nodes: int, options: argparse.Namespace, record: Record) -> bool:
    """Do all that the options ask of a cluster whose nodes are Ready. Return whether it passed."""
    async with Client(Config.load(str(cluster.kubeconfig)), user_agent="benchmark") as client:
        if name == "watchers":
            await measure_watchers(cluster, client)
            return True
        passed = name == "nodes" or await measure(cluster, client, name, nodes, options, record)
        show("restarts", str(scale_kills.restarts(cluster) or "none"))
        if options.kill:
            problems = await scale_kills.kill_during_churn(cluster, client, show)
            show("lost or doubled", "; ".join(problems) or "nothing")
            passed = passed and not problems
        return passed


def benchmark(name: str, nodes: int, empty: Usage, options: argparse.Namespace, samples: tables.Samples) -> bool:
    """Run one scenario in a new cluster. ``empty`` is the usage of a fresh cluster with one hollow node."""

    def record(row: str, figure: float) -> None:
        samples[row][f"{name}, {nodes:,} nodes"].append(figure)

    print(f"{name}, {nodes} nodes", flush=True)
    began = time.monotonic()
    settings = {"hollow": {"node-lease-duration-seconds": str(options.lease_duration or "")}}
    with Cluster(nodes=0, hollow_nodes=nodes, settings=settings) as cluster:
        ready = time.monotonic() - began
        record("from `mk8s up` until the nodes are Ready, s", ready)
        show("nodes Ready", f"{ready:.1f} s after the start of mk8s up")
        time.sleep(options.rest / 2)
        registered = usage(cluster)
        show_cost("node", nodes, empty, registered)
        record("memory without pods, MiB", registered.mebibytes)
        time.sleep(options.rest)
        show_rest(registered, usage(cluster))
        try:
            return uvloop.run(exercise(cluster, name, nodes, options, record))
        except ScenarioError as error:
            show("FAILED", f"{error}; restarts: {scale_kills.restarts(cluster) or 'none'}")
            return False


def main() -> int:
    """Run every scenario at every size."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, nargs="+", default=[100, 1000, 5000], help="cluster sizes")
    parser.add_argument(
        "--scenario",
        nargs="+",
        choices=("density", "load", "nodes", "watchers"),
        default=["density", "load"],
        help="nodes only registers them; watchers measures the cost of a watch",
    )
    parser.add_argument("--pods-per-node", type=int, default=30)
    parser.add_argument("--latency-pods", type=int, default=500, help="pods on which the pod start SLO is judged")
    parser.add_argument("--rate", type=float, help="pods to create a second (default: as fast as the cluster can)")
    parser.add_argument("--lease-duration", type=int, help="seconds; upstream has 40 (default: more above 2,000 nodes)")
    parser.add_argument("--rest", type=float, default=20, help="seconds over which the CPU at rest is measured")
    parser.add_argument("--kill", action="store_true", help="at the end, kill each process during churn")
    parser.add_argument("--reports", type=Path, help="directory for an HTML report of each run")
    tables.add_samples_option(parser)
    options = parser.parse_args()
    if min(*options.nodes, options.pods_per_node, options.latency_pods, options.rest) <= 0:
        parser.error("--nodes, --pods-per-node, --latency-pods and --rest must be positive")
    if options.reports:
        options.reports.mkdir(parents=True, exist_ok=True)
    gc.set_threshold(100_000, 50, 100)  # a pause of this process would count as the cluster's latency
    with Cluster(nodes=0, hollow_nodes=1) as cluster:
        time.sleep(2)
        empty = usage(cluster)
    samples = tables.new_samples()
    results = [benchmark(name, nodes, empty, options, samples) for nodes in options.nodes for name in options.scenario]
    tables.save(samples, options.samples)
    return 0 if all(results) else 1


if __name__ == "__main__":
    try:
        raise SystemExit(main())
    except KeyboardInterrupt:
        raise SystemExit(130) from None
