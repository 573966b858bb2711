"""Each machine's report of the settings that it runs with, or has refused.

A worker annotates its Node. A control plane may have none, and writes into the network's ConfigMap. A report is only
a digest: the reason for a refusal can quote a credential, so it stays in that machine's log.
"""

from typing import Any, NamedTuple

from minik8s.apimachinery import meta
from minik8s.cluster.machines import controlplanes, tokens
from minik8s.cluster.machines.topology import MACHINE_ADDRESS, annotation
from minik8s.cluster.planning import machine
from minik8s.cluster.state.spec import Spec
from minik8s.kubeclient import Client

REFUSED = "refused-"
_ANNOTATION = "minik8s.io/settings"
_KEY = "settings."


class Report(NamedTuple):
    """``digest`` is empty before the first report, and may start with :data:`REFUSED`. A worker has no ``plane``."""

    machine: str
    digest: str
    has_ready_node: bool
    plane: controlplanes.ControlPlane | None = None

    @property
    def refusal(self) -> str:
        return f"{self.machine} refused the cluster's settings and keeps its own; run there: mk8s logs keeper"


def own(spec: Spec, network_config: dict[str, str], node: dict[str, Any] | None) -> str:
    if spec.role.runs_control_plane:
        return network_config.get(_KEY + machine.name(spec), "")
    return annotation(node, _ANNOTATION) if node else ""


async def report(client: Client, spec: Spec, digest: str) -> None:
    name = machine.name(spec)
    if spec.role.runs_control_plane:
        await client.resource("v1", "configmaps").patch(tokens.NETWORK, {"data": {_KEY + name: digest}}, "kube-system")
    else:
        await client.resource("v1", "nodes").patch(name, {"metadata": {"annotations": {_ANNOTATION: digest}}})


async def listed(client: Client) -> list[Report]:
    """Return the reports of all machines. Needs an administrator's client."""
    planes = await controlplanes.listed(client)
    config = await tokens.read_network_config(client) if planes else {}
    nodes = {meta.name(node): node for node in (await client.resource("v1", "nodes").list())["items"]}
    ready = {name for name, node in nodes.items() if meta.condition_is_true(node, "Ready")}
    reports = [
        Report(plane.name, config.get(_KEY + plane.name, ""), not ready.isdisjoint(plane.nodes), plane)
        for plane in planes
    ]
    for name in sorted(set(nodes).difference(*(plane.nodes for plane in planes))):
        if (digest := annotation(nodes[name], _ANNOTATION)) or annotation(nodes[name], MACHINE_ADDRESS):
            reports.append(Report(name, digest, name in ready))
    return reports


async def refusals(client: Client) -> list[str]:
    return [report.refusal for report in await listed(client) if report.digest.startswith(REFUSED)]
