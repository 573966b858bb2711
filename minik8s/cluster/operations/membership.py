"""Adds, removes and reboots the nodes of a running cluster (``mk8s node``)."""

from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Settings, Spec


def scale_up(spec: Spec, count: int) -> tuple[int, Settings]:
    """Compute the spec changes that grow a cluster to ``count`` nodes, reusing the names of removed nodes first.

    Return the new ``Spec.nodes``, which counts removed nodes too, and a settings update that lists the nodes that
    stay removed.
    """
    missing = count - len(spec.node_names)
    removed = spec.settings.get("removed", [])
    return spec.nodes + max(0, missing - len(removed)), {"removed": removed[missing:]} if removed else {}


def running(home: Home) -> Spec:
    """Return the spec of a cluster whose supervisor runs on this host, which created it. Raises ClusterError."""
    provider = provider_of(home)
    provider.require_joinable()
    return provider.spec


def enter(home: Home, node: str, command: list[str]) -> int:
    """Run a command or a shell on a node, as :meth:`Provider.enter` does."""
    provider = provider_of(home)
    if node not in provider.spec.node_names:
        known = ", ".join(provider.spec.node_names) or "none at all"
        raise ClusterError(f"cluster {home.name} has no node {node} on this machine, but {known}")
    if not provider.is_running():
        raise ClusterError(f"cluster {home.name} does not run: {provider.start_command}")
    return provider.enter(node, command)


async def is_unreachable_remote(home: Home, node: str) -> bool:
    """Return True for a joined host's node that is not Ready, False for a local node.

    Raises ClusterError if the node does not exist, runs the control plane, or is on another host and Ready.
    """
    from minik8s.apimachinery import hollow, meta

    nodes = {meta.name(obj): obj for obj in await _list(home, "nodes")}
    if node in nodes and hollow.LABEL in meta.labels(nodes[node]):
        raise ClusterError(
            f"{node} is a hollow node: set their number with mk8s up --name {home.name} --hollow-nodes N"
        )
    nodes = {name: obj for name, obj in nodes.items() if hollow.LABEL not in meta.labels(obj)}
    if node not in nodes:
        raise ClusterError(f"cluster {home.name} has no node {node}, but {', '.join(sorted(nodes)) or 'none at all'}")
    provider = provider_of(home)
    if node in provider.spec.node_names:
        provider.require_removable(node)
        return False
    if meta.condition_is_true(nodes[node], "Ready"):
        raise ClusterError(f"{node} is on another machine and still running: run mk8s down there to remove it")
    return True


async def volumes(home: Home, node: str) -> list[str]:
    """List the claims whose PersistentVolumes are stored only on this node."""
    return sorted(_claim(volume) for volume in await _list(home, "persistentvolumes") if _is_pinned_to(volume, node))


async def _list(home: Home, resource: str) -> list[dict[str, Any]]:
    from minik8s.kubeclient import Client, Config

    async with Client(Config.load(str(provider_of(home).kubeconfig)), user_agent="mk8s-node") as client:
        return list((await client.resource("v1", resource).list())["items"])


def _is_pinned_to(volume: dict[str, Any], node: str) -> bool:
    required = (volume["spec"].get("nodeAffinity") or {}).get("required") or {}
    for term in required.get("nodeSelectorTerms") or ():
        for expression in term.get("matchExpressions") or ():
            if expression["key"] == "kubernetes.io/hostname" and expression.get("values") == [node]:
                return True
    return False


def _claim(volume: dict[str, Any]) -> str:
    claim = volume["spec"].get("claimRef") or {}
    return f"{claim['namespace']}/{claim['name']}" if claim else str(volume["metadata"]["name"])


def remove(home: Home, node: str) -> None:
    """Remove a drained local node: its processes, containers, network, directory and credentials."""
    with home.locked(lambda: None):
        provider = provider_of(home)
        provider.require_resizable()
        provider.require_removable(node)
        provider.remove_node(node)


def reboot(home: Home, node: str) -> None:
    """Simulate a node's power cycle: kill its processes and containers, and let them be restarted."""
    provider = provider_of(home)
    provider.require_resizable()
    provider.reboot(node)


async def delete_node(home: Home, node: str) -> None:
    """Delete a Node object, this host's route to its pods, and the node's etcd member if it has one."""
    from minik8s.kubeclient import ApiError, Client, Config

    spec = provider_of(home).spec
    if "store" in spec.settings:
        from minik8s.cluster.machines import store

        await store.remove(home, f"https://127.0.0.1:{spec.port(f'{spec.members[0]}/client')}", node)
    async with Client(Config.load(str(provider_of(home).kubeconfig)), user_agent="mk8s-node") as client:
        nodes = client.resource("v1", "nodes")
        try:
            await nodes.delete(node)
        except ApiError as error:
            if not error.not_found:
                raise
        remaining = (await nodes.list())["items"]
    if spec.bridged:
        provider_of(home).in_network(lambda: network.sync_routes(spec, remaining))
