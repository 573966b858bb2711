"""The network namespace in front of a cluster, which runs its ingress controller and its cloud provider.

    host ── mk8s0 (10.64.0.1) ──┬── mk8s0-demo-gateway-0: 10.64.0.10, ports 80 and 443 ── pods
                                │        └── 10.64.1.0/24, the addresses of LoadBalancer Services ── nodes
                                └── mk8s0-demo-node-1: 10.64.0.11 ...

There, ports 80 and 443 are free for every cluster, whatever runs on the host. The namespace is created only when
:mod:`cluster.processes.ondemand` sees the first Ingress or LoadBalancer Service.
"""

from pathlib import Path

from minik8s.cluster.planning import federation
from minik8s.cluster.planning.parts import REST, Identity, Plan, Process, Request
from minik8s.cluster.planning.plan import flags_of, plan
from minik8s.cluster.state import pidfile
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

NAME = "gateway-0"
NETNS = "/run/netns"
#: The numbers of the address pools, which are their third octet.
_LOAD_BALANCER_POOL = 1
_GATEWAY_POOL = 2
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


def pool(spec: Spec, number: int) -> str:
    """Return the address pool of LoadBalancer Services (``number`` 1) or Gateways (2).

    If the host has no route to the nodes, the pool is a loopback network specific to the cluster.
    """
    if spec.bridged and not (spec.rootless and number == _LOAD_BALANCER_POOL):
        return f"10.{64 + spec.slot}.{number}.0/24"
    second_octet = 100 + spec.ports.get("apiserver-0", 0) % 100
    return f"127.{second_octet}.{number}.0/24"


def pool6(spec: Spec) -> str:
    """Return the IPv6 address pool of LoadBalancer Services."""
    return f"fd00:10:{64 + spec.slot}:101::/64"


def full_plan(spec: Spec, home: Home) -> Plan:
    """Return all of a cluster's processes, certificates and kubeconfigs.

    This is :func:`planning.plan.plan` with the cluster's settings applied, plus the ingress controller and the cloud
    provider, which start on demand, and the federation add-on of a hub.
    """
    if "joined" in spec.settings:
        from minik8s.cluster.planning import joined

        return joined.plan(spec, home)
    cluster_plan = _core_plan(spec, home)
    _add_credentials(cluster_plan, spec)
    if spec.has_addon("ingress"):
        cluster_plan.on_demand.append(_ingress_controller(spec, home))
    cluster_plan.on_demand.append(_cloud_provider(spec, home))
    if spec.rootless:
        from minik8s.cluster.host.networking import rootless

        rootless.place(cluster_plan, spec, home)
    if "layout" in spec.settings:
        from minik8s.cluster.planning import _kubeadm as layout

        layout.redirect_clients(cluster_plan, spec)
    federation.add_to_plan(cluster_plan, spec, home)
    return cluster_plan


def _core_plan(spec: Spec, home: Home) -> Plan:
    if "layout" in spec.settings:
        from minik8s.cluster.planning import _kubeadm as layout

        return layout.plan(spec, home)
    cluster_plan = plan(spec, home)
    if spec.settings:
        from minik8s.cluster.planning import overrides  # imported lazily: few clusters have overrides

        overrides.apply(cluster_plan, spec, home)
    if "upstream" in spec.settings:
        from minik8s.cluster.planning._upstream import plan as upstream

        upstream.apply(cluster_plan, spec, home)
    return cluster_plan


def _add_credentials(cluster_plan: Plan, spec: Spec) -> None:
    server = spec.api_url(host=spec.host_address)
    cluster_plan.certificates += [
        Request("ingress", "minik8s:ingress-controller", client=True),
        Request("ingress-server", "minik8s-ingress", sans=(spec.node_address(NAME), "localhost"), server=True),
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
        bind_address=spec.node_address(NAME),
        http_port=spec.ports.get("ingress/http", 80),
        https_port=spec.ports.get("ingress/https", 443),
        healthz_port=health_port,
        publish_status_address=spec.reached_at(NAME),
        gateway_pool=pool(spec, _GATEWAY_POOL),
        tls_cert_file=home.pki / "ingress-server.crt",
        tls_private_key_file=home.pki / "ingress-server.key",
    )
    if not spec.settings.get("ingress-stand-in", True):
        flags += flags_of(stand_in="false")
    return _gateway_process(spec, "ingress", "minik8s.addons.ingress", flags, health_port)


def _cloud_provider(spec: Spec, home: Home) -> Process:
    health_port = spec.ports.get("cloud", 10258)
    routed = spec.bridged and not spec.rootless
    flags = flags_of(
        kubeconfig=home.kubeconfigs / "cloud",
        cloud_provider="local",
        **_balancing(spec, routed=routed),
        instances=f"{NETNS}/{spec.namespace('')}" if routed else "",
        bind_address=spec.node_address(NAME),
        secure_port=health_port,
    )
    if not spec.has_addon("loadBalancer"):  # it still runs, to take back the addresses and finalizers that it gave
        flags += flags_of(load_balancers="false")
    return _gateway_process(spec, "cloud", "minik8s.cloud", flags, health_port)


def _gateway_process(spec: Spec, name: str, module: str, flags: tuple[str, ...], health_port: int) -> Process:
    readyz = f"http://{spec.node_address(NAME)}:{health_port}/readyz"
    return Process(name, module, flags, REST, readyz, spec.namespace(NAME) if spec.bridged else "")


def _balancing(spec: Spec, *, routed: bool) -> dict[str, str]:
    """Return the cloud provider's flags for its address pool and node network. ``routed`` says that the host has routes
    to the nodes.
    """
    addresses = pool(spec, _LOAD_BALANCER_POOL)
    if not routed:
        return {"load_balancer_pool": addresses, "node_network": ""}
    nodes = f"{spec.host_address.rpartition('.')[0]}.0/24"
    if not spec.dual:
        return {"load_balancer_pool": addresses, "node_network": nodes}
    return {
        "load_balancer_pool": f"{addresses},{pool6(spec)}",
        "node_network": f"{nodes},{spec.node_network6}",
        "node_ip": f"{spec.node_address(NAME)},{spec.node_address6(NAME)}",
    }


def ingress_url(spec: Spec, home: Home) -> str:
    """Return the ingress controller's URL, or an empty string if it is not running."""
    if not pidfile.running(home, "ingress"):
        return ""
    port = spec.ports.get("ingress/http", 80)
    host = spec.reached_at(NAME)
    return f"http://{host}/" if port == 80 else f"http://{host}:{port}/"


def ensure(spec: Spec) -> None:
    """Create the gateway's network namespace and routes, if missing."""
    if spec.rootless:
        from minik8s.cluster.host.networking import rootless

        rootless.in_host(lambda: _ensure(spec))
    elif spec.bridged:
        _ensure(spec)


def _ensure(spec: Spec) -> None:
    # Imported late: most supervisors never need these.
    from ipaddress import ip_address, ip_network

    from minik8s.cluster.host.networking import network
    from minik8s.componentbase.linux.rtnetlink import BOOT, LOCAL, UNREACHABLE, Route

    network.ensure_nodes(spec, [NAME])
    sysctls = dict(_ROUTER)
    balancers = []
    if not spec.rootless:  # otherwise the addresses of LoadBalancer Services are on the machine's loopback interface
        balancers.append(ip_network(pool(spec, _LOAD_BALANCER_POOL)))
        if spec.dual:
            balancers.append(ip_network(pool6(spec)))
            sysctls |= _ROUTER6
    gateways = ip_network(pool(spec, _GATEWAY_POOL))

    with network.configuring(spec.namespace(NAME)) as netlink:
        for key, value in sysctls.items():
            Path("/proc/sys", key).write_text(str(value))
        # Unassigned Service addresses are unreachable instead of looping back to the host. Gateway addresses are
        # local.
        for cidr in balancers:
            netlink.put_route(Route(cidr, None, 0, BOOT, UNREACHABLE))
        netlink.put_route(Route(gateways, None, network.index_of(netlink, "lo"), BOOT, LOCAL))
    with network.configuring() as netlink:
        for cidr in (*balancers, gateways):
            address = spec.node_address(NAME) if cidr.version == 4 else spec.node_address6(NAME)
            netlink.put_route(Route(cidr, ip_address(address), 0, BOOT))
