"""Computes the Compose files that give ``docker-compose.yml`` another size, and the names of its components."""

import re
from typing import Any

from minik8s.cluster.planning.parts import STANDARD_READYZ
from minik8s.cluster.state.spec import Spec

#: Nodes have the addresses 31 to 39.
MAX_NODES = 9
DECLARED_NODES = ("node-1", "node-2")
_SUBNET = "${MK8S_SUBNET_PREFIX:-10.98.0}"
_ORDER = ("admin", *STANDARD_READYZ)
_NODE = """\
  {node}:
    extends: {{file: docker-compose.yml, service: node-2}}
    environment: {{NODE: {node}, ADDRESS: "{address}"}}
    volumes: ["pki-{node}:/pki:ro"]
    networks: {{cluster: {{ipv4_address: "{address}"}}}}
  {node}-proxy:
    extends: {{file: docker-compose.yml, service: node-2-proxy}}
    network_mode: service:{node}
    environment: {{NODE: {node}}}
    volumes: ["pki-{node}-proxy:/pki:ro"]"""


def component_of(service: str) -> str:
    """Return the plan's name for the component that a service runs."""
    if match := re.fullmatch(r"(node-\d+)(-proxy)?", service):
        return f"{'proxy' if match[2] else 'kubelet'}-{match[1]}"
    return service


def start_order(component: str) -> tuple[int, str]:
    kind = component.partition("-")[0]
    return _ORDER.index(kind) if kind in _ORDER else len(_ORDER), component


def control_plane(spec: Spec) -> dict[str, Any]:
    """Return the Compose file that leaves out the replicas that ``spec`` does not ask for."""
    services: dict[str, Any] = {}
    absent = ["scheduler-1", "controllers-1"]
    if spec.etcd == 1:
        absent += ["etcd-1", "etcd-2"]
        services["etcd-0"] = {"environment": {"MEMBERS": "etcd-0=https://etcd-0:2380"}}
        services |= {name: {"environment": {"STORE": "https://etcd-0:2379"}} for name in spec.api_names}
    if spec.apiservers == 1:
        absent.append("apiserver-1")
        services["apiserver-lb"] = {"environment": {"SERVERS": f"{_SUBNET}.20:6443"}}
    return {"services": services | {name: {"profiles": ["replicated"]} for name in absent}}


def nodes(names: list[str]) -> str:
    """Return the Compose file that gives the stack exactly these nodes."""
    lines = ["# Written by mk8s node add and remove.", "services:"]
    lines.append(f'  admin: {{environment: {{NODES: "{",".join(names)}"}}}}')
    for node in DECLARED_NODES:
        profiles = "!reset []" if node in names else "[removed]"
        lines += [f"  {service}: {{profiles: {profiles}}}" for service in services_of(node)]
    added = {node: f"{_SUBNET}.3{node.removeprefix('node-')}" for node in names if node not in DECLARED_NODES}
    if added:
        services = [service for node in added for service in services_of(node)]
        addresses = " ".join(f"{node}={address}" for node, address in added.items())
        lines += [_NODE.format(node=node, address=address) for node, address in added.items()]
        lines += ["  pki:", f'    environment: {{MK8S_ADDED_NODES: "{addresses}"}}', "    volumes:"]
        lines += [f"      - pki-{service}:/pki/components/{service}" for service in services]
        lines += ["volumes:", *(f"  pki-{service}:" for service in services)]
    return "\n".join(lines) + "\n"


def is_generated(text: str) -> bool:
    """Return whether a file is one of :func:`nodes`, and unchanged."""
    match = re.search(r'NODES: "(.*?)"', text)
    return match is not None and text == nodes(match[1].split(","))


def services_of(node: str) -> list[str]:
    return [node, f"{node}-proxy"]


def with_nodes(spec: Spec, names: list[str]) -> Spec:
    """Make ``names`` the nodes of ``spec``, and return it."""
    spec.nodes = max((int(name.removeprefix("node-")) for name in names), default=0)
    spec.config.removed_nodes = [name for name in spec.all_node_names if name not in names]
    return spec
