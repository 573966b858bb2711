"""Lets the kubelet hold a new pod's containers back until the node's NetworkPolicy rules cover the pod.

Those rules drop the traffic of an address that the proxy has not seen, so a program would lose its first packets.

The proxy listens on an abstract socket in the node's network namespace, but only while policies exist. Otherwise the
kubelet's ``connect`` fails at once. The kubelet sends one message, ``NAMESPACE/NAME IP...``, and the proxy closes the
connection when its rules have that pod. The message changes no rule, so nobody needs to trust it.

A second socket exists as long as the proxy runs, so that the kubelet can tell "no policy" from "no proxy yet".
"""

import asyncio
import contextlib
import hashlib
import logging
import socket
from collections.abc import Callable, Iterator, Sequence
from ipaddress import ip_address

log = logging.getLogger(__name__)

#: The longest wait, in seconds. A pod that starts after it reaches only its node, until the proxy catches up.
TIMEOUT = 10.0


def socket_name(node: str) -> str:
    # A node's name may be longer than a socket's.
    return f"\0mk8s-policies-{hashlib.sha256(node.encode()).hexdigest()[:16]}"


def _presence_name(node: str) -> str:
    return f"{socket_name(node)}-proxy"


@contextlib.contextmanager
def announce_proxy(node: str) -> Iterator[None]:
    """Make :func:`has_proxy` true. A proxy that enforces policies must already be listening."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as presence:
        try:
            presence.bind(_presence_name(node))
        except OSError as error:  # not Linux, or a node of the same name shares the machine's network
            log.debug("cannot announce this proxy to the kubelet: %s", error)
        yield


def has_proxy(node: str) -> bool:
    """Return whether the node's proxy runs, so that :func:`wait` holds a pod if any policy is enforced."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as presence:
        return presence.connect_ex(_presence_name(node)) == 0


async def wait(node: str, pod: str, ips: Sequence[str], publish: Callable[[], bool]) -> None:
    """Return once the rules cover ``pod``, which is ``NAMESPACE/NAME``, or at once if no policy is enforced.

    ``publish`` must send the pod's ``ips`` to the API server, where the proxy reads them, and say whether it has.
    """
    with socket.socket(socket.AF_UNIX) as proxy:
        proxy.setblocking(False)
        try:
            proxy.connect(socket_name(node))
            proxy.send(" ".join([pod, *(str(ip_address(ip)) for ip in ips)]).encode())
            if publish():
                async with asyncio.timeout(TIMEOUT):
                    await asyncio.get_running_loop().sock_recv(proxy, 1)
        except TimeoutError:
            log.warning("%s: starting, although the proxy has not applied NetworkPolicies within %g s", pod, TIMEOUT)
        except OSError:  # nobody listens, or no longer
            return
