"""The host agent, which runs on every host of a multi-host cluster as the process ``keeper``.

    python -m minik8s.cluster.machines --home FOLDER

On every host it maintains the routes to the others, and follows the cluster's settings. On workers it renews the
certificates. On every control plane it also approves workers' CSRs and deletes the Nodes of hosts that leave. That
needs no leader: all reach the same decision, and a second write changes nothing.
"""

import asyncio
import json
import logging
from dataclasses import dataclass
from functools import partial
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from minik8s.api import podnetworks
from minik8s.apimachinery.addresses import ipv4_network
from minik8s.cluster.host.networking import network
from minik8s.cluster.machines import controlplanes, following, routing, storepeers
from minik8s.cluster.machines.hostnetwork import HostNetwork
from minik8s.cluster.planning import machine
from minik8s.cluster.planning.plan import api_sans
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.componentbase import liveness
from minik8s.componentbase.flags import flag
from minik8s.componentbase.health import HealthServer
from minik8s.componentbase.options import Logging, Serving
from minik8s.componentbase.process import first_failure
from minik8s.kubeclient import Client, Config, Controller, Informer, InformerFactory
from minik8s.kubeclient.config.kubeconfigfile import ConfigError
from minik8s.kubeclient.informer import without_managed_fields
from minik8s.util import retry

log = logging.getLogger("keeper")

#: The annotation that a leaving host sets on its own Node.
LEAVES = "minik8s.io/leaves"
_CONFIG_RETRY = 2.0
_CSR = "certificates.k8s.io/v1"
_APPROVED = {
    "type": "Approved",
    "status": "True",
    "reason": "JoinedMachine",
    "message": "Approved for a machine that joined the cluster.",
}


@dataclass(frozen=True, kw_only=True)
class Options(Serving, Logging):
    home: str = flag("", "the cluster's folder", required=True)


async def run(options: Options) -> int:
    home = Home.at(options.home)
    spec = Spec.load(home)
    health = HealthServer.from_options(options)
    health.expect_check("informer-sync")
    await health.start()
    try:
        await first_failure(storepeers.watch(home), _serve(home, spec, health))  # the first must not wait for the API
    finally:
        with liveness.stopping():
            await health.stop()
    return 0


async def _serve(home: Home, spec: Spec, health: HealthServer) -> None:
    async with Client(Config.load(str(home.own_kubeconfig))) as client:
        await client.wait_ready()
        tasks = [_follow_nodes(home, spec, client, health)]
        if not spec.role.runs_control_plane:
            # A control plane's supervisor renews in another process.
            from minik8s.cluster.machines import joinedcerts  # noqa: PLC0415

            tasks.append(joinedcerts.keep_renewed(home))
        await first_failure(*tasks)


async def _follow_nodes(home: Home, spec: Spec, client: Client, health: HealthServer) -> None:
    """Run the loops that need the list of Nodes, until cancelled."""
    async with Client(await _await_config(machine.nodes_kubeconfig(spec, home))) as reader:
        informers = InformerFactory(reader, transform=without_managed_fields)
        nodes = informers.informer("v1", "nodes")
        health.add_check("informer-sync", informers.unsynced, ready_only=True)
        tasks = [HostNetwork(home, client, nodes).run(), following.run(home, client, nodes)]
        if spec.role.runs_control_plane:
            tasks.append(JoinController(home, client, informers, nodes).run())
        await first_failure(informers.run(), *tasks)


async def _await_config(kubeconfig: Path) -> Config:
    """Load a kubeconfig. If it is damaged, wait for the renewal to write it again."""

    async def load() -> Config:
        return Config.load(str(kubeconfig))

    return await retry.on_error(load, ConfigError, partial(log.warning, "cannot read the Nodes yet: %s"), _CONFIG_RETRY)


class JoinController:
    """Approves the CSRs of joined hosts, and deletes the Nodes of those that leave."""

    def __init__(self, home: Home, client: Client, informers: InformerFactory, nodes: Informer) -> None:
        self._home = home
        self._client = client
        self._nodes = nodes
        self._planes = controlplanes.informer(informers)
        self._requests = informers.informer(_CSR, "certificatesigningrequests")
        self._node_api = client.resource("v1", "nodes")
        self._csrs = client.resource(_CSR, "certificatesigningrequests")
        self._approval_controller = Controller("request", self._approve)
        self._departure_controller = Controller("node", self._delete_if_leaving)
        self._requests.on_any(lambda request: self._approval_controller.queue.add(request["metadata"]["name"]))
        nodes.on_any(self._on_node)

    async def run(self) -> None:
        await asyncio.gather(self._nodes.wait_synced(), self._requests.wait_synced(), self._planes.wait_synced())
        await first_failure(self._approval_controller.run(), self._departure_controller.run())

    def _on_node(self, node: dict[str, Any]) -> None:
        name = node["metadata"]["name"]
        self._departure_controller.queue.add(name)
        for request in self._requests.list():  # approval depends on the Node
            if request["spec"].get("username") == f"system:node:{name}":
                self._approval_controller.queue.add(request["metadata"]["name"])

    async def _delete_if_leaving(self, name: str) -> None:
        node = self._nodes.get(name)
        if node is None or not (node["metadata"].get("annotations") or {}).get(LEAVES):
            return
        if not any(plane.bridged and name in plane.nodes for plane in self._control_planes()):
            log.info("node %s has left the cluster", name)
            await controlplanes.forget(self._client, name)
            await self._node_api.delete(name, uid=node["metadata"]["uid"])

    def _control_planes(self) -> list[controlplanes.ControlPlane]:
        return [controlplanes.own(Spec.load(self._home)), *controlplanes.cached(self._planes)]

    async def _approve(self, name: str) -> None:
        request = self._requests.get(name)
        status = (request or {}).get("status") or {}
        if request is None or status.get("conditions") or status.get("certificate"):
            return
        from minik8s.cluster.machines import approver  # noqa: PLC0415 - cryptography costs 10 MB

        spec = machine.view(Spec.load(self._home))
        planes = self._control_planes()
        requester = str(request["spec"].get("username")).removeprefix("system:node:")
        other_nodes = [node for node in self._nodes.list() if node["metadata"]["name"] != requester]
        taken = {*local_names(spec), *(str(routing.internal_ip(node)) for node in other_nodes)}
        taken |= {plane.address for plane in planes}
        networks = [IPv4Network(spec.subnet), IPv4Network(spec.service_cidr)]
        pod_cidr = podnetworks.granted(self._nodes.list(), ipv4_network(spec.cluster_cidr)).get(requester)
        wireguard_address = pod_cidr[1] if pod_cidr else None
        self_signing = [node for plane in planes for node in plane.nodes]
        if approver.should_approve(request, self_signing, taken, networks, wireguard_address):
            await self._csrs.update({**request, "status": {"conditions": [_APPROVED]}}, subresource="approval")


def local_names(spec: Spec) -> set[str]:
    """Return the names and addresses of this host and its API server, which no node's certificate may claim."""
    links = json.loads(network.run(["ip", "-json", "-4", "addr", "show"]))
    addresses = set()
    for link in links:
        addresses |= {info["local"] for info in link.get("addr_info", ()) if "local" in info}
    return {*api_sans(spec), *spec.config.hosts, *addresses}
