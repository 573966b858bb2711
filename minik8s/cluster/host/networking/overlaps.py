"""Finds where a cluster's address ranges overlap this machine's own networks, which pods then cannot reach."""

import os
from ipaddress import ip_network

from minik8s.apimachinery.addresses import address
from minik8s.cluster.host.networking import ipv6, network
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Compose
from minik8s.net import resolvconf
from minik8s.util.host import system
from minik8s.util.linux import netns
from minik8s.util.linux.rtnetlink import LOCAL, UNICAST, Route

#: The protocol numbers of the routes that WireGuard, the host agent and the kubelet add.
_CLUSTER_PROTOCOLS = (96, 97, 98)
_POD_BRIDGE = "cbr0"
_DOCKER_BRIDGES = "br-"
#: Compose's ``admin`` shares the process namespace of the engine's host.
_HOST_NETWORK = "/proc/1/ns/net"
_RENUMBER = "; to avoid that, set {} in .env, and start anew: docker compose down --volumes (this deletes its data)"


def machine_routes(version: int) -> list[tuple[Route, str]]:
    """List the routes, with their links' names, that lead somewhere and belong to no cluster. Needs no root."""
    if not system.LINUX:
        return []
    return [
        (route, link)
        for route, link in network.foreign_routes("", version)
        if route.kind in (UNICAST, LOCAL)
        and route.protocol not in _CLUSTER_PROTOCOLS
        and not network.is_cluster_link(link)
        and link != _POD_BRIDGE
    ]


def nameserver_in(cidr: str) -> str:
    """Describe the machine's first nameserver in a range; empty if there is none. It may have no route of its own."""
    wanted = ip_network(cidr)
    for server in resolvconf.nameservers(resolvconf.PATH):
        if (parsed := address(server, wanted.version)) is not None and parsed in wanted:
            return f"the nameserver {server}"
    return ""


def problems(spec: Spec) -> list[str]:
    """Describe each range of an existing cluster that overlaps a network of this machine."""
    if not spec.node_names:
        return []
    routes = {version: machine_routes(version) for version in spec.families}
    return _described(_ranges(spec), routes)


def of_clone(services: str, pods: str, containers: str = "") -> list[str]:
    """Like :func:`problems`, for the ranges of a cluster that ``docker compose up`` has started."""
    routes = machine_routes(4)
    # One of Docker's bridges is the cluster's own, and Docker refuses an overlap with the others.
    outside_docker = [(route, link) for route, link in routes if not link.startswith(_DOCKER_BRIDGES)]
    virtual = [("the Service range", services, _RENUMBER.format("MK8S_SERVICE_CIDR")), ("the pod range", pods, "")]
    bridged = [("the containers' range", containers, _RENUMBER.format("MK8S_SUBNET_PREFIX"))]
    return _described(virtual, {4: routes}) + _described(bridged, {4: outside_docker})


def from_admin(pods: str) -> list[str]:
    """Call :func:`of_clone` from Compose's ``admin`` container, with the routes of the engine's host."""
    try:
        with netns.entered(_HOST_NETWORK):
            return of_clone(os.environ.get("SERVICE_CIDR", ""), pods, os.environ.get("CONTAINER_CIDR", ""))
    except OSError as error:  # as under rootless Docker
        return [f"the cluster's ranges were not compared with the machine's networks ({error.strerror})"]


def _described(ranges: list[tuple[str, str, str]], routes: dict[int, list[tuple[Route, str]]]) -> list[str]:
    return [
        f"{name} {cidr} overlaps {route}, which pods cannot reach{remedy}"
        for name, cidr, remedy in ranges
        if cidr and (route := network.clash(cidr, routes[ip_network(cidr).version]))
    ]


def report(spec: Spec, progress: Progress) -> None:
    for problem in problems(spec):
        progress.note(problem)


def _ranges(spec: Spec) -> list[tuple[str, str, str]]:
    """List the name and the CIDR of each range that the cluster uses, and how to get another, if one can."""
    recreate = "; to avoid that, create a cluster with"
    services = f"{recreate} another --service-cidr"
    ranges = [("the Service range", spec.service_cidr_of(version), services) for version in spec.families]
    if spec.config.pod_subnet:
        ranges.append(("the pod range", spec.cluster_cidr, f"{recreate} another networking.podSubnet"))
    elif isinstance(spec.layout, Compose):
        ranges.append(("the pod range", spec.cluster_cidr, ""))
    if spec.network.has_pod_network:
        restart = f"; fix: {network.restart_command(spec)}" if network.can_renumber(spec) else ""
        ranges.append(("the subnet", spec.subnet, restart))
    if spec.dual:
        ranges.append(("the IPv6 subnet", ipv6.subnet(spec), ""))
    return ranges
