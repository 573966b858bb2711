"""Opens the firewall of a host without iptables for what it forwards between machines, and reverts that."""

from minik8s.cluster.host.firewall import packetfilter, tables
from minik8s.cluster.state.spec import Spec
from minik8s.util.linux import nftables
from minik8s.util.linux.nftables import ACCEPT, Nftables


def _comment(spec: Spec) -> str:
    return f"minik8s {spec.bridge} machines"


def allow(spec: Spec, gateway_link: str) -> None:
    """Let other tables pass what this host forwards for a cluster on several machines, and the gateway's API calls.

    This is for a host without iptables, whose own table must reject what is not the cluster's. Raises OSError.
    """
    with Nftables() as netlink:
        wanted = {}
        for chain, _ in tables.denying(netlink):
            if chain.family == nftables.IP6:
                continue
            ipv4 = nftables.nfproto(nftables.IP) if chain.family == nftables.INET else b""
            if chain.hook == nftables.FORWARD:
                wanted[chain] = [ipv4 + match(spec.subnet) + ACCEPT for match in (nftables.saddr, nftables.daddr)]
            elif chain.hook == nftables.INPUT and gateway_link:
                wanted[chain] = packetfilter.nftables_input_rules(spec, gateway_link, chain)
        tables.replace(netlink, wanted, _comment(spec))


def is_open(spec: Spec) -> bool:
    """Return whether the forward chains that :func:`allow` can change have its rules. Raises OSError."""
    with Nftables() as netlink:
        owned = netlink.owned_tables()
        return all(
            tables.has_rules(chain, rules, _comment(spec))
            for chain, rules in tables.denying(netlink)
            if chain.hook == nftables.FORWARD and chain.family != nftables.IP6 and chain.table not in owned
        )


def revoke(spec: Spec) -> None:
    """Undo :func:`allow`. Raises OSError."""
    with Nftables() as netlink:
        tables.delete_rules(netlink, _comment(spec))
