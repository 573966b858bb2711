"""The addresses on which the nftables mode accepts NodePort traffic."""

from minik8s.proxy.nftables.family import FAMILIES
from minik8s.proxy.nftables.frame import networks
from minik8s.proxy.rules import Settings, node_port_networks


def node_port_ips(settings: Settings) -> list[str]:
    """Return the elements of the set ``nodeport-ips``: the configured networks, or else all addresses."""
    if not settings.node_port_addresses:
        return [FAMILIES[settings.family].everywhere]
    return networks(node_port_networks(settings))
