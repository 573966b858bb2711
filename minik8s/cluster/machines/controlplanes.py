"""The list of a cluster's control planes: a ConfigMap with one entry for each, which its own host agent maintains.

Nodes may read it but not write it, so it can be trusted where a Node's addresses and annotations cannot. An entry
stays while its machine is off, until the machine is removed.
"""

from dataclasses import asdict, dataclass, field, fields
from typing import TYPE_CHECKING, Any

import orjson

from minik8s.cluster.planning import machine
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Creator

if TYPE_CHECKING:
    from minik8s.kubeclient import Client, Informer, InformerFactory

NAME = "minik8s-control-planes"
NAMESPACE = "kube-system"
ROLE_LABEL = "node-role.kubernetes.io/control-plane"


@dataclass(frozen=True)
class ControlPlane:
    """One control plane machine, as the others reach it.

    - ``address`` is its IPv4 address, or empty if ``--listen`` gave only names. ``server`` is its API server's URL.
    - ``nodes`` are the names of its nodes.
    - ``bridged`` says that they are in network namespaces behind ``address``, as on the machine that ran ``mk8s up``.
    - ``members`` maps the names of its store members to their client URLs.
    """

    name: str
    address: str
    server: str
    nodes: list[str] = field(default_factory=list)
    bridged: bool = False
    members: dict[str, str] = field(default_factory=dict)


def own(spec: Spec) -> ControlPlane:
    """Describe this machine, which must be a control plane."""
    address = machine.address(spec)
    host = address or next(iter(spec.config.hosts), spec.host_address)
    members = dict(zip(machine.members(spec), machine.store_urls(spec, host), strict=False))
    server = machine.view(spec).api_url(host=host)
    return ControlPlane(machine.name(spec), address, server, spec.node_names, isinstance(spec.role, Creator), members)


def parse(config_map: dict[str, Any] | None) -> list[ControlPlane]:
    """Return the control planes in the ConfigMap, sorted by name. Fields of later releases are ignored."""
    known = [member.name for member in fields(ControlPlane)]
    entries = [orjson.loads(text) for _, text in sorted(((config_map or {}).get("data") or {}).items())]
    return [ControlPlane(**{name: entry[name] for name in known if name in entry}) for entry in entries]


def informer(informers: InformerFactory) -> Informer:
    """Return the informer of the ConfigMap, for :func:`cached`."""
    return informers.informer("v1", "configmaps", namespace=NAMESPACE, field_selector=f"metadata.name={NAME}")


def cached(config_maps: Informer) -> list[ControlPlane]:
    return parse(config_maps.get(f"{NAMESPACE}/{NAME}"))


async def listed(client: Client) -> list[ControlPlane]:
    """Return the control planes; none before the cluster's first ``mk8s token create``."""
    found = await client.resource("v1", "configmaps").list(NAMESPACE, field_selector=f"metadata.name={NAME}")
    return parse(next(iter(found["items"]), None))


def config_map(plane: ControlPlane) -> dict[str, Any]:
    """Build the ConfigMap with this one entry, to be created or merged."""
    entry = orjson.dumps(asdict(plane)).decode()
    return {"metadata": {"name": NAME, "namespace": NAMESPACE}, "data": {plane.name: entry}}


async def forget(client: Client, name: str) -> None:
    """Remove a control plane's entry, if it has one."""
    if any(plane.name == name for plane in await listed(client)):
        await client.resource("v1", "configmaps").patch(NAME, {"data": {name: None}}, NAMESPACE)
