"""The record of ready workloads from before an operation, and the file that keeps one which was not verified."""

from collections import Counter
from pathlib import Path
from typing import Any, NotRequired, TypedDict

import orjson

from minik8s.cluster.state.home import Home
from minik8s.util.host import statefile

#: A journal's facts that hold a baseline until it is verified. The first counts only this machine's pods.
WORKLOADS = "workloads"
KUBELET_SWITCH = "kubelet-switch"
EVICTED = "evicted"


class Baseline(TypedDict):
    #: The number of ready pods, by the arguments with which ``mk8s why`` names their controller.
    ready: dict[str, int]
    #: The containers that will not survive. Until its kubelet reports, a pod's stored status still calls them ready.
    containers: list[str]
    #: The harmful conditions of each node that must gain none.
    conditions: NotRequired[dict[str, list[str]]]  # stored by <= 0.5.0 without them


def merged(earlier: Baseline | None, later: Baseline) -> Baseline:
    """Add to a record that is not verified yet. By now, its operation may have stopped pods and harmed nodes."""
    if not earlier:
        return later
    return {
        "ready": dict(Counter(earlier["ready"]) | Counter(later["ready"])),
        "containers": sorted({*earlier["containers"], *later["containers"]}),
        "conditions": later.get("conditions", {}) | earlier.get("conditions", {}),
    }


def keep(home: Home, before: Baseline | None, *, is_local: bool = False) -> None:
    """Add a record to those that later operations ask for. It ``is_local`` if it counts only this machine's pods."""
    file = home.unverified_workloads
    if before and before["ready"] and file.parent.is_dir():
        earlier = read(file)
        marks = earlier or {"failed": True, "of_operation": True, "local": is_local}
        statefile.write(file, orjson.dumps({**marks, **merged(earlier, before)}))


def keep_among(home: Home, facts: dict[str, Any]) -> None:
    """Keep the baselines of a journal. Any container counts then, since its operation may have restarted none."""
    for fact in (WORKLOADS, KUBELET_SWITCH, EVICTED):
        if before := facts.get(fact):
            keep(home, before | {"containers": []}, is_local=fact == WORKLOADS)


def read(file: Path) -> Any:
    return orjson.loads(file.read_bytes()) if file.exists() else {}
