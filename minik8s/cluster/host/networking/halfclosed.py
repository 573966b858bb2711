"""Keeps the host's conntrack from forgetting a pod's half-closed connection, whose answer it could then not translate.

The kernel's default is one minute. kube-proxy raises that to an hour for its whole machine, by a sysctl. This host is
no node, so only the connections that come from a cluster's bridge get that hour. ``nft`` would print::

    ct timeout half-closed { protocol tcp; policy = { close_wait: 3600 } }
    prerouting:  iifname BRIDGE  ct timeout set "half-closed"
"""

import contextlib
from collections.abc import Iterable

from minik8s.util.linux import nftables as nft
from minik8s.util.linux.nftables import Chain, Nftables

_SECONDS = 3600
_POLICY = "half-closed"
_FAMILIES = {4: nft.IP, 6: nft.IP6}


def _chain(bridge: str, version: int) -> Chain:
    return Chain(f"mk8s-timeouts-{bridge}", "prerouting", nft.PREROUTING, family=_FAMILIES[version])


def _write(netlink: Nftables, bridge: str, version: int, *, is_owned: bool = False) -> None:
    chain = _chain(bridge, version)
    rule = nft.iifname(bridge) + nft.set_timeouts(_POLICY)
    netlink.replace_table({chain: [rule]}, [nft.close_wait_policy(chain, _POLICY, _SECONDS)], is_owned=is_owned)


def keep(bridge: str, versions: Iterable[int]) -> None:
    """Give the bridge's new connections the longer timeout, until :func:`release`. Raises OSError."""
    with Nftables() as netlink:
        existing = netlink.chains()
        for version in versions:
            if _chain(bridge, version) not in existing:  # a new table would take the policy from open connections
                _write(netlink, bridge, version)


def keep_while_open(netlink: Nftables, bridge: str) -> None:
    """Like :func:`keep` for IPv4, until ``netlink`` closes, however its process ends. Needs Linux 5.12."""
    _write(netlink, bridge, 4, is_owned=True)


def release(bridge: str) -> None:
    """Undo :func:`keep`, if it succeeded. Raises OSError."""
    with contextlib.ExitStack() as stack:
        try:
            netlink = stack.enter_context(Nftables())
            existing = netlink.chains()
        except OSError:  # the kernel has no nf_tables
            return
        for version in _FAMILIES:
            if (chain := _chain(bridge, version)) in existing:
                netlink.delete_table(chain.table, chain.family)


def describe_failure(error: OSError) -> str:
    return (
        f"a pod's connection can stay half-closed only for the machine's conntrack timeout ({error.strerror}); "
        f"fix: sudo sysctl net.netfilter.nf_conntrack_tcp_timeout_close_wait={_SECONDS}"
    )
