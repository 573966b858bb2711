"""Plans the ingress controller and the cloud provider, which run in the gateway's network namespace."""

from minik8s.cluster.planning.parts import REST, Identity, Plan, Process, Request
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import HostBridge, Joined, Rootless
from minik8s.net.hostaddress import LOOPBACK_POOL_OCTETS

#: The network namespace of the ingress controller and the cloud provider.
GATEWAY = "gateway-0"
NETNS = "/run/netns"
#: The numbers of the address pools, which are their third octet.
LOAD_BALANCER_POOL = 1
GATEWAY_POOL = 2
#: What machines serve to each other, and no Service may take: SSH, etcd, the kubelet, the proxy and VXLAN.
_MACHINE_PORTS = (22, 2379, 2380, 10250, 10256, 8482)
#: The first cluster's WireGuard port; each cluster adds its slot number.
WIREGUARD_PORT = 8483


def add_to_plan(cluster_plan: Plan, spec: Spec, home: Home) -> None:
    """Add the add-ons as on-demand processes. On a joined control plane, they run while it holds the gateway."""
    if isinstance(spec.role, Joined):  # the gateway has the same addresses as on the machine that created the cluster
        spec = spec.with_network(HostBridge())
        cloud = _cloud_provider(spec, home, "--manage-nodes=false", routed=False)  # the host has a proxy to balance
    else:
        cloud = _cloud_provider(spec, home, routed=isinstance(spec.network, HostBridge))
    _add_credentials(cluster_plan, spec)
    if spec.has_addon("ingress"):
        cluster_plan.on_demand.append(_ingress_controller(spec, home))
    cluster_plan.on_demand.append(cloud)


def router_address(spec: Spec) -> str:
    """Return the host's address on the link to the gateway's namespace."""
    return f"{spec.prefix}.0.2" if isinstance(spec.role, Joined) else spec.host_address


def pool(spec: Spec, number: int) -> str:
    """Return the address pool of LoadBalancer Services (``number`` 1) or Gateways (2).

    If the host has no route to the nodes, the pool is a loopback network specific to the cluster.
    """
    match spec.network:
        case HostBridge():
            prefix = spec.prefix
        case Rootless() if number != LOAD_BALANCER_POOL:
            prefix = spec.prefix
        case _:
            index = spec.ports.get("apiserver-0", 0) % len(LOOPBACK_POOL_OCTETS)
            prefix = f"127.{LOOPBACK_POOL_OCTETS[index]}"
    return f"{prefix}.{number}.0/24"


def pool6(spec: Spec) -> str:
    """Return the IPv6 address pool of LoadBalancer Services."""
    return f"fd00:10:{64 + spec.slot}:101::/64"


def _add_credentials(cluster_plan: Plan, spec: Spec) -> None:
    server = spec.api_url(host=router_address(spec))
    cluster_plan.certificates += [
        Request("ingress", "minik8s:ingress-controller", client=True),
        Request("ingress-server", "minik8s-ingress", sans=(spec.node_address(GATEWAY), "localhost"), server=True),
        Request("cloud", "system:cloud-controller-manager", client=True),
    ]
    cluster_plan.identities += [
        Identity("ingress", "minik8s:ingress-controller", "ingress", server),
        Identity("cloud", "system:cloud-controller-manager", "cloud", server),
    ]


def _ingress_controller(spec: Spec, home: Home) -> Process:
    health_port = spec.ports.get("ingress/health", 10254)
    flags = flags_of(
        kubeconfig=home.kubeconfigs / "ingress",
        bind_address=spec.node_address(GATEWAY),
        http_port=spec.ports.get("ingress/http", 80),
        https_port=spec.ports.get("ingress/https", 443),
        healthz_port=health_port,
        publish_status_address=spec.reached_at(GATEWAY),
        host_address=spec.machine_address,
        gateway_pool=pool(spec, GATEWAY_POOL),
        tls_cert_file=home.pki / "ingress-server.crt",
        tls_private_key_file=home.pki / "ingress-server.key",
    )
    if not spec.config.ingress_stand_in:
        flags += flags_of(stand_in="false")
    if proxies := spec.config.trusted_proxies:
        flags += flags_of(trusted_proxies=",".join(proxies))
    return _gateway_process(spec, "ingress", "minik8s.addons.ingress", flags, health_port)


def _cloud_provider(spec: Spec, home: Home, *extra_flags: str, routed: bool) -> Process:
    health_port = spec.ports.get("cloud", 10258)
    flags = flags_of(
        kubeconfig=home.kubeconfigs / "cloud",
        cloud_provider="local",
        **_balancing(spec, routed=routed),
        instances=f"{NETNS}/{spec.namespace('')}" if routed else "",
        bind_address=spec.node_address(GATEWAY),
        secure_port=health_port,
    )
    if not spec.has_addon("loadBalancer"):  # it still runs, to take back the addresses and finalizers that it gave
        flags += flags_of(load_balancers="false")
    if isinstance(spec.network, Rootless):
        flags += flags_of(needs_node_ports="true")
    if any(name.startswith("proxy") for name in spec.config.upstream):
        flags += flags_of(proxies_read_annotation="false")
    if spec.config.publish_services:
        reserved = ",".join(map(str, sorted({*_MACHINE_PORTS, WIREGUARD_PORT + spec.slot, *spec.ports.values()})))
        networks = ",".join([*spec.networks, spec.service_cidr])
        flags += flags_of(publish_services="true", reserved_ports=reserved, cluster_networks=networks)
    return _gateway_process(spec, "cloud", "minik8s.cloud", flags + extra_flags, health_port)


def _gateway_process(spec: Spec, name: str, module: str, flags: tuple[str, ...], health_port: int) -> Process:
    readyz = f"http://{spec.node_address(GATEWAY)}:{health_port}/readyz"
    return Process(name, module, flags, REST, readyz, spec.own_namespace(GATEWAY))


def _balancing(spec: Spec, *, routed: bool) -> dict[str, str]:
    """Return the cloud provider's flags for its address pool and node network. ``routed`` says that the host has routes
    to the nodes.
    """
    addresses = pool(spec, LOAD_BALANCER_POOL)
    if not routed:
        return {"load_balancer_pool": addresses, "node_network": ""}
    nodes = f"{spec.host_address.rpartition('.')[0]}.0/24"
    if not spec.dual:
        return {"load_balancer_pool": addresses, "node_network": nodes}
    return {
        "load_balancer_pool": f"{addresses},{pool6(spec)}",
        "node_network": f"{nodes},{spec.node_network6}",
        "node_ip": f"{spec.node_address(GATEWAY)},{spec.node_address6(GATEWAY)}",
    }
