"""The host's packet filter rules for a cluster, for iptables and for nf_tables: pure functions of the spec."""

from collections.abc import Sequence
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from minik8s.cluster.host.networking import ipv6
from minik8s.cluster.state.spec import REGISTRY, Spec
from minik8s.util.linux import nftables as nft

if TYPE_CHECKING:
    from minik8s.util.linux.nftables import Chain

ENTRY = "MK8S-ENTRY"
#: In a cluster's nftables table, the chain in which the host agent admits other machines.
JOINED = "joined"
_PROHIBITED = {4: "icmp-admin-prohibited", 6: "icmp6-adm-prohibited"}


def networks(spec: Spec, version: int) -> list[str]:
    """Return the networks of the cluster's nodes and pods in one IP version, the bridge's first."""
    return spec.networks if version == 4 else [ipv6.subnet(spec)]


def own_ports(spec: Spec) -> list[int]:
    """Return the machine's TCP ports that nodes and pods reach whatever its firewall says.

    These are the ports of the cluster's processes, except those of its store, which only this machine's API servers
    use, and of its registry. An external store at the machine's address counts, because the API server may run in a
    node.
    """
    store = {f"{member}/{use}" for member in spec.members for use in ("client", "peer")}
    ports = {port for endpoint, port in spec.ports.items() if endpoint not in (*store, REGISTRY)}
    external = map(urlsplit, spec.store.external_urls)
    return sorted(ports | {url.port for url in external if url.port and url.hostname == spec.machine_address})


def input_rules(spec: Spec, link: str, version: int = 4) -> list[str]:
    """Return the iptables rules that accept from ``link`` what the cluster needs: replies, and calls to its ports."""
    neighbour_discovery = (135, 136) if version == 6 else ()
    return [
        f"-i {link} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
        *(f"-i {link} -p tcp --dport {port} -j ACCEPT" for port in own_ports(spec)),
        *(f"-i {link} -p ipv6-icmp --icmpv6-type {kind} -j ACCEPT" for kind in neighbour_discovery),
    ]


def belongs_to_iptables(chain: Chain) -> bool:
    return chain.name.isupper()


def nftables_input_rules(spec: Spec, link: str, chain: Chain) -> list[bytes]:
    """Return the equivalent of :func:`input_rules` for an nftables chain.

    iptables refuses a table of its own that has nftables' conntrack match, so there a reply is known by its TCP flags.
    """
    reply = nft.TCP_ACK if belongs_to_iptables(chain) else nft.ESTABLISHED
    matches = [reply, *(nft.protocol("tcp", port) for port in own_ports(spec))]
    matches += nft.NEIGHBOUR_DISCOVERY if spec.dual and chain.family != nft.IP else ()
    return [nft.iifname(link) + match + nft.ACCEPT for match in matches]


def jumps(spec: Spec) -> dict[str, dict[str, str]]:
    """Return ``{table: {built-in chain: the chain of ours that it jumps to first}}``."""
    chain = f"MK8S-{spec.slot}"
    return {
        "filter": {"FORWARD": chain, "INPUT": f"{chain}-IN", "OUTPUT": f"{chain}-OUT"},
        "nat": {"POSTROUTING": chain},
    }


def filter_rules(spec: Spec, version: int = 4, uplinks: Sequence[str] = ()) -> str:
    """Return the cluster's chains as input for ``iptables-restore --noflush`` (or ip6tables).

    Only the cluster's own packets and replies are forwarded to it, because other hosts on the link can guess pod and
    kubelet addresses. Traffic within the bridge is accepted explicitly: Docker sets FORWARD to DROP and sends
    bridged frames through it. The host reaches the bridge, and the bridge the cluster's own ports. Its other packets to
    the host go on to the owner's rules, unless they have a source that is not the cluster's.

    A packet that still has a Service address was translated by no proxy, and is rejected; the host's own only on
    ``uplinks``.
    """
    chain = f"MK8S-{spec.slot}"
    bridge = spec.bridge
    subnet, *pod_range = networks(spec, version)
    refuse = f"REJECT --reject-with {_PROHIBITED[version]}"
    return "\n".join(
        [
            "*filter",
            f":{chain} - [0:0]",
            f":{chain}-IN - [0:0]",
            f":{chain}-OUT - [0:0]",
            *(f"-A {chain}-IN {rule}" for rule in input_rules(spec, bridge, version)),
            *(f"-A {chain}-IN -i {bridge} -s {pods} -j RETURN" for pods in pod_range),
            f"-A {chain}-IN -i {bridge} ! -s {subnet} -j DROP",
            f"-A {chain}-OUT -o {bridge} -j ACCEPT",
            *(f"-A {chain}-OUT -o {link} -d {spec.service_cidr_of(version)} -j REJECT" for link in uplinks),
            f"-A {chain} -i {bridge} -o {bridge} -j ACCEPT",
            f"-A {chain} -o {bridge} -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT",
            f"-A {chain} -o {bridge} -j {refuse}",
            *(f"-A {chain} -i {bridge} -s {pods} ! -d {spec.service_cidr} ! -o mk8s+ -j ACCEPT" for pods in pod_range),
            f"-A {chain} -i {bridge} ! -s {subnet} -j {refuse}",
            f"-A {chain} -i {bridge} -d {spec.service_cidr_of(version)} -j REJECT",
            # Traffic to another cluster is left for that cluster's chain to reject, whichever chain comes first.
            f"-A {chain} -i {bridge} ! -o mk8s+ -j ACCEPT",
            "COMMIT",
            "*nat",
            f":{chain} - [0:0]",
            *(f"-A {chain} -s {pods} ! -o {bridge} -j MASQUERADE" for pods in pod_range),
            *(f"-A {chain} -d {pods} -j RETURN" for pods in pod_range),
            f"-A {chain} -s {subnet} ! -d {subnet} -j MASQUERADE",
            "COMMIT",
            "",
        ]
    )


def plugin_entry_rules(spec: Spec) -> str:
    """Return a node's nat chain ``MK8S-ENTRY`` for a pod network of the user's, as input for ``iptables-restore``.

    A plugin may give a pod any address of the range, so the node at which the host or the gateway enters need not be
    the pod's. Masquerading brings the reply back the same way.
    """
    sources = (spec.host_address, spec.node_address("gateway-0"))
    rules = [f"-A {ENTRY} -s {source} -d {spec.cluster_cidr} -j MASQUERADE" for source in sources]
    return "\n".join(["*nat", f":{ENTRY} - [0:0]", *rules, f"-A POSTROUTING -j {ENTRY}", "COMMIT", ""])


def plugin_entry_chains(spec: Spec) -> dict[Chain, list[bytes]]:
    """Return the nftables equivalent of :func:`plugin_entry_rules`."""
    sources = (spec.host_address, spec.node_address("gateway-0"))
    rules = [nft.saddr(source) + nft.daddr(spec.cluster_cidr) + nft.MASQUERADE for source in sources]
    return {nft.Chain(ENTRY.lower(), "postrouting", nft.POSTROUTING, nft.SRCNAT, "nat"): rules}


def nftables_chains(spec: Spec, uplinks: Sequence[str] = (), version: int = 4) -> dict[Chain, list[bytes]]:
    """Return the nftables equivalent of :func:`filter_rules`, as encoded rules by chain, in a table named after the
    bridge.

    Other tables may still drop the traffic; :mod:`cluster.host.firewall.openings` handles those.
    """
    bridge = spec.bridge
    family = nft.FAMILIES[version]
    own = networks(spec, version)
    foreign_source = b"".join(nft.saddr(network, negate=True) for network in own)
    foreign_destination = b"".join(nft.daddr(network, negate=True) for network in own)
    refuse_services = nft.daddr(spec.service_cidr_of(version)) + nft.REFUSE[version]
    incoming = nft.Chain(bridge, "input", nft.INPUT, family=family)
    return {
        nft.Chain(bridge, "forward", nft.FORWARD, family=family): [
            nft.iifname(bridge) + nft.oifname(bridge) + nft.ACCEPT,
            nft.oifname(bridge) + nft.ESTABLISHED + nft.ACCEPT,
            nft.oifname(bridge) + nft.PROHIBIT[version],
            nft.iifname(bridge) + foreign_source + nft.PROHIBIT[version],
            nft.iifname(bridge) + refuse_services,
        ],
        incoming: [
            *nftables_input_rules(spec, bridge, incoming),
            nft.iifname(bridge) + foreign_source + nft.DROP,
        ],
        nft.Chain(bridge, "output", nft.OUTPUT, family=family): [
            nft.oifname(link) + refuse_services for link in uplinks
        ],
        nft.Chain(bridge, "postrouting", nft.POSTROUTING, nft.SRCNAT, "nat", family=family): [
            nft.saddr(network) + foreign_destination + nft.MASQUERADE for network in own
        ],
    }
