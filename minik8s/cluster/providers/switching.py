"""The steps that ``mk8s up`` adds when components change between ours and upstream's."""

import sys
from typing import TYPE_CHECKING

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.planning import addonpods
from minik8s.cluster.planning.parts import NODE_COMPONENTS
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.processes import control
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import teardown
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.inventory import Inventory
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import ApiError, ResourceClient
from minik8s.util.host import programs
from minik8s.util.linux import nfttrial
from minik8s.util.linux.nftables import Nftables

if TYPE_CHECKING:
    from minik8s.apimachinery.meta import Object
    from minik8s.kubeclient import Client

_ADDON_KINDS = {"storage": "StorageClass", "ingress": "IngressClass", "dns": "Service"}
_PLURALS = {"StorageClass": "storageclasses", "IngressClass": "ingressclasses"}


def vacate_nodes(before: Spec, spec: Spec, home: Home, progress: Progress) -> None:
    """Clear the nodes whose kubelet or proxy changes between ours and upstream's of what the other cannot take over.

    For a kubelet, that is all of the node. Its pods stay bound, and start again as after a reboot.
    """
    nodes = _changed(before, spec, "kubelet")
    proxies = _changed(before, spec, "proxy")
    names = [f"{component}-{node}" for node in nodes for component in NODE_COMPONENTS]
    names += [f"proxy-{node}" for node in proxies if node not in nodes]
    if control.supervisor_alive(home):
        control.ask_once(home, {"do": "remove", "names": names})
    for name in names:
        if record := pidfile.load(home.run / f"{name}.pid"):
            record.kill()
            (home.run / f"{name}.pid").unlink(missing_ok=True)
    for node in proxies:
        _delete_nftables_tables(before.namespace(node))
    teardown.require_removed(teardown.wait_for_pod_removal(teardown.start_removing_pods(before, home, nodes)))
    for node in nodes:
        Inventory(home).unmount(f"nodes/{node}")
        network.remove_node(before, node)
        progress.note(
            f"{node} changes its kubelet and its runtime: its pods start again with empty emptyDirs, "
            "and images have to be loaded again"
        )


def _changed(before: Spec, spec: Spec, component: str) -> list[str]:
    changed = set(selection.nodes_with(before, component)) ^ set(selection.nodes_with(spec, component))
    return [node for node in before.node_names if node in changed]


def _delete_nftables_tables(namespace: str) -> None:
    """Delete the tables of a proxy in nftables mode, if any: ours and upstream's declare the same sets differently."""
    if (network.NETNS / namespace).exists() and not nfttrial.error():
        with network.configuring(namespace), Nftables() as netlink:
            netlink.delete_tables(["kube-proxy"])


async def create_additions(objects: list[Object], client: Client) -> None:
    """Create the objects of :func:`additions`.

    A cluster that has the last of them is not new, and keeps what it has: a deleted class stays deleted.
    """

    def api(obj: Object) -> ResourceClient:
        return client.resource(obj["apiVersion"], _PLURALS.get(obj["kind"], f"{obj['kind'].lower()}s"))

    last = objects[-1]
    if (await api(last).list(field_selector=f"metadata.name={last['metadata']['name']}"))["items"]:
        return
    for obj in objects:
        try:
            await api(obj).create(obj)
        except ApiError as error:
            # An interrupted `up` has created it. For a Service, that also reads "its address is allocated".
            if not error.already_exists and "already allocated" not in str(error):
                raise


async def additions(spec: Spec) -> list[Object]:
    """Return the objects that our API server adds to a new cluster, and kube-apiserver does not."""
    command = (sys.executable, "-P", "-m", "minik8s.apiserver.poststarthooks.additions", "standard", spec.dns_address)
    result = await programs.run_async(command, env=control.environment())
    if result.code:
        raise ClusterError(f"cannot list the default objects: {result.errors}")
    unwanted = {kind for addon, kind in _ADDON_KINDS.items() if not spec.has_addon(addon)}
    if addonpods.has_dns(spec):  # the Service comes with the Deployment
        unwanted.add("Service")
    return [obj for obj in orjson.loads(result.stdout) if obj["kind"] not in unwanted]
