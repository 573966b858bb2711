"""Lets the kubelet hold a new pod's containers back until the node's NetworkPolicy rules cover the pod.

Those rules drop the traffic of an address that the proxy has not seen, so a program would lose its first packets.

The proxy listens on an abstract socket in the node's network namespace, but only while policies exist. Otherwise the
kubelet's ``connect`` fails at once. The kubelet sends one message, ``NAMESPACE/NAME IP...``, and the proxy sends
an :class:`Answer` when its rules have that pod. The message changes no rule, so nobody needs to trust it.

A second socket exists as long as a proxy that enforces policies runs, so that the kubelet can tell "no policy" from
"no proxy".
"""

import asyncio
import contextlib
import hashlib
import logging
import socket
from collections.abc import Callable, Iterator, Sequence
from enum import Enum
from ipaddress import ip_address

log = logging.getLogger(__name__)

#: The longest wait for one answer, in seconds.
TIMEOUT = 10.0


class Answer(Enum):
    """What the proxy says of a pod. The values are the bytes that it sends before it closes the connection."""

    COVERED = b"1"
    NO_POLICIES = b"0"
    #: No proxy enforces policies, or it has ended, or its rules do not have the pod in time.
    NONE = b""


def socket_name(node: str) -> str:
    # A node's name may be longer than a socket's.
    return f"\0mk8s-policies-{hashlib.sha256(node.encode()).hexdigest()[:16]}"


def _presence_name(node: str) -> str:
    return f"{socket_name(node)}-proxy"


@contextlib.contextmanager
def announce_proxy(node: str) -> Iterator[None]:
    """Say that this proxy enforces policies. It must already be listening."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as presence:
        try:
            presence.bind(_presence_name(node))
        except OSError as error:  # not Linux, or a node of the same name shares the machine's network
            log.debug("cannot announce this proxy to the kubelet: %s", error)
        yield


def _has_proxy(node: str) -> bool:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as presence:
        return presence.connect_ex(_presence_name(node)) == 0


async def ask(node: str, pod: str, ips: Sequence[str], publish: Callable[[], bool]) -> Answer:
    """Wait until the rules cover ``pod``, which is ``NAMESPACE/NAME``. Return at once if nobody listens.

    ``publish`` must send the pod's ``ips`` to the API server, where the proxy reads them, and say whether it has.
    If it has not, it is enough that the rules are written, because they drop the traffic of an unknown address.
    """
    has_proxy = _has_proxy(node)  # first, since a proxy listens before it announces itself
    with socket.socket(socket.AF_UNIX) as proxy:
        proxy.setblocking(False)
        if proxy.connect_ex(socket_name(node)):
            return Answer.NO_POLICIES if has_proxy else Answer.NONE
        known = [str(ip_address(ip)) for ip in ips] if publish() else []
        try:
            proxy.send(" ".join([pod, *known]).encode())
            async with asyncio.timeout(TIMEOUT):
                return Answer(await asyncio.get_running_loop().sock_recv(proxy, 1))
        except OSError as error:  # also the timeout
            log.warning("%s: the proxy has not applied NetworkPolicies: %r", pod, error)
            return Answer.NONE
