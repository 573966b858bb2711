"""The bits of a packet's mark that policies use, and the mark of an allowed connection.

The Service rules use the bits 0x4000 and 0x8000.
"""

import hashlib
from collections.abc import Iterable

#: A policy allows the packet.
EGRESS_ALLOWED = 0x10000
INGRESS_ALLOWED = 0x20000
#: The node has received the packet. If it leaves again, IPVS has relayed it.
RECEIVED = 0x80000
#: It came in by a pod's interface, which the rules no longer see when it leaves.
FROM_POD = 0x40000


def digest(rules: Iterable[str]) -> bytes:
    return hashlib.sha256("\n".join(rules).encode()).digest()


def connection_mark(rules: Iterable[str]) -> str:
    """Hash the ruleset into a connection mark. It is never 0, the mark of a connection not yet evaluated."""
    return f"{int.from_bytes(digest(rules)[:4]) | 1:#x}"
