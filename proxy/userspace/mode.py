"""Creates the userspace mode's proxier. It needs no check, and leaves no rules to clean up."""

import ipaddress
import logging

from minik8s.proxy.options import Options
from minik8s.proxy.tracker import ChangeTracker
from minik8s.proxy.userspace.proxier import UserspaceProxy

log = logging.getLogger(__name__)


def node_port_addresses(options: Options) -> list[str]:
    """Return the addresses on which the userspace mode opens NodePorts; empty for all addresses, or in another mode."""
    if not options.mode.is_in_userspace:
        return []
    return [str(ipaddress.ip_interface(text).ip) for text in options.nodeport_addresses.split(",") if text]


def proxier(tracker: ChangeTracker, options: Options) -> UserspaceProxy:
    addresses = node_port_addresses(options)
    has_own_network = bool(options.host_address) and not options.host_address.startswith("127.")
    created = UserspaceProxy(
        tracker, node_port_addresses=addresses or ("0.0.0.0",), loopback_endpoints=not has_own_network
    )
    log.info(
        "forwarding in userspace: NodePorts on %s; %s",
        ", ".join(addresses) or "all addresses",
        created.cluster_ips_explained,
    )
    return created
