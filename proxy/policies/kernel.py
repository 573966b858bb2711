"""Cheap questions about the node's packet filters, which the table of back ends and the back ends both ask."""

import errno
import shutil

from minik8s.util.linux import nftables

NFT_TABLE = "mk8s-policies"
#: The errors that mean "no rules": the table or chain is missing (ENOENT), the kernel has no nfnetlink
#: (EPROTONOSUPPORT), or its nfnetlink has no nf_tables (EINVAL from Linux, EOPNOTSUPP from sandboxes).
_ABSENT = (errno.ENOENT, errno.EPROTONOSUPPORT, errno.EINVAL, errno.EOPNOTSUPP)


def has_iptables(family: int) -> bool:
    return shutil.which("iptables" if family == 4 else "ip6tables") is not None


def nft_rules(family: int, table: str, chain: str) -> list[nftables.Rule]:
    """Return the rules of a chain, without running a program. Raises OSError if they cannot be read."""
    try:
        with nftables.Nftables() as kernel:
            return kernel.rules(nftables.FAMILIES[family], table, chain)
    except OSError as error:
        if error.errno in _ABSENT:
            return []
        raise
