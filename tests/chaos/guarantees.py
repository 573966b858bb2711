"""The guarantees that must hold after recovery and after ``down``. Each check yields a sentence per violation."""

from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from minik8s.kubelet.cri.native.places import cgroup_key
from tests import host
from tests.chaos import load
from tests.chaos.machines import ChaosHost


def _ready(thing: dict[str, Any]) -> bool:
    conditions = thing["status"].get("conditions", [])
    return any(c["type"] == "Ready" and c["status"] == "True" for c in conditions)


def unsettled(machines: list[ChaosHost], jobs: int) -> list[str]:
    """List the ways in which the cluster differs from its desired state."""
    return [*_machines(machines), *_pods(machines[0]), *_jobs(machines[0], jobs)]


def _machines(machines: list[ChaosHost]) -> Iterator[str]:
    for machine in machines:
        status = machine.status()
        if not status["healthy"]:
            sick = [f"{row['name']}: {row['health']}" for row in status["processes"] if row["health"] != "ok"]
            yield f"Every machine is healthy once it is mended, but {machine.name} is not: {sick + status['problems']}."
    for node in machines[0].get("nodes")["items"]:
        if not _ready(node):
            yield f"Every node is Ready once it is mended, but {node['metadata']['name']} is not."


def _pods(machine: ChaosHost) -> Iterator[str]:
    pods = [pod for pod in machine.get("pods")["items"] if pod["metadata"]["labels"]["app"] in ("web", "data")]
    alive = [pod for pod in pods if pod["status"].get("phase") not in ("Failed", "Succeeded")]
    running = Counter(c.rpartition(load.MARK)[2] for c in host.commands().values() if load.MARK in c)
    for app, wanted in (("web", load.WEB), ("data", load.DATA)):
        mine = [pod for pod in alive if pod["metadata"]["labels"]["app"] == app]
        if len(mine) != wanted:
            yield f"{app} has as many pods as its replicas say, but there are {len(mine)} and not {wanted}."
        for pod in mine:
            if not _ready(pod) or "deletionTimestamp" in pod["metadata"]:
                yield f"Every pod is Ready, but {pod['metadata']['name']} on {pod['spec'].get('nodeName')} is not."
        if running[f"-{app}"] != wanted:
            yield f"Every pod of {app} runs once, but {running[f'-{app}']} processes run for {wanted} pods."


def _jobs(machine: ChaosHost, wanted: int) -> Iterator[str]:
    jobs = machine.get("jobs")["items"]
    if len(jobs) < wanted:  # there may be one more, whose create was not acknowledged
        yield f"Every Job that was accepted exists, but there are {len(jobs)} and not {wanted}."
    for job in jobs:
        if job["status"].get("succeeded") != load.JOBS:
            yield f"Every Job completes, but {job['metadata']['name']} is at {job['status']}."


def lost(machines: list[ChaosHost], acknowledged: list[str]) -> Iterator[str]:
    """Yield a violation for each API server that lacks an acknowledged write."""
    for machine in machines:
        there = {found["metadata"]["name"] for found in machine.get("configmaps")["items"]}
        gone = [name for name in acknowledged if name not in there]
        if gone:
            yield f"A write that was acknowledged stays, but {machine.name} lacks {len(gone)}, as {gone[:3]}."
    for number in range(load.DATA):
        name = f"data-{number}"
        starts = machines[0].kubectl_run("exec", name, "--", "cat", "/data/starts", check=False).stdout.split()
        if set(starts) != {name}:
            yield f"A volume stays with its pod, but that of {name} holds {starts}."


def traces(machines: list[ChaosHost]) -> dict[str, set[str]]:
    """Collect the host resources that clusters may leave behind, by kind."""
    folder = str(machines[0].parent.parent)
    keys = [cgroup_key(str(machine.home.node(node))) for machine in machines for node in ("node-1", machine.name)]
    mounts = Path("/proc/self/mountinfo").read_text().splitlines()
    return {
        "process": {f"{pid} {c}" for pid, c in host.commands().items() if load.MARK in c or folder in c},
        "mount": {line.split()[4] for line in mounts if folder in line},
        "network namespace": {f.name for m in machines for f in Path("/run/netns").glob(f"mk8s*-{m.name}-*")},
        "cgroup": host.cgroups(*keys),
        "packet-filter rule, address or route": {
            f"{m.name}: {line}" for m in machines for line in m.traces().splitlines()
        },
    }


def left_behind(before: dict[str, set[str]], after: dict[str, set[str]]) -> Iterator[str]:
    for kind, there in after.items():
        for trace in sorted(there - before[kind]):
            yield f"down leaves no {kind}, but there is {trace}."
