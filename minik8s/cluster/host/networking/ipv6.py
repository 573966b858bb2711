"""IPv6 settings for the bridge and nodes of a dual-stack cluster. Addresses and routes are set in :mod:`.network`."""

import contextlib
from pathlib import Path

from minik8s.cluster.state.spec import Spec
from minik8s.util.linux import nfttrial, xtables

_CONF = Path("/proc/sys/net/ipv6/conf")


def missing() -> str:
    """Return what this host lacks for IPv6, or an empty string."""
    if not _CONF.exists():
        return "the kernel has no IPv6"
    if not xtables.error():
        return xtables.error(6)
    return nfttrial.error(6) and f"it needs a packet filter, but {nfttrial.error(6)}, and {xtables.error()}"


def subnet(spec: Spec) -> str:
    """Return the IPv6 subnet that covers the cluster's pods, nodes and load balancers."""
    return spec.cluster_cidr6.replace("/56", "/48")


def host_address(spec: Spec) -> str:
    return spec.node_network6.removesuffix("/64") + "1"


def disable(*links: str) -> None:
    for link in links:
        with contextlib.suppress(FileNotFoundError):  # a kernel without IPv6
            (_CONF / link / "disable_ipv6").write_text("1")


def prepare_node() -> None:
    """In a node's namespace: enable IPv6 without router advertisements, redirects and duplicate address detection."""
    for link in ("all", "default", "eth0"):
        prepare_bridge(link)


def prepare_bridge(bridge: str) -> None:
    """Enable IPv6 on a link, ignoring router advertisements and redirects. Call before it gets an address."""
    for name, value in {"accept_ra": "0", "accept_redirects": "0", "accept_dad": "0", "disable_ipv6": "0"}.items():
        (_CONF / bridge / name).write_text(value)


def is_router() -> bool:
    return (_CONF / "all/forwarding").read_text().strip() != "0"


def make_router() -> None:
    """Enable IPv6 forwarding on the host. That would stop links from accepting router advertisements, so set
    ``accept_ra=2`` first.
    """
    for setting in _CONF.glob("*/accept_ra"):
        if setting.read_text().strip() == "1" and setting.parent.name not in ("all", "default"):
            setting.write_text("2")
    (_CONF / "all/forwarding").write_text("1")
