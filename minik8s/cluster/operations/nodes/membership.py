"""The steps that remove and reboot a running cluster's nodes, and that remove its machines."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any

from minik8s.api import hollow
from minik8s.apimachinery import meta
from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.machines import controlplanes, store, storepeers
from minik8s.cluster.operations.machines import is_serving
from minik8s.cluster.planning import machine
from minik8s.cluster.processes import control
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Bridged, Joined
from minik8s.kubeclient import ApiError, Client, Config, TransportError
from minik8s.util.errors import error_text

if TYPE_CHECKING:
    from minik8s.cluster.machines.controlplanes import ControlPlane

_LEAVE_TIMEOUT = 15.0


def scale_up(spec: Spec, count: int) -> tuple[int, ClusterConfig]:
    """Compute the spec changes that grow a cluster to ``count`` nodes, reusing the names of removed nodes first.

    Return the new ``Spec.nodes``, which counts removed nodes too, and a settings update that lists the nodes that
    stay removed.
    """
    missing = count - len(spec.node_names)
    removed = spec.config.removed_nodes
    update = ClusterConfig()
    if removed:
        update.removed_nodes = removed[missing:]
    return spec.nodes + max(0, missing - len(removed)), update


def running(home: Home) -> Spec:
    """Return the spec of a cluster whose supervisor runs on this host, which created it. Raises ClusterError."""
    provider = provider_of(home)
    provider.nodes.require_joinable()
    return provider.spec


async def is_unreachable_remote(home: Home, node: str, *, may_be_gone: bool = False) -> bool:
    """Return True for a lost machine, by its name or that of a node, and False for a local node.

    Raises ClusterError if the cluster needs it, if its machine still runs, or if it is unknown and not
    ``may_be_gone``.
    """
    nodes = {meta.name(obj): obj for obj in await listed(home, "nodes")}
    if node in nodes and hollow.LABEL in meta.labels(nodes[node]):
        raise ClusterError(
            f"{node} is a hollow node: set their number with mk8s up --name {home.name} --hollow-nodes N"
        )
    nodes = {name: obj for name, obj in nodes.items() if hollow.LABEL not in meta.labels(obj)}
    provider = provider_of(home)
    if node in provider.spec.node_names and isinstance(provider.spec.role, Joined):
        raise ClusterError(f"{node} is this machine: mk8s down --name {home.name} --leave takes it out of the cluster")
    if node in provider.spec.node_names:
        provider.nodes.require_removable(node)
        return False
    async with _admin(home) as client:
        plane = await _other_control_plane(client, provider.spec, node)
        if node not in nodes and plane is None and not may_be_gone:
            known = ", ".join(sorted(nodes)) or "none at all"
            raise ClusterError(f"cluster {home.name} has no node {node}, but {known}")
        its_nodes = [nodes[name] for name in (plane.nodes if plane else [node]) if name in nodes]
        is_ready = any(meta.condition_is_true(obj, "Ready") for obj in its_nodes)
        if is_ready or (plane and await is_serving(client, plane)):
            command = f"mk8s down --name {home.name} --purge" if plane and plane.bridged else "mk8s down --leave"
            raise ClusterError(
                f"{node} is on another machine and still running: run {command} there to remove that machine. "
                "If it is off, wait until its nodes are NotReady"
            )
    return True


async def _other_control_plane(client: Client, spec: Spec, name: str) -> ControlPlane | None:
    """Return the control plane with this name or node, unless it is this machine."""
    others = [plane for plane in await controlplanes.listed(client) if plane.name != machine.name(spec)]
    return next((plane for plane in others if name in (plane.name, *plane.nodes)), None)


def _admin(home: Home) -> Client:
    return Client(Config.load(str(provider_of(home).kubeconfig)), user_agent="mk8s-node")


async def listed(home: Home, resource: str) -> list[dict[str, Any]]:
    async with _admin(home) as client:
        return list((await client.resource("v1", resource).list())["items"])


def remove(home: Home, node: str) -> None:
    """Remove a drained local node: its processes, containers, network, directory and credentials."""
    with home.locked(lambda: None):
        provider = provider_of(home)
        provider.nodes.require_resizable()
        provider.nodes.require_removable(node)
        provider.nodes.remove_node(node)


def reboot(home: Home, node: str) -> None:
    """Simulate a node's power cycle: kill its processes and containers, and let them be restarted."""
    provider = provider_of(home)
    provider.nodes.require_resizable()
    provider.faults.reboot(node)


async def delete_node(home: Home, node: str) -> list[str]:
    """Delete a Node and this host's route to its pods. If it is another control plane's, remove that whole machine:
    its store members, its other nodes and its entry. Return the names of what was removed. Repeating this is safe.
    """
    spec = provider_of(home).spec
    async with _admin(home) as client:
        plane = await _other_control_plane(client, spec, node)
        # A control plane that is stored by <= 0.2.0 has no entry. Numbered members are the first machine's.
        unlisted_members = [] if node.isdecimal() else [f"etcd-{node}"]
        members = await _remove_members(home, spec, list(plane.members) if plane else unlisted_members)
        nodes = plane.nodes if plane else [node]
        await _delete_nodes(client, nodes)
        if plane:
            await controlplanes.forget(client, plane.name)
    if isinstance(spec.network, Bridged):
        remaining = await listed(home, "nodes")
        provider_of(home).in_network(lambda: network.sync_routes(spec, remaining))
    return [*(f"store member {name}" for name in members), *(f"node/{name}" for name in nodes)]


async def _delete_nodes(client: Client, names: list[str]) -> None:
    for name in names:
        try:
            await client.resource("v1", "nodes").delete(name)
        except ApiError as error:
            if not error.not_found:
                raise


async def _remove_members(home: Home, spec: Spec, names: list[str]) -> list[str]:
    """Remove those of these members that the store has, through another if one has a quorum. Return their names."""
    if not spec.role.store_address or not spec.store.members:
        return []
    await storepeers.refresh(home, spec)
    local = machine.store_urls(spec)
    others = storepeers.load(home).others
    live = await storepeers.with_quorum(home, others if names == machine.members(spec) else local + others)
    if live is None:
        raise ClusterError(f"the store has no quorum: {storepeers.reset_advice(home)}")
    removed = [member for member in live.members if member.get("name") in names]
    for member in removed:
        await store.expel(home, live.url, member["ID"])
    return [member["name"] for member in removed]


async def other_control_planes(home: Home) -> list[str]:
    """List the control planes besides this machine. Raises ClusterError if they are silent, or have excluded it."""
    spec = Spec.load(home)
    record = storepeers.load(home)
    if reason := await storepeers.exclusion(home, record, await storepeers.views(home, record.others)):
        raise ClusterError(f"{reason}, so the cluster is left as it is")  # its names may be another machine's by now
    async with _leaving(home, spec) as client:
        names = [plane.name for plane in await controlplanes.listed(client) if plane.name != machine.name(spec)]
    await storepeers.refresh(home, spec)
    return names or storepeers.load(home).others  # stored by <= 0.2.0 without an entry


async def withdraw(home: Home) -> None:
    """Take this drained control plane out of the cluster: its nodes, its entry, and last its store members."""
    spec = Spec.load(home)
    if control.supervisor_alive(home):  # or these would register it again
        control.ask_once(home, {"do": "remove", "names": ["keeper", *(f"kubelet-{node}" for node in spec.node_names)]})
    async with _leaving(home, spec) as client:
        await _delete_nodes(client, spec.node_names)
        await controlplanes.forget(client, machine.name(spec))
    await _remove_members(home, spec, machine.members(spec))


@contextlib.asynccontextmanager
async def _leaving(home: Home, spec: Spec) -> AsyncIterator[Client]:
    try:
        async with asyncio.timeout(_LEAVE_TIMEOUT), _admin(home) as client:
            yield client
    except (ApiError, TransportError, TimeoutError) as error:
        raise ClusterError(
            f"cannot tell the cluster that this machine leaves ({error_text(error)}): "
            f"run mk8s node remove {machine.name(spec)} on another control plane"
        ) from None
