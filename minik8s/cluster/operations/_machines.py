"""Lists the machines of a cluster with their nodes and store members, and counts how many more may fail."""

import asyncio
from dataclasses import dataclass, field

from minik8s.cluster.machines import controlplanes, storepeers
from minik8s.cluster.planning import machine
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import ApiError, Client, TransportError

CONTROL_PLANE = "control-plane"
UP = "up"
_TIMEOUT = 5.0


@dataclass
class Machine:
    """One machine in the output of ``mk8s status``.

    - ``ready`` says that its API server is, or on a worker its node.
    - ``members`` maps its store members to ``up``, ``down``, ``learner`` or ``removed``. Workers cannot see those.
    """

    name: str
    role: str
    address: str
    ready: bool
    nodes: list[str]
    members: dict[str, str] = field(default_factory=dict)


async def survey(
    home: Home, spec: Spec, client: Client, nodes: list[tuple[str, str, bool]]
) -> tuple[list[Machine], int | None]:
    """Return the machines, and how many control planes may fail; None where this machine cannot see the store.

    ``nodes`` has each node's name, address and readiness.
    """
    planes = await controlplanes.listed(client)
    readiness = asyncio.gather(*(is_serving(client, plane) for plane in planes))
    states = await _member_states(home, spec) if machine.members(spec) else {}
    machines = []
    for plane, is_ready in zip(planes, await readiness, strict=True):
        members = {name: states.get(name, "removed") for name in plane.members} if states else {}
        machines.append(Machine(plane.name, CONTROL_PLANE, plane.address, is_ready, plane.nodes, members))
    claimed = {node for plane in planes for node in plane.nodes}
    for name, address, is_ready in nodes:
        if name not in claimed:
            machines.append(Machine(name, "worker", address, is_ready, [name]))
    if not planes or not (states or "store-elsewhere" in spec.settings):
        return machines, None
    return machines, spare(machines, list(states.values()))


def spare(machines: list[Machine], members: list[str]) -> int:
    """Count the control planes that may fail, whichever they are. ``members`` has the state of every store member."""
    planes = [entry for entry in machines if entry.role == CONTROL_PLANE]
    spare_servers = max(0, sum(plane.ready for plane in planes) - 1)
    if not members:
        return spare_servers
    quorum = (len(members) - members.count("learner")) // 2 + 1
    votes = sorted((list(plane.members.values()).count(UP) for plane in planes), reverse=True)
    return sum(members.count(UP) - sum(votes[:lost]) >= quorum for lost in range(1, spare_servers + 1))


async def is_serving(client: Client, plane: controlplanes.ControlPlane) -> bool:
    """Return whether a control plane's API server is ready."""
    try:
        async with asyncio.timeout(_TIMEOUT), Client(client.config._replace(server=plane.server)) as direct:
            await direct.request("GET", "/readyz")
    except (ApiError, TransportError, TimeoutError):
        return False
    return True


async def _member_states(home: Home, spec: Spec) -> dict[str, str]:
    live = await storepeers.with_quorum(home, machine.store_urls(spec) + storepeers.load(home).others)
    if live is None:
        return {}
    urls = [url for member in live.members for url in member.get("clientURLs", ())]
    answering = {view.member for view in await storepeers.views(home, urls) if view.cluster == live.cluster}
    states = {}
    for member in live.members:
        state = UP if member["ID"] in answering else "down"
        states[member.get("name") or member["ID"]] = "learner" if member.get("isLearner") else state
    return states
