"""Counts connections to NodePorts on 127.0.0.1, which the nftables mode does not serve, in a named kernel counter.

Upstream: ``pkg/proxy/util/nfacct``. The messages' layout is in linux/netfilter/nfnetlink_acct.h.
"""

import contextlib
import logging
from collections.abc import Iterator
from typing import override

from prometheus_client.core import REGISTRY, CounterMetricFamily
from prometheus_client.registry import Collector

from minik8s.proxy.iptables.commands import Iptables
from minik8s.proxy.program import ProgramError
from minik8s.proxy.rules import LOCALHOST_COUNTER
from minik8s.util.linux.netlink import CREATE, EXCL, Netlink, attribute, attributes

log = logging.getLogger(__name__)

_NETLINK_NETFILTER = 12
_NEW = 7 << 8
_GET = _NEW | 1
_NAME = 1
_PACKETS = 2
_HEADER_BYTES = 4
_REQUEST = bytes(_HEADER_BYTES) + attribute(_NAME, LOCALHOST_COUNTER.encode() + b"\0")
#: Two commits, so that the rule reaches the kernel before it is removed.
_PROBE = f"""*nat
:KUBE-NFACCT-PROBE - [0:0]
-A KUBE-NFACCT-PROBE -m nfacct --nfacct-name {LOCALHOST_COUNTER}
COMMIT
*nat
:KUBE-NFACCT-PROBE - [0:0]
-X KUBE-NFACCT-PROBE
COMMIT
"""


class _Counter(Netlink):
    def __init__(self) -> None:
        super().__init__(_NETLINK_NETFILTER)

    def create(self) -> None:
        with contextlib.suppress(FileExistsError):
            self._request(_NEW, CREATE | EXCL, _REQUEST, "create a packet counter")

    def packets(self) -> int:
        [(_, body)] = self._request(_GET, 0, _REQUEST, "read a packet counter")
        return int.from_bytes(attributes(body[_HEADER_BYTES:])[_PACKETS])


async def set_up(iptables: Iptables) -> bool:
    """Create the counter, and return whether rules can use it. Either may need a kernel module that is missing."""
    try:
        with _Counter() as counter:
            counter.create()
        await iptables.restore(_PROBE)
    except (OSError, ProgramError) as error:
        log.info("connections to NodePorts on 127.0.0.1 are not counted: %s", error)
        return False
    return True


class _Collector(Collector):
    def describe(self) -> list[CounterMetricFamily]:
        return []  # or registering would read the counter

    @override
    def collect(self) -> Iterator[CounterMetricFamily]:
        try:
            with _Counter() as counter:
                packets = counter.packets()
        except FileNotFoundError:  # it is created for the first NodePort
            packets = 0
        except OSError:  # the kernel has no such counters
            return
        name = "kubeproxy_iptables_localhost_nodeports_accepted_packets"
        yield CounterMetricFamily(name, "Packets accepted on NodePorts of the loopback interface", packets)


REGISTRY.register(_Collector())
