"""Zone hints for a Service with ``service.kubernetes.io/topology-mode: Auto``.

Each zone gets a share of the ready endpoints that matches its share of the nodes' CPUs, its own endpoints first.
Upstream: ``k8s.io/endpointslice/topologycache``.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Iterable

from minik8s.apimachinery import meta, quantity, v1

ZONE = "topology.kubernetes.io/zone"
_MODE = "service.kubernetes.io/topology-mode"
_OLDER_MODE = "service.kubernetes.io/topology-aware-hints"
_CONTROL_PLANE_LABELS = frozenset({"node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"})
#: An endpoint may get this many times its even share of the traffic.
_MAX_LOAD = 1.2


class NoHints(Exception):
    """The endpoints cannot be divided among the zones. The text is that of upstream's event."""


def is_auto(service: v1.Service) -> bool:
    annotations = meta.annotations(service)
    return annotations.get(_OLDER_MODE, annotations.get(_MODE)) in ("Auto", "auto")


def capacity(node: v1.Node) -> tuple[str, int] | None:
    """Return a node's zone and allocatable millicores, or None if it is not expected to have clients."""
    labels = meta.labels(node)
    if not _CONTROL_PLANE_LABELS.isdisjoint(labels) or not meta.condition_is_true(node, "Ready"):
        return None
    return labels.get(ZONE, ""), quantity.milli((node["status"].get("allocatable") or {}).get("cpu", 0))


def add_hints(endpoints: list[v1.Endpoint], nodes: Iterable[v1.Node]) -> None:
    """Give each of these ready endpoints of one address type a hint. Raises NoHints, and then changes none."""
    shares = _shares(len(endpoints), nodes)
    minimums = {zone: math.ceil(share / _MAX_LOAD) for zone, share in shares.items()}
    counts = f"({len(endpoints)} endpoints, {len(shares)} zones)"
    if len(shares) > len(endpoints):
        raise NoHints(f"Insufficient number of endpoints {counts}")
    if sum(minimums.values()) > len(endpoints):
        reason = "Unable to allocate minimum required endpoints to each zone without exceeding overload threshold"
        raise NoHints(f"{reason} {counts}")
    if not all(entry.get("zone") for entry in endpoints):
        raise NoHints("One or more endpoints do not have a zone specified")

    serving: dict[str, list[v1.Endpoint]] = defaultdict(list, {zone: [] for zone in shares})
    for entry in sorted(endpoints, key=lambda entry: entry["addresses"]):  # so that every sync decides alike
        serving[entry["zone"]].append(entry)
    while move := _next_move({zone: len(entries) for zone, entries in serving.items()}, shares, minimums):
        giver, receiver = move
        serving[receiver].append(serving[giver].pop())
    for zone, entries in serving.items():
        for entry in entries:
            entry["hints"] = {"forZones": [{"name": zone}]}


def _shares(total: int, nodes: Iterable[v1.Node]) -> dict[str, float]:
    """Divide ``total`` among the zones by their CPUs."""
    capacities = list(filter(None, map(capacity, nodes)))
    millicores: Counter[str] = Counter()
    for zone, cpu in capacities:
        millicores[zone] += cpu
    if len(millicores) < 2 or not all(zone and cpu for zone, cpu in capacities):
        raise NoHints("Insufficient Node information: allocatable CPU or zone not specified on one or more nodes")
    return {zone: total * cpu / millicores.total() for zone, cpu in sorted(millicores.items())}


def _next_move(counts: dict[str, int], shares: dict[str, float], minimums: dict[str, int]) -> tuple[str, str] | None:
    """Return the zones from and to which one endpoint should be lent, or None if they are balanced."""
    surplus = {zone: count - shares.get(zone, 0) for zone, count in counts.items()}
    givers = [zone for zone, count in counts.items() if count > minimums.get(zone, 0)]
    if not givers:
        return None
    giver = max(givers, key=surplus.__getitem__)
    overloaded = [zone for zone in shares if counts[zone] < minimums[zone]]
    receiver = min(overloaded or shares, key=surplus.__getitem__)
    is_unused = giver not in shares  # its zone has no clients
    # A move to another zone must gain more than a rounding does.
    is_worthwhile = surplus[giver] - surplus[receiver] >= 1.5
    return (giver, receiver) if overloaded or is_unused or is_worthwhile else None
