"""The network namespace in front of a cluster, which runs its ingress controller and its cloud provider.

    host ── mk8s0 (10.64.0.1) ──┬── mk8s0-demo-gateway-0: 10.64.0.10, ports 80 and 443 ── pods
                                │        └── 10.64.1.0/24, the addresses of LoadBalancer Services ── nodes
                                └── mk8s0-demo-node-1: 10.64.0.11 ...

There, ports 80 and 443 are free for every cluster, whatever runs on the host. The namespace is created only when
:mod:`cluster.processes.ondemand` sees the first Ingress or LoadBalancer Service.

While the machine that created the cluster is off or gone, one joined control plane holds the gateway: it has the same
namespace with the same addresses, at the end of a veth pair (:mod:`cluster.machines.hostnetwork`).
"""

from ipaddress import ip_address, ip_interface, ip_network
from pathlib import Path

from minik8s.cluster.planning.addons import (
    GATEWAY,
    GATEWAY_POOL,
    LOAD_BALANCER_POOL,
    NETNS,
    pool,
    pool6,
    router_address,
)
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import HostBridge, Joined, Rootless
from minik8s.util.linux import netns

#: Watch path -> the process to start when it reports an object.
TRIGGERS = {
    "/apis/networking.k8s.io/v1/ingresses?watch=true": "ingress",
    # Installing the Gateway API's CRDs starts the controller that serves them.
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions?watch=true"
    "&fieldSelector=metadata.name%3Dhttproutes.gateway.networking.k8s.io": "ingress",
    "/api/v1/services?watch=true&fieldSelector=spec.type%3DLoadBalancer": "cloud",
}
#: Sysctls for a router between the host and the nodes. Replies bypass it, and multipath hashes by connection.
_ROUTER = {
    "net/ipv4/ip_forward": 1,
    "net/ipv4/conf/all/send_redirects": 0,
    "net/ipv4/conf/eth0/send_redirects": 0,
    "net/ipv4/fib_multipath_hash_policy": 1,
}
_ROUTER6 = {"net/ipv6/conf/all/forwarding": 1, "net/ipv6/fib_multipath_hash_policy": 1}


def ingress_url(spec: Spec, home: Home) -> str:
    """Return the ingress controller's URL, or an empty string if it is not running."""
    if not pidfile.running(home, "ingress"):
        return ""
    port = spec.ports.get("ingress/http", 80)
    host = address(spec) if isinstance(spec.role, Joined) else spec.reached_at(GATEWAY)
    return f"http://{host}/" if port == 80 else f"http://{host}:{port}/"


def address(spec: Spec) -> str:
    """Return the ingress controller's address in a cluster of several machines."""
    return spec.with_network(HostBridge()).node_address(GATEWAY)


def networks(spec: Spec) -> list[str]:
    """Return the networks that move with the gateway: its own address, and the pools of load balancers and Gateways."""
    bridged = spec.with_network(HostBridge())
    return [f"{address(spec)}/32", pool(bridged, LOAD_BALANCER_POOL), pool(bridged, GATEWAY_POOL)]


def destinations(spec: Spec) -> list[str]:
    """Return all that is routed to the gateway's holder: :func:`networks`, and ``host.minik8s.internal``."""
    return [*networks(spec), f"{spec.machine_address}/32"]


def namespace_path(spec: Spec) -> Path:
    return Path(NETNS, spec.namespace(GATEWAY))


def is_held(spec: Spec) -> bool:
    """Return whether the gateway's namespace exists on this host."""
    return namespace_path(spec).exists()


def hold(spec: Spec) -> None:
    """Create the gateway's namespace on a joined host, if missing, and route its networks there."""
    from minik8s.cluster.host.networking import ipv6, network  # noqa: PLC0415
    from minik8s.util.linux.rtnetlink import BOOT, LOCAL, Route  # noqa: PLC0415

    path = namespace_path(spec)
    link = spec.link(GATEWAY)
    with network.configuring() as netlink:
        if not is_held(spec) or netlink.link(link) is None:
            network.remove_node(spec, GATEWAY)
            netns.create(path)
            with path.open("rb") as namespace:
                netlink.add_veth(link, "eth0", namespace.fileno(), mtu=network.MTU, master=0)
        ipv6.disable(link)
    router = router_address(spec)
    network.run(["ip", "addr", "replace", router, "peer", address(spec), "dev", link])
    network.run(["ip", "addr", "replace", f"{spec.machine_address}/32", "dev", link])
    network.run(["ip", "link", "set", link, "up"])
    _, balancers, gateways = networks(spec)
    with network.configuring(spec.namespace(GATEWAY)) as netlink:
        loopback = network.index_of(netlink, "lo")
        uplink = network.index_of(netlink, "eth0")
        netlink.set_up(loopback)
        netlink.set_up(uplink)
        netlink.add_address(uplink, ip_interface(f"{address(spec)}/32"))
        netlink.put_route(Route(ip_network("0.0.0.0/0"), ip_address(router), uplink, BOOT))
        netlink.put_route(Route(ip_network(gateways), None, loopback, BOOT, LOCAL))
    with network.configuring() as netlink:
        for cidr in (balancers, gateways):
            netlink.put_route(Route(ip_network(cidr), ip_address(address(spec)), 0, BOOT))


def ensure(spec: Spec) -> None:
    """Create the gateway's network namespace and routes, if missing."""
    match spec.network:
        case HostBridge():
            _ensure(spec)
        case Rootless():
            from minik8s.cluster.host.networking import rootless  # noqa: PLC0415

            rootless.in_host(lambda: _ensure(spec))


def _ensure(spec: Spec) -> None:
    # Imported late: most supervisors never need these.
    from minik8s.cluster.host.networking import network  # noqa: PLC0415
    from minik8s.util.linux.rtnetlink import BOOT, LOCAL, UNREACHABLE, Route  # noqa: PLC0415

    network.ensure_nodes(spec, [GATEWAY])
    sysctls = dict(_ROUTER)
    balancers = []
    if isinstance(spec.network, HostBridge):  # otherwise LoadBalancer Services are on the machine's loopback interface
        balancers.append(ip_network(pool(spec, LOAD_BALANCER_POOL)))
        if spec.dual:
            balancers.append(ip_network(pool6(spec)))
            sysctls |= _ROUTER6
    gateways = ip_network(pool(spec, GATEWAY_POOL))

    with network.configuring(spec.namespace(GATEWAY)) as netlink:
        for key, value in sysctls.items():
            Path("/proc/sys", key).write_text(str(value))
        # Unassigned Service addresses are unreachable instead of looping back to the host. Gateway addresses are
        # local.
        for cidr in balancers:
            netlink.put_route(Route(cidr, None, 0, BOOT, UNREACHABLE))
        netlink.put_route(Route(gateways, None, network.index_of(netlink, "lo"), BOOT, LOCAL))
    with network.configuring() as netlink:
        for cidr in (*balancers, gateways):
            address = spec.node_address(GATEWAY) if cidr.version == 4 else spec.node_address6(GATEWAY)
            netlink.put_route(Route(cidr, ip_address(address), 0, BOOT))
