"""Where a rootless cluster's outbound traffic may go."""

import functools
import ipaddress
import time

from minik8s.util.linux.rtnetlink import Rtnetlink

#: For a machine that has only its loopback interface.
OFFLINE_ADDRESS = "127.64.0.1"


def machine_address() -> str:
    """Return an address of this machine other than 127.0.0.1, so that pods reach the servers that listen on all
    addresses and no others, as they do with root.
    """
    return _machine_address(int(time.monotonic()))


@functools.lru_cache(maxsize=1)
def _machine_address(second: int) -> str:
    """Ask the kernel once in each ``second``."""
    with Rtnetlink() as netlink:
        addresses = [address.ip for _, address in netlink.addresses()]
    return next((str(ip) for ip in addresses if not ip.is_loopback), OFFLINE_ADDRESS)


@functools.lru_cache(maxsize=256)
def may_reach(client: str, address: str) -> bool:
    """Return whether a client may send to ``address``.

    Only loopback clients, such as the API server calling a webhook, reach the host's loopback.
    """
    ip = ipaddress.ip_address(address)
    if ip.is_unspecified or ip.is_multicast:
        return False
    return not ip.is_loopback or ipaddress.ip_address(client).is_loopback
