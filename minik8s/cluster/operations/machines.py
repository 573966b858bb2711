"""Lists the machines of a cluster with their nodes and store members, and says how many may fail or are awaited."""

import asyncio
import ssl
import time
from dataclasses import dataclass, field
from email.utils import parsedate_to_datetime
from urllib.parse import urlsplit

from minik8s.api import clockskew, hollow
from minik8s.cluster.machines import controlplanes, storepeers
from minik8s.cluster.planning import apibalancer, machine
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import ExternalStore
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.kubeclient.config.kubeconfigfile import ConfigError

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
    if not planes or not (states or isinstance(spec.store, ExternalStore)):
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
    except ApiError, TransportError, TimeoutError:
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


async def awaited(home: Home, spec: Spec) -> str:
    """Name the machines without which this one cannot become usable; empty if enough of them answer."""
    if not spec.role.runs_control_plane:
        return await _awaited_servers(home, spec)
    others = storepeers.load(home).others
    own = len(machine.members(spec))
    needed = (own + len(others)) // 2 + 1 - own
    if not others or needed <= 0:
        return ""
    answering = {view.url for view in await storepeers.views(home, others)}
    if len(answering) >= needed or await storepeers.with_quorum(home, [*machine.store_urls(spec), *answering]):
        return ""
    silent = ", ".join(str(urlsplit(url).hostname) for url in others if url not in answering)
    quorum = f"{needed - len(answering)} of the store's members at {silent}, to have a quorum"
    return f"{quorum}: {storepeers.reset_advice(home)}"


async def _awaited_servers(home: Home, spec: Spec) -> str:
    file = apibalancer.servers_file(home)
    known = file.read_text(errors="replace").split() if file.exists() else []
    servers = sorted({urlsplit(spec.joined.server).netloc, *known})

    async def is_absent(server: str) -> bool:
        """Waiting does not help against bad credentials, which the start repairs or reports."""
        try:
            config = Config.load(str(home.own_kubeconfig))._replace(server=f"https://{server}")
            async with asyncio.timeout(_TIMEOUT), Client(config) as client:
                await client.request("GET", "/readyz")
        except ApiError as error:
            return error.code >= 500
        except (TransportError, TimeoutError) as error:
            return not isinstance(error.__cause__, ssl.SSLError)
        except ConfigError, ssl.SSLError:
            pass
        return False

    for answer in asyncio.as_completed([is_absent(server) for server in servers]):
        if not await answer:
            return ""
    return f"a control plane to be ready at {' or '.join(servers)}"


async def clock_problems(spec: Spec, client: Client) -> list[str]:
    """Name the machines whose clocks differ. A worker may not list Leases, and compares its own with the API's."""
    if spec.role.runs_control_plane:
        nodes = await client.resource("v1", "nodes").list(label_selector=f"!{hollow.LABEL}")
        leases = await client.resource("coordination.k8s.io/v1", "leases").list(clockskew.LEASES)
        skews = clockskew.of_nodes(nodes["items"], leases["items"])
        return [
            f"by its last heartbeat, the clock of {node} is {skew}; {clockskew.REMEDY}" for node, skew in skews.items()
        ]
    date = (await client.request("GET", "/version")).headers.get("date")
    skew = date and clockskew.describe(time.time() - parsedate_to_datetime(date).timestamp(), "the API server")
    return [f"this machine's clock is {skew}; {clockskew.REMEDY}"] if skew else []
