"""Allocates a cluster's subnet and ports, which all clusters on a host compete for, and creates its network."""

import contextlib
from dataclasses import replace
from ipaddress import IPv4Network, ip_network

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import halfclosed, ipv6, network, overlaps, podsubnet, ports, rootless
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.interface import Startup
from minik8s.cluster.state import inventory
from minik8s.cluster.state.home import Home, Reservations
from minik8s.cluster.state.spec import LOAD_BALANCER, REGISTRY, SLOTS, Spec, others
from minik8s.cluster.state.variants import HostBridge, Kubeadm, Origin, Rootless

_PRIVATE = ("10.0.0.0/8", "100.64.0.0/10", "172.16.0.0/12", "192.168.0.0/16", "198.18.0.0/15")
_EXAMPLE = "172.30.0.0/16"
_ALTERNATIVES = (_EXAMPLE, "172.29.0.0/16", "100.80.0.0/16", "198.19.0.0/16")


def allocate(startup: Startup, reservations: Reservations, supervisor_pid: int) -> None:
    """Allocate the subnet and ports, and save the spec. The components that run keep their ports."""
    spec = startup.spec
    home = startup.home
    running = startup.running_components
    neighbours = list(others(home))
    if original := inventory.relocated_from(home):  # it may be in another MK8S_HOME
        with contextlib.suppress(ClusterError, OSError):
            neighbours.append(Spec.load(Home.at(original)))
    stored_addresses = _addresses_in_store(spec)
    match spec.network:
        case HostBridge():
            _allocate_subnet(spec, home, neighbours, running, startup.options, startup.progress)
        case Rootless() if not home.exists():
            _choose_private_subnet(spec, startup.progress)
    if spec.config.pod_subnet and not running:
        podsubnet.check_free(spec, str(home.path))
    taken = reservations.ports(supervisor_pid) | {port for other in neighbours for port in other.ports.values()}
    if original and spec.members and not running and not startup.options.registry_port:
        _move_registry_port(spec, taken, startup.progress)
    _allocate_ports(spec, taken, running, startup.options, startup.progress)
    if home.exists() and _addresses_in_store(spec) != stored_addresses:
        inventory.begin_relocation(home)
    reservations.add(supervisor_pid, set(spec.ports.values()))
    spec.save(home)  # so that `down` finds whatever is made from here on


def create_network(spec: Spec, home: Home, progress: Progress) -> None:
    """Create the bridge and the nodes' namespaces. For a bridge in the machine's network, hold the machine's lock."""
    match spec.network:
        case HostBridge():
            network.ensure(spec, str(home.path))  # fails if another cluster has taken the saved subnet
            network.reserve(spec.slot, str(home.path))
            try:
                halfclosed.keep(spec.bridge, spec.families)
            except OSError as error:
                progress.note(halfclosed.describe_failure(error))
        case Rootless():
            rootless.enter_host()
            rootless.share_loopback(spec)
            network.ensure(spec, str(home.path))


def _addresses_in_store(spec: Spec) -> tuple[int, str, list[int | None]]:
    """Return the subnets, which are in the stored objects, and the ports by which members know each other."""
    return spec.slot, spec.subnet, [spec.ports.get(f"{member}/peer") for member in spec.members if spec.etcd > 1]


def _allocate_subnet(
    spec: Spec, home: Home, neighbours: list[Spec], running: set[str], options: UpOptions, progress: Progress
) -> None:
    """Give a cluster the subnet that the user chose, a new one a free subnet, and a stopped one another on a clash."""
    owner = str(home.path)
    routes = network.foreign_routes(owner)
    previous = spec.subnet
    is_changed = options.subnet not in (None, previous)
    can_renumber = not running and network.can_renumber(spec)
    if home.exists() and not can_renumber:
        if is_changed:
            remedy = "take it down first" if running else "create another cluster"
            raise ClusterError(f"cluster {home.name} has the subnet {previous}; to change that, {remedy}")
        return
    is_established = home.exists() and not home.relocating.exists() and not network.is_taken(spec, owner)
    if is_established and not is_changed and not network.clash(previous, routes):
        return

    def machine_user_of(subnet: str) -> str:
        # The nameserver of a machine with this cluster may be one of its load balancers.
        return network.clash(subnet, routes) or ("" if home.exists() else overlaps.nameserver_in(subnet))

    def user_of(subnet: str) -> str:
        if spec.config.pod_subnet and IPv4Network(subnet).overlaps(IPv4Network(spec.cluster_cidr)):
            return "networking.podSubnet"
        if IPv4Network(subnet).overlaps(IPv4Network(spec.service_cidr)):
            return "the Service range"
        names = [other.name for other in neighbours if other.subnet == subnet]
        return f"cluster {names[0]}" if names else machine_user_of(subnet)

    if options.subnet and (user := user_of(options.subnet)):
        raise ClusterError(f"--subnet {options.subnet} overlaps {user}: choose another")
    keeps_choice = spec.config.subnet and not user_of(previous)
    chosen = options.subnet or (previous if keeps_choice else "")
    slots = network.unused_slots({other.slot for other in neighbours}, owner)
    if not slots:
        raise ClusterError("every subnet from 10.64.0.0/16 to 10.95.0.0/16 is in use; take a cluster down first")
    free = [slot for slot in slots if chosen or not user_of(f"10.{64 + slot}.0.0/16")]
    if not free:
        user = user_of(f"10.{64 + slots[0]}.0.0/16")
        example = next((subnet for subnet in _ALTERNATIVES if not user_of(subnet)), "")
        remedy = f"use another, as in --subnet {example}" if example else "choose a free /16 with --subnet"
        problem = f"{user} leaves no subnet from 10.64.0.0/16 to 10.95.0.0/16: {remedy}"
        if not is_established:
            raise ClusterError(problem)
        progress.note(f"this cluster keeps {previous} and hides those addresses, because {problem}")
        return

    if is_established:
        network.remove(spec, owner)  # what a crash left has the previous addresses
    network.release(owner)
    reserved = network.reserved_slots()
    unreserved = [slot for slot in free if slot not in reserved] or free
    ipv6_users = _ipv6_users(spec, unreserved) if spec.dual else {}
    candidates = [slot for slot in unreserved if not ipv6_users.get(slot)] or unreserved
    if not home.exists() or spec.slot not in candidates:
        spec.slot = candidates[0]
    del spec.config.subnet
    if chosen:
        spec.config.subnet = chosen
    elif home.exists() and spec.subnet != previous:
        user = user_of(previous) or "another cluster"
        progress.note(f"subnet {previous} is in use by {user}: this cluster gets {spec.subnet}")
    elif not home.exists() and (user := machine_user_of(usual := f"10.{64 + slots[0]}.0.0/16")):
        progress.note(f"subnet {usual} is in use by {user}: this cluster gets {spec.subnet}")
    if spec.slot != unreserved[0] and (user := ipv6_users.get(unreserved[0], "")):
        usual = ipv6.subnet(replace(spec, slot=unreserved[0]))
        progress.note(f"subnet {usual} is in use by {user}: this cluster gets {ipv6.subnet(spec)}")


def _choose_private_subnet(spec: Spec, progress: Progress) -> None:
    """Give a new rootless cluster a subnet that hides none of the machine's networks from its pods, if there is one."""
    routes = overlaps.machine_routes(4)
    ipv6_users = _ipv6_users(spec, list(range(SLOTS))) if spec.dual else {}

    def subnet_of(slot: int) -> str:
        return replace(spec, slot=slot).subnet

    def user_of(slot: int) -> str:
        subnet = subnet_of(slot)
        return network.clash(subnet, routes) or overlaps.nameserver_in(subnet) or ipv6_users.get(slot, "")

    own = [IPv4Network(cidr) for cidr in (spec.service_cidr, *spec.networks[1:])]
    possible = [slot for slot in range(SLOTS) if not any(map(IPv4Network(subnet_of(slot)).overlaps, own))]
    if not possible:
        raise ClusterError("the pod and Service ranges leave the nodes no subnet from 10.64.0.0/16 to 10.95.0.0/16")
    usual = possible[0]
    spec.slot = next((slot for slot in possible if not user_of(slot)), usual)
    if spec.slot != usual:
        progress.note(f"subnet {subnet_of(usual)} is in use by {user_of(usual)}: this cluster gets {spec.subnet}")


def _ipv6_users(spec: Spec, slots: list[int]) -> dict[int, str]:
    """Describe, for each slot, what overlaps its IPv6 subnet."""
    routes = overlaps.machine_routes(6)
    services = ip_network(spec.service_cidr6)
    subnets = {slot: ipv6.subnet(replace(spec, slot=slot)) for slot in slots}
    return {
        slot: "the Service range" if services.overlaps(ip_network(subnet)) else network.clash(subnet, routes)
        for slot, subnet in subnets.items()
    }


def check_subnet(subnet: str, spec: Spec) -> None:
    """Raise ClusterError unless this cluster can have the value of ``--subnet``."""
    try:
        is_valid = subnet.endswith(".0.0/16") and any(map(IPv4Network(subnet).subnet_of, map(IPv4Network, _PRIVATE)))
    except ValueError:
        is_valid = False
    services = spec.service_cidr
    if not is_valid or IPv4Network(subnet).overlaps(IPv4Network(services)):
        raise ClusterError(f"--subnet {subnet}: use a private /16, such as {_EXAMPLE}; Services have {services}")
    if not isinstance(spec.network, HostBridge):
        raise ClusterError("--subnet needs root: without it, a cluster takes no subnet from this machine")


def _move_registry_port(spec: Spec, taken: set[int], progress: Progress) -> None:
    """Give the registry of a copied or moved cluster another port, if its own is in use. The images' names follow."""
    port = spec.ports.get(REGISTRY)
    if spec.config.registry and port and (port in taken or not ports.is_free(port)):
        former = spec.registry_address
        spec.ports[REGISTRY] = ports.choose(port + 1, {*taken, *spec.ports.values()})
        progress.note(f"{former} is in use: the registry gets {spec.registry_address}, also in the workloads' images")


def _allocate_ports(spec: Spec, taken: set[int], running: set[str], options: UpOptions, progress: Progress) -> None:
    for endpoint, preferred in spec.preferred_ports().items():
        if options.adopt_running and endpoint.endswith("/backend") and not spec.has_load_balancer:
            continue  # in an upgrade the first API server keeps its socket, so no load balancer could take the port
        if isinstance(spec.network, Rootless) and not rootless.is_reached_outside(endpoint):
            rootless.choose_port(spec, endpoint, preferred)
            continue
        unavailable = taken | {port for other, port in spec.ports.items() if other != endpoint}
        requested = {"apiserver-0": options.api_port, REGISTRY: options.registry_port}.get(endpoint)
        if options.parent:  # leave the standard ports to permanent clusters
            preferred = ports.choose(preferred, {preferred, *unavailable})
        _allocate_port(spec, endpoint, preferred, requested, running, unavailable, progress)


def _allocate_port(
    spec: Spec,
    endpoint: str,
    preferred: int,
    requested: int | None,
    running: set[str],
    taken: set[int],
    progress: Progress,
) -> None:
    """Give the endpoint the port that the user requested, else its stored one, else the preferred or a free one."""
    is_balanced = endpoint == "apiserver-0" and LOAD_BALANCER in running
    process = LOAD_BALANCER if is_balanced else endpoint.partition("/")[0]
    stored = spec.ports.get(endpoint)
    has_own_network = isinstance(spec.network, Rootless) or isinstance(spec.layout, Kubeadm)
    is_relayed = has_own_network and "published" in running  # the relay holds the port, even if the component is off
    if stored and (process in running or (is_relayed and endpoint != REGISTRY)):
        if requested and requested != stored:
            raise ClusterError(f"{process} is running on port {stored}; take the cluster down first to change that")
        return
    port = requested or stored or preferred
    is_in_image_names = endpoint == REGISTRY and bool(requested or stored)  # so a stopped copy may have it too
    if (is_in_image_names or port not in taken) and ports.claim(port):
        spec.ports[endpoint] = port
        return
    cause, remedy = ports.why_unclaimed(port)
    if is_in_image_names:
        raise ClusterError(f"the registry's port {port} {cause}: {remedy}, or use --registry-port")
    if requested:
        raise ClusterError(
            f"port {port} {cause}: {remedy}, or choose another with --api-port, or none to have one chosen"
        )
    if stored and (peers := _peers_that_store_port(spec, endpoint, running)):
        raise ClusterError(f"port {port} {cause}, and {peers} know {process} by it: {remedy}")
    spec.ports[endpoint] = ports.choose(port + 1, taken)
    if endpoint.startswith(("apiserver", REGISTRY)) or stored:
        progress.note(f"port {port} {cause}: {endpoint} gets {spec.ports[endpoint]}")


def _peers_that_store_port(spec: Spec, endpoint: str, running: set[str]) -> str:
    """Describe who has stored the endpoint's port, so that it cannot change; empty if nobody has."""
    if endpoint == "apiserver-0" and isinstance(spec.role, Origin):
        return "the machines that joined"
    if endpoint.endswith("/peer") and ((running and spec.etcd > 1) or spec.config.store_address):
        return "the store's members"
    return ""
