"""Allocates a cluster's subnet and ports, which all clusters on a host compete for, and creates its network."""

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network, ports
from minik8s.cluster.operations import _relocation
from minik8s.cluster.operations._options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home, machine_lock
from minik8s.cluster.state.spec import LOAD_BALANCER, Spec, others


def allocate_network(
    spec: Spec, home: Home, supervisor_pid: int, running: set[str], options: UpOptions, progress: Progress
) -> None:
    """Allocate the subnet and ports under the host-wide lock, save the spec and create the network.

    The components in ``running`` keep their ports.
    """
    has_host_bridge = spec.bridged and not spec.rootless
    with machine_lock() as reservations:
        neighbours = [*others(home), *filter(None, [_relocation.original_spec(home)])]
        stored_addresses = _addresses_in_store(spec)
        if has_host_bridge:
            _allocate_subnet(spec, home, neighbours, running, progress)
        taken = reservations.ports(supervisor_pid) | {port for other in neighbours for port in other.ports.values()}
        _allocate_ports(spec, taken, running, options, progress)
        if home.exists() and _addresses_in_store(spec) != stored_addresses:
            _relocation.begin(home)
        reservations.add(supervisor_pid, set(spec.ports.values()))
        spec.save(home)  # first, so that `down` finds whatever is made from here on
        if has_host_bridge:
            network.ensure(spec, str(home.path))  # fails if another cluster has taken the saved subnet
            network.reserve(spec.slot, str(home.path))
    if spec.rootless:  # its subnet is private, so this needs no lock
        from minik8s.cluster.host.networking import rootless

        rootless.enter_host()
        rootless.share_loopback(spec)
        network.ensure(spec, str(home.path))


def _addresses_in_store(spec: Spec) -> tuple[int, list[int | None]]:
    """Return the subnet's number, which is in the stored objects, and the ports by which members know each other."""
    return spec.slot, [spec.ports.get(f"{member}/peer") for member in spec.members if spec.etcd > 1]


def _allocate_subnet(spec: Spec, home: Home, neighbours: list[Spec], running: set[str], progress: Progress) -> None:
    """Give a new cluster a subnet, and a stopped one another if its own is taken."""
    can_renumber = not running and spec.members and "machines" not in spec.settings
    if home.exists() and not can_renumber:
        return
    is_established = home.exists() and not _relocation.is_pending(home)
    if is_established and not network.is_taken(spec, str(home.path)):
        return
    network.release(str(home.path))
    free = network.free_slots({other.slot for other in neighbours}, str(home.path))
    if not free:
        raise ClusterError("every subnet from 10.64.0.0/16 to 10.95.0.0/16 is in use; take a cluster down first")
    reserved = network.reserved_slots()
    candidates = [slot for slot in free if slot not in reserved] or free
    if not home.exists():
        spec.slot = candidates[0]
    elif spec.slot not in candidates:
        subnet = spec.subnet
        spec.slot = candidates[0]
        progress.note(f"subnet {subnet} is in use: this cluster gets {spec.subnet}")


def _allocate_ports(spec: Spec, taken: set[int], running: set[str], options: UpOptions, progress: Progress) -> None:
    for endpoint, preferred in spec.preferred_ports().items():
        if spec.rootless:
            from minik8s.cluster.host.networking import rootless

            if not rootless.is_reached_outside(endpoint):
                rootless.choose_port(spec, endpoint, preferred)
                continue
        unavailable = taken | {port for other, port in spec.ports.items() if other != endpoint}
        requested = options.api_port if endpoint == "apiserver-0" else None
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
    if process in running and stored:
        if requested and requested != stored:
            raise ClusterError(f"{process} is running on port {stored}; take the cluster down first to change that")
        return
    port = requested or stored or preferred
    if port not in taken and ports.claim(port):
        spec.ports[endpoint] = port
        return
    holder = "another cluster" if ports.is_free(port) else ports.holder(port)
    if requested:
        raise ClusterError(
            f"port {requested} is in use by {holder}: choose another with --api-port, or none to have one chosen"
        )
    if stored and (peers := _peers_that_store_port(spec, endpoint, running)):
        raise ClusterError(f"port {stored} is in use by {holder}, and {peers} know {process} by it: free it first")
    spec.ports[endpoint] = ports.choose(port + 1, taken)
    if endpoint.startswith("apiserver") or stored:
        progress.note(f"port {port} is in use by {holder}: {endpoint} gets {spec.ports[endpoint]}")


def _peers_that_store_port(spec: Spec, endpoint: str, running: set[str]) -> str:
    """Describe who has stored the endpoint's port, so that it cannot change; empty if nobody has."""
    if endpoint == "apiserver-0" and "machines" in spec.settings:
        return "the machines that joined"
    if endpoint.endswith("/peer") and ((running and spec.etcd > 1) or "store" in spec.settings):
        return "the store's members"
    return ""
