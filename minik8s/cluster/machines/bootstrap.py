"""TLS bootstrapping of a joining host: trades its token for certificates, and reads the cluster's network
configuration.
"""

import asyncio
import json
from dataclasses import dataclass
from ipaddress import IPv4Network
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from minik8s.apimachinery import podnetworks
from minik8s.apimachinery.addresses import ipv4, ipv4_network
from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home
from minik8s.cluster.machines import csr, joined, store, uploadcerts, wireguard
from minik8s.cluster.machines.tokens import NETWORK
from minik8s.cluster.networking import network, ports
from minik8s.cluster.spec import SLOTS, JoinedSettings, Spec, others

if TYPE_CHECKING:
    from minik8s.kubeclient import Client


_TIMEOUT = 30.0


@dataclass(frozen=True)
class JoinTarget:
    """Identifies the cluster to join and the joining node.

    - ``server`` is the API server's URL.
    - ``first`` is its IP address, that of the host that created the cluster.
    - ``node`` is the name of the new node.
    """

    server: str
    first: str
    node: str


async def bootstrap_node(home: Home, place: JoinTarget, token: str, certificate_key: str) -> Spec:
    """Obtain this host's credentials, then save and return its spec. The cluster's CA must already be in ``home``.

    With a ``certificate_key`` the host joins as a control plane.
    """
    from minik8s.kubeclient import ApiError, Client, Config, TransportError

    here: JoinedSettings = {
        "server": place.server,
        "first": place.first,
        "address": _address(place.first),
        "pods": "",
        "dns": "",
    }
    spec = Spec(home.name, bridged=False, settings={"names": [place.node], "joined": here})
    spec.ports = {endpoint: ports.choose(usual, ()) for endpoint, usual in joined.ports(place.node).items()}
    config = Config(place.server, ca=(home.pki / "ca.crt").read_bytes(), token=token)
    try:
        async with Client(config, user_agent="mk8s-join") as client:
            await (
                _control_plane(client, home, spec, certificate_key) if certificate_key else _node(client, home, spec)
            )
    except (ApiError, TransportError) as error:
        raise ClusterError(f"{place.server} did not accept this machine: {error or type(error).__name__}") from None
    joined.write_kubeconfigs(spec, home)
    spec.save(home)
    return spec


async def _node(client: "Client", home: Home, spec: Spec) -> None:
    """Bootstrap a worker: get the kubelet's client certificate with the token, then use it to request the other
    certificates.
    """
    own = joined.plan(spec, home).certificates[0]
    await csr.request_certificate(client, own, home.pki)
    async with _client_as(client, home, own.name) as known:
        await _load_network_config(spec, home, known)
        for request in joined.plan(spec, home).certificates[1:]:
            await csr.request_certificate(known, request, home.pki)


async def _control_plane(client: "Client", home: Home, spec: Spec, key: str) -> None:
    """Bootstrap a control plane host: download the CA keys, issue its certificates locally, and add it to etcd as a
    learner.

    ``key`` is the ``--certificate-key`` that decrypts the CA keys.
    """
    [node], here, port = spec.node_names, spec.settings["joined"], urlsplit(client.config.server).port or 443
    trusted = (home.pki / "ca.crt").read_bytes()
    uploadcerts.unpack((await client.resource("v1", "secrets").get(uploadcerts.NAME, "kube-system"))["data"], key, home)
    if (home.pki / "ca.crt").read_bytes() != trusted:
        raise ClusterError("the CA in kubeadm-certs differs from the one that discovery verified")
    if not ports.claim(port):
        raise ClusterError(
            f"the API server has port {port} on all machines, and here it is in use by {ports.holder(port)}"
        )
    spec.ports |= {endpoint: ports.choose(usual, ()) for endpoint, usual in joined.control_ports(node).items()}
    spec.ports["apiserver-0"] = port
    here["members"] = ""
    joined.ensure_certificates(spec, home)
    async with _client_as(client, home, "admin") as known:
        said = await _load_network_config(spec, home, known)
    if not str(said.get("store")).startswith("https://"):
        raise ClusterError(
            "the cluster's store is not exposed: run mk8s token create --control-plane on its first machine"
        )
    here["members"] = await store.add(home, said["store"], joined.peer_url(spec))
    here["store"] = said["store"]


def _client_as(client: "Client", home: Home, name: str) -> "Client":
    """Return a client of the same server that authenticates with the certificate ``name`` instead of the token."""
    from minik8s.kubeclient import Client

    certificate, key = ((home.pki / f"{name}{suffix}").read_bytes() for suffix in (".crt", ".key"))
    return Client(client.config._replace(token="", cert=certificate, key=key), user_agent="mk8s-join")


async def _load_network_config(spec: Spec, home: Home, client: "Client") -> dict[str, Any]:
    """Copy the cluster's network configuration into ``spec`` and return its ConfigMap data. Raises ClusterError if the
    subnet is in use here.
    """
    said = dict((await client.resource("v1", "configmaps").get(NETWORK, "kube-system"))["data"])
    nodes = ipv4_network(said.get("nodes"))
    pods = ipv4_network(said.get("pods"))
    slots = {f"10.{64 + slot}.0.0/16": slot for slot in range(SLOTS)}
    if (
        str(nodes) not in slots
        or nodes is None
        or pods is None
        or not pods.subnet_of(nodes)
        or not ipv4(said.get("dns"))
    ):
        raise ClusterError("the cluster's network ConfigMap is invalid")
    spec.slot = slots[str(nodes)]
    reserved = {other.slot for other in others(home)}
    if spec.slot not in network.free_slots(reserved, str(home.path)):
        raise ClusterError(
            f"the cluster's network {nodes} is already in use on this machine, perhaps by another cluster"
        )
    spec.settings["joined"].update({"pods": str(pods), "dns": said["dns"]})
    if "wireguard" in said:
        wireguard.require()
        about = wireguard.node_annotations(home, spec.settings["joined"]["first"])
        own = await _register_node(client, spec.node_names[0], {key: value for key, value in about.items() if value})
        hub = wireguard.parse_hub(said)
        spec.settings["joined"]["wireguard"] = {
            "key": hub["key"],
            "port": hub["port"],
            "network": str(own),
            "address": str(own[1]),
        }
    return said


async def _register_node(client: "Client", node: str, annotations: dict[str, str]) -> IPv4Network:
    """Create the Node before its kubelet does, and return its allocated pod CIDR, which contains its WireGuard address."""
    from minik8s.kubeclient import ApiError

    nodes = client.resource("v1", "nodes")
    about = {"metadata": {"name": node, "annotations": annotations}}
    try:
        await nodes.create(about)
    except ApiError as error:
        if not error.already_exists:
            raise
        await nodes.patch(node, about)
    try:
        async with asyncio.timeout(_TIMEOUT):
            while not (own := podnetworks.claimed(await nodes.get(node))):
                await asyncio.sleep(0.05)
    except TimeoutError:
        raise ClusterError(f"node {node} was not allocated a pod CIDR") from None
    return own


def _address(first: str) -> str:
    """Return the source address that this host uses to reach the IP address ``first``. Raises ClusterError if that is
    local.
    """
    [route] = json.loads(network.run(["ip", "-json", "-4", "route", "get", first]))
    if route.get("type") == "local" or route.get("dev") == "lo":
        raise ClusterError(f"{first} is this machine itself: mk8s node add gives a cluster one more node here")
    return str(route["prefsrc"])
