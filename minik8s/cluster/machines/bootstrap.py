"""TLS bootstrapping of a joining host: trades its token for certificates, and reads the cluster's network
configuration.
"""

import contextlib
import itertools
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from ipaddress import IPv4Network
from typing import Any
from urllib.parse import urlsplit

from minik8s.api import podnetworks
from minik8s.apimachinery.addresses import ipv4, ipv4_network
from minik8s.cluster import ClusterError
from minik8s.cluster.certs import keyfiles
from minik8s.cluster.host.networking import network, ports
from minik8s.cluster.machines import (
    controlplanes,
    csr,
    iproute,
    joinedcerts,
    sharedsettings,
    store,
    uploadcerts,
    wireguard,
)
from minik8s.cluster.machines.tokens import read_network_config, read_workers_settings
from minik8s.cluster.planning import joined
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import SERVICE_CIDR, SLOTS, Spec, others
from minik8s.cluster.state.variants import JoinedControlPlane, MachineNetwork, Worker
from minik8s.kubeclient import ApiError, Client, Config, ConfigError, TransportError
from minik8s.util import wait
from minik8s.util.errors import error_text

_TIMEOUT = 30.0


@dataclass(frozen=True)
class JoinTarget:
    """Identifies the cluster to join and the joining node.

    - ``server`` is the API server's URL.
    - ``first`` is its IP address.
    - ``node`` is the name of the new node, and ``kubelet_flags`` are its own flags.
    """

    server: str
    first: str
    node: str
    kubelet_flags: list[str] = field(default_factory=list)


async def bootstrap_node(home: Home, place: JoinTarget, token: str, certificate_key: str) -> Spec:
    """Obtain this host's credentials, then save and return its spec. The cluster's CA must already be in ``home``.

    With a ``certificate_key`` the host joins as a control plane.
    """
    spec = Spec(home.name, network=MachineNetwork())
    network.choose_filter_program(spec)
    spec.config.node_names = [place.node]
    spec.config.joined = Worker(place.server, place.first, _source_address(place.first))
    if place.kubelet_flags:
        spec.config.flags = {f"kubelet-{place.node}": place.kubelet_flags}
    spec.ports = {endpoint: ports.choose(preferred, ()) for endpoint, preferred in joined.ports(place.node).items()}
    async with _joining(home, spec, token) as client:
        if certificate_key:
            await _bootstrap_control_plane(client, home, spec, certificate_key)
        else:
            await _bootstrap_worker(client, home, spec)
    return spec


async def renew_worker(home: Home, spec: Spec, place: JoinTarget, token: str) -> None:
    """Get all of a joined worker's certificates anew, and save where it now reaches the cluster.

    It asks as itself if it still can, since a token gets no certificate in the name of a Ready node.
    """
    spec.joined.address = _source_address(place.first)
    spec.joined.server = place.server
    spec.joined.seed_address = place.first
    kubelet_client, *remaining = joined.plan(spec, home).certificates
    async with _joining(home, spec, token) as client:
        try:
            async with _client_as(client, home, kubelet_client.name) as node:
                await csr.request_certificate(node, kubelet_client, home.pki, spec.validity)
        except ApiError, TransportError, ConfigError, OSError:  # expired, damaged, or of the previous CA
            await csr.request_certificate(client, kubelet_client, home.pki, spec.validity)
        async with _client_as(client, home, kubelet_client.name) as authenticated:
            for request in remaining:
                await csr.request_certificate(authenticated, request, home.pki, spec.validity)


@contextlib.asynccontextmanager
async def _joining(home: Home, spec: Spec, token: str) -> AsyncIterator[Client]:
    """Yield a client with the token. If the block succeeds, write the kubeconfigs and save ``spec``."""
    server = spec.joined.server
    config = Config(server, ca=(home.pki / "ca.crt").read_bytes(), token=token)
    try:
        async with Client(config, user_agent="mk8s-join") as client:
            yield client
    except (ApiError, TransportError) as error:
        raise ClusterError(f"{server} did not accept this machine: {error_text(error)}") from None
    joinedcerts.write_kubeconfigs(spec, home)
    spec.save(home)


async def _bootstrap_worker(client: Client, home: Home, spec: Spec) -> None:
    """Bootstrap a worker: get the kubelet's client certificate with the token, then use it to request the other
    certificates.
    """
    kubelet_client = joined.plan(spec, home).certificates[0]
    await csr.request_certificate(client, kubelet_client, home.pki)
    async with _client_as(client, home, kubelet_client.name) as authenticated:
        network_config = await _load_network_config(spec, home, authenticated)
        sharedsettings.adopt(spec, home, await read_workers_settings(authenticated, network_config))
        has_default_validity = spec.validity == Spec(spec.name).validity  # which the first certificate has
        for request in joined.plan(spec, home).certificates[1 if has_default_validity else 0 :]:
            await csr.request_certificate(authenticated, request, home.pki, spec.validity)


async def _bootstrap_control_plane(client: Client, home: Home, spec: Spec, key: str) -> None:
    """Bootstrap a control plane host: get the CA keys and the cluster's settings, and issue its certificates.

    Last, when nothing else can refuse the join, add it to the store as a learner.

    ``key`` is the ``--certificate-key`` that decrypts the CA keys.
    """
    [node] = spec.node_names
    port = urlsplit(client.config.server).port or 443

    trusted = (home.pki / "ca.crt").read_bytes()
    secret = await client.resource("v1", "secrets").get(uploadcerts.NAME, "kube-system")
    sharedsettings.adopt(spec, home, uploadcerts.unpack(secret["data"], key, home))
    if (home.pki / "ca.crt").read_bytes() != trusted:
        raise ClusterError("the CA in kubeadm-certs differs from the one that discovery verified")
    if not ports.claim(port):
        cause, remedy = ports.why_unclaimed(port)
        raise ClusterError(f"the API server has port {port} on all machines, and here it {cause}: {remedy}")
    spec.ports |= {endpoint: ports.choose(preferred, ()) for endpoint, preferred in joined.control_ports(node).items()}
    spec.ports["apiserver-0"] = port
    spec.config.joined = JoinedControlPlane(**vars(spec.joined))  # its role decides its certificates
    provisional = joinedcerts.ensure_certificates(spec, home)
    async with _client_as(client, home, "admin") as authenticated:
        planes = await controlplanes.listed(authenticated)
        for plane in planes:
            if node in plane.nodes or plane.address == spec.joined.address:
                raise ClusterError(
                    f"the cluster has the control plane {plane.name} at {plane.address} already: if this machine "
                    f"replaces it, first run 'mk8s node remove {plane.name}' on another control plane"
                )
        planes.sort(key=lambda plane: plane.address != spec.joined.seed_address)  # that one is known to be alive
        urls = spec.store.external_urls or [url for plane in planes for url in plane.members.values()]
        held = await sharedsettings.read(spec, home, urls) if urls else None
        if held is None or held.settings is None:
            raise ClusterError("the cluster does not hold its settings yet: run mk8s upgrade on its control planes")
        sharedsettings.adopt(spec, home, held.settings)
        await _load_network_config(spec, home, authenticated)
    for name, suffix in itertools.product(provisional, ("crt", "key")):  # they lack the cluster's names and validity
        if name not in keyfiles.AUTHORITIES:
            (home.pki / f"{name}.{suffix}").unlink()
    joinedcerts.ensure_certificates(spec, home)
    if not spec.store.members:
        spec.joined.votes = True  # it has no member to promote
        return
    spec.joined.joined_through = held.url
    try:
        spec.joined.earlier_members = await store.add(home, held.url, joined.peer_url(spec))
    except ApiError as error:
        raise ClusterError(
            f"the store takes no new member ({error}). All control planes must be up and have finished "
            "joining: remove a lost one first, with mk8s node remove NAME"
        ) from None


def _client_as(client: Client, home: Home, name: str) -> Client:
    """Return a client of the same server that authenticates with the certificate ``name`` instead of the token."""
    certificate, key = ((home.pki / f"{name}{suffix}").read_bytes() for suffix in (".crt", ".key"))
    return Client(client.config._replace(token="", cert=certificate, key=key), user_agent="mk8s-join")


async def _load_network_config(spec: Spec, home: Home, client: Client) -> dict[str, Any]:
    """Copy the cluster's network configuration into ``spec``, and return its ConfigMap's data.

    Raises ClusterError if the subnet is in use here.
    """
    config = await read_network_config(client)
    subnet = ipv4_network(config.get("nodes"))
    pods = ipv4_network(config.get("pods"))
    slots = {f"10.{64 + slot}.0.0/16": slot for slot in range(SLOTS)}
    if config.get("slot", "") in map(str, range(SLOTS)) and str(subnet).endswith("/16"):  # one that the user chose
        slots[str(subnet)] = int(config["slot"])
        spec.config.subnet = str(subnet)
    pods_are_in_subnet = subnet is not None and pods is not None and pods.subnet_of(subnet)
    if str(subnet) not in slots or not pods_are_in_subnet or not ipv4(config.get("dns")):
        raise ClusterError("the cluster's network ConfigMap is invalid")

    spec.slot = slots[str(subnet)]
    reserved = {other.slot for other in others(home)}
    owner = str(home.path)
    is_slot_taken = spec.slot not in network.unused_slots(reserved, owner)
    if user := "another cluster" if is_slot_taken else network.clash(spec.subnet, network.foreign_routes(owner)):
        raise ClusterError(f"the cluster's network {subnet} is already in use on this machine, by {user}")
    services = ipv4_network(config.get("services", SERVICE_CIDR))
    if services is None:
        raise ClusterError("the cluster's network ConfigMap is invalid")
    spec.config.service_subnet = str(services)
    spec.joined.cluster_cidr = str(pods)
    spec.joined.dns_address = config["dns"]
    if "wireguard" in config or wireguard.FOR_ALL in config:
        await _configure_wireguard(spec, home, client, config)
    return config


async def _configure_wireguard(spec: Spec, home: Home, client: Client, config: dict[str, Any]) -> None:
    """Publish this host's public key on its Node, and store the hub's and our own address in ``spec``."""
    wireguard.require()
    annotations = wireguard.node_annotations(home, spec.joined.seed_address)
    [node] = spec.node_names
    pod_cidr = await _register_node(client, node, {key: value for key, value in annotations.items() if value})
    spec.joined.wireguard = wireguard.spoke_settings(config, pod_cidr)


async def _register_node(client: Client, node: str, annotations: dict[str, str]) -> IPv4Network:
    """Create the Node before its kubelet does, and return its pod CIDR, which contains its WireGuard address."""
    nodes = client.resource("v1", "nodes")
    body = {"metadata": {"name": node, "annotations": annotations}}
    try:
        await nodes.create(body)
    except ApiError as error:
        if not error.already_exists:
            raise
        await nodes.patch(node, body)
    async for _ in wait.AsyncAttempts(_TIMEOUT):
        if pod_cidr := podnetworks.claimed(await nodes.get(node)):
            break
    else:
        raise ClusterError(f"node {node} was not allocated a pod CIDR")
    return pod_cidr


def _source_address(first: str) -> str:
    """Return the source address that this host uses to reach the IP address ``first``. Raises ClusterError if that is
    local.
    """
    route = iproute.route_to(first)
    if route.get("type") == "local" or route.get("dev") == "lo":
        raise ClusterError(f"{first} is this machine itself: mk8s node add gives a cluster one more node here")
    return str(route["prefsrc"])
