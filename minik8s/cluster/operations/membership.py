"""Adds, removes and reboots the nodes of a running cluster (``mk8s node``)."""

import signal
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.planning.parts import NODE_COMPONENTS
from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Provider
from minik8s.cluster.providers.registry import compose_provider, host_provider, provider_of
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.inventory import Inventory
from minik8s.cluster.state.spec import Settings, Spec

#: The position of the node's name in an entry of the setting ``published``.
_PUBLISHED_NODE = 3


def scale_up(spec: Spec, count: int) -> tuple[int, Settings]:
    """Compute the spec changes that grow a cluster to ``count`` nodes, reusing the names of removed nodes first.

    Return the new ``Spec.nodes``, which counts removed nodes too, and a settings update that lists the nodes that
    stay removed.
    """
    missing = count - len(spec.node_names)
    removed = spec.settings.get("removed", [])
    return spec.nodes + max(0, missing - len(removed)), {"removed": removed[missing:]} if removed else {}


def shrinkable(home: Home) -> Provider:
    """Return the provider of a cluster whose nodes can be removed from here. Raises ClusterError."""
    if provider := compose_provider(home):
        provider.require_running()
        provider.project.require_compose()
        if len(provider.spec.node_names) == 1:
            raise ClusterError("a Compose cluster needs one node: add another first, with mk8s node add")
        return provider
    return host_provider(home, running(home))


def running(home: Home) -> Spec:
    """Return the spec of a cluster whose supervisor runs on this host, which created it. Raises ClusterError."""
    spec = provider_of(home).spec
    if "compose" in spec.settings:
        raise ClusterError(
            f"cluster {home.name} runs under Compose, whose network no other machine reaches; "
            "for another node, use: mk8s node add"
        )
    if "joined" in spec.settings:
        raise ClusterError("this machine joined the cluster: run this command on the first machine")
    if not control.supervisor_alive(home):
        raise ClusterError(f"cluster {home.name} does not run: mk8s up --name {home.name}")
    return spec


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
    from minik8s.kubeclient import Client, Config

    async with Client(Config.load(str(provider_of(home).kubeconfig)), user_agent="mk8s-node") as client:
        node_list = await client.resource("v1", "nodes").list()
    nodes = {meta.name(obj): obj for obj in node_list["items"]}
    if node in nodes and hollow.LABEL in meta.labels(nodes[node]):
        raise ClusterError(
            f"{node} is a hollow node: set their number with mk8s up --name {home.name} --hollow-nodes N"
        )
    nodes = {name: obj for name, obj in nodes.items() if hollow.LABEL not in meta.labels(obj)}
    if node not in nodes:
        raise ClusterError(f"cluster {home.name} has no node {node}, but {', '.join(sorted(nodes)) or 'none at all'}")
    spec = provider_of(home).spec
    if node in spec.node_names:
        _refuse_control_plane(spec, node)
        return False
    if meta.condition_is_true(nodes[node], "Ready"):
        raise ClusterError(f"{node} is on another machine and still running: run mk8s down there to remove it")
    return True


def _refuse_control_plane(spec: Spec, node: str) -> None:
    if "layout" in spec.settings:
        from minik8s.cluster.planning import _kubeadm as plan

        if node == plan.control_plane(spec):
            raise ClusterError(f"{node} runs the control plane and holds the store, so it cannot be removed")


async def volumes(home: Home, node: str) -> list[str]:
    """List the claims whose PersistentVolumes are stored only on this node."""
    from minik8s.kubeclient import Client, Config

    async with Client(Config.load(str(provider_of(home).kubeconfig)), user_agent="mk8s-node") as client:
        listed = await client.resource("v1", "persistentvolumes").list()
    return sorted(_claim(volume) for volume in listed["items"] if _is_pinned_to(volume, node))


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
        if provider := compose_provider(home):
            provider.remove_node(node)
            return
        spec = running(home)
        _refuse_control_plane(spec, node)
        provider_of(home).in_network(lambda: _remove(home, spec, node))


def _remove(home: Home, spec: Spec, node: str) -> None:
    from minik8s.cluster.operations import down

    spec.settings["removed"] = [name for name in spec.all_node_names if name not in spec.node_names or name == node]
    if "published" in spec.settings:
        spec.settings["published"] = [
            mapping for mapping in spec.settings["published"] if mapping[_PUBLISHED_NODE] != node
        ]
    spec.save(home)
    control.ask_once(home, {"do": "reload"})
    problems = down.wait_for_pod_removal(down.start_removing_pods(spec, home, [node]))
    if spec.bridged:
        network.remove_node(spec, node)
    if problems:
        raise ClusterError("not everything could be removed: " + "; ".join(problems))
    for note in Inventory(home).remove(f"nodes/{node}") + Inventory(home).remove(f"nodefs/{node}"):
        Progress().note(note)
    for file in (*home.pki.glob(f"kubelet-{node}.*"), *home.pki.glob(f"kubelet-{node}-server.*")):
        file.unlink()
    for name in ("kubelet", "proxy"):
        (home.kubeconfigs / f"{name}-{node}").unlink(missing_ok=True)


def reboot(home: Home, node: str) -> None:
    """Simulate a node's power cycle: kill its processes and containers, and let the supervisor restart them."""
    from minik8s.cluster.operations import down

    if provider := compose_provider(home):
        provider.reboot(node)
        return
    spec = running(home)
    supervisor = pidfile.load(home.run / "supervisor.pid")
    assert supervisor
    supervisor.kill(signal.SIGSTOP)  # or it would restart the kubelet before its containers are removed
    try:
        for part in NODE_COMPONENTS:
            if record := pidfile.load(home.run / f"{part}-{node}.pid"):
                record.kill(signal.SIGKILL)
        problems = provider_of(home).in_network(
            lambda: down.wait_for_pod_removal(down.start_removing_pods(spec, home, [node]))
        )
    finally:
        supervisor.kill(signal.SIGCONT)
    if problems:
        raise ClusterError("; ".join(problems))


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
