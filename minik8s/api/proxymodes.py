"""The table of proxy modes: what each does and needs. The proxy and the code that plans a cluster both read it.

:mod:`proxy.modes` has the code of those that forward in the kernel.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto


class Forwarding(Enum):
    """Where a mode forwards the connections to Services."""

    KERNEL = auto()
    USERSPACE = auto()
    #: Another proxy does.
    ELSEWHERE = auto()


@dataclass(frozen=True, kw_only=True)
class Mode:
    #: The value of ``--proxy-mode``.
    name: str
    forwarding: Forwarding = Forwarding.KERNEL
    #: Command -> its Debian package, for what a cluster that chooses this mode needs besides a packet filter.
    programs: Mapping[str, str] = field(default_factory=dict)
    #: The kernel module that it needs, if that is one that kernels often lack. Only root can use it.
    kernel_module: str = ""
    #: Whether nodes take the Services' addresses as their own, and so can no longer reach the owner of one.
    binds_addresses: bool = False
    #: The notice that the proxy logs, and that ``up`` shows.
    deprecation: str = ""
    #: The back end of NetworkPolicies. If empty, it is the first that works.
    policy_backend: str = ""
    #: What an empty ``--nodeport-addresses`` stands for.
    node_port_addresses: str = ""
    #: Whether NodePorts answer on 127.0.0.1 by default, and whether they do if ``--nodeport-addresses`` names it.
    has_localhost_node_ports: bool = False
    can_serve_localhost: bool = False

    @property
    def is_in_kernel(self) -> bool:
        return self.forwarding is Forwarding.KERNEL

    @property
    def is_in_userspace(self) -> bool:
        """Whether the proxy runs without a packet filter: only for IPv4, and without NetworkPolicies."""
        return self.forwarding is Forwarding.USERSPACE


IPTABLES = Mode(name="iptables", has_localhost_node_ports=True, can_serve_localhost=True)
NFTABLES = Mode(
    name="nftables",
    policy_backend="nftables",
    node_port_addresses="primary",
    can_serve_localhost=True,
)
IPVS = Mode(
    name="ipvs",
    programs={"ipvsadm": "ipvsadm"},
    kernel_module="ip_vs",
    binds_addresses=True,
    deprecation="The ipvs proxier is now deprecated and may be removed in a future release. "
    "Please use 'nftables' instead.",
)
USERSPACE = Mode(name="userspace", forwarding=Forwarding.USERSPACE)
NONE = Mode(name="none", forwarding=Forwarding.ELSEWHERE)

MODES = {mode.name: mode for mode in (IPTABLES, NFTABLES, IPVS, USERSPACE, NONE)}
#: The modes that a cluster file can choose.
KERNEL_MODES = {name: mode for name, mode in MODES.items() if mode.is_in_kernel}
