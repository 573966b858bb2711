"""Adds Service IPs to the loopback interface and removes them, so that the node can listen on them."""

import errno
from ipaddress import ip_interface

from minik8s.util.linux.rtnetlink import Rtnetlink

INTERFACE = "lo"
INDEX = 1  # in every network namespace


async def claim(ip: str) -> bool:
    """Add an IP address to the loopback interface. Return True if it was added, or False if it was already there, in
    which case the caller should not remove it later. Raises OSError.
    """
    with Rtnetlink() as netlink:
        return netlink.add_address(INDEX, ip_interface(ip))


async def release(ip: str) -> None:
    """Remove the address, if it is there. Raises OSError."""
    try:
        with Rtnetlink() as netlink:
            netlink.delete_address(INDEX, ip_interface(ip))
    except OSError as error:
        if error.errno != errno.EADDRNOTAVAIL:
            raise
