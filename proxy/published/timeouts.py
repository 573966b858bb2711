"""Lets a pod's write to a dead peer time out, although the relay's kernel has acknowledged it.

While the machine's socket gets no answer, it has the ``TCP_USER_TIMEOUT`` of the pod's socket. Once it has given up,
the relay ignores the pod, and has the pod's socket send a keepalive probe. So the pod's own kernel reports ETIMEDOUT,
which no packet could tell it.

Both steps need the pod's socket itself, which pidfd_getfd(2) lends for a moment. Without it the connection is reset.
The relay imports this module when a peer first fails to answer.
"""

import asyncio
import contextlib
import logging
import os
import socket
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from minik8s.proxy.published import filters
from minik8s.proxy.published.keepalive import Peer
from minik8s.proxy.userspace.relay import Address
from minik8s.util.linux import netns, sockettable, syscalls
from minik8s.util.linux.conntrack import Conntrack

log = logging.getLogger(__name__)

#: In ``/run/netns``, which is the cluster's own.
_NODE_NETWORKS = "mk8s*"
#: When the reset follows in any case. The pod's kernel takes a second, and then sends a reset itself.
_RESET_SECONDS = 10.0

#: A connection's source and destination.
type _Flow = tuple[Address, Address]
#: Takes the pod's socket, or None if that cannot be had. It runs in another thread, and does not keep the socket.
type _Use = Callable[[socket.socket | None], None]


class Timeouts:
    """Passes timeouts between the pods' sockets and the relay's. ``conntrack`` is that of the cluster's network.

    ``inner`` is always the relay's socket towards a pod. Other clients' connections are left alone.
    """

    def __init__(self, conntrack: Conntrack) -> None:
        self._conntrack = conntrack
        self._waiting: dict[_Flow, _Use] = {}
        self._worker: asyncio.Task[None] | None = None
        self._held: set[socket.socket] = set()

    def close(self) -> None:
        if self._worker:
            self._worker.cancel()
        for held in list(self._held):
            self._release(held)

    def copy(self, inner: socket.socket, outer: socket.socket, peer: Peer) -> None:
        """Give ``outer`` the pod's timeout, if its ``peer`` is still stalled by the time that is known."""
        loop = asyncio.get_running_loop()

        def apply(milliseconds: int) -> None:
            if peer.is_stalled and outer.fileno() >= 0:
                outer.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, milliseconds)

        def read(pod: socket.socket | None) -> None:
            if pod:
                loop.call_soon_threadsafe(apply, pod.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT))

        with contextlib.suppress(OSError):  # it is inbound, or over
            self._request(self._flow_of(inner), read)

    def expire(self, inner: socket.socket) -> None:
        """Make the pod's socket time out. The caller closes ``inner``, whose reset a duplicate holds back."""
        loop = asyncio.get_running_loop()

        def time_out(pod: socket.socket | None) -> None:
            if not pod:
                loop.call_soon_threadsafe(self._release, held)
                return
            held.getpeername()  # fails after a reset, when the pod may have a new connection with these addresses
            pod.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            for option in (socket.TCP_USER_TIMEOUT, socket.TCP_KEEPINTVL, socket.TCP_KEEPIDLE):
                pod.setsockopt(socket.IPPROTO_TCP, option, 1)

        with contextlib.suppress(OSError):  # it is inbound, or over
            flow = self._flow_of(inner)
            filters.mute(inner)
            held = inner.dup()
            self._held.add(held)
            loop.call_later(_RESET_SECONDS, self._release, held)
            self._request(flow, time_out)

    def _release(self, held: socket.socket) -> None:
        self._held.discard(held)
        held.close()

    def _flow_of(self, inner: socket.socket) -> _Flow:
        return self._conntrack.original_addresses(socket.IPPROTO_TCP, inner.getpeername(), inner.getsockname())

    def _request(self, flow: _Flow, use: _Use) -> None:
        self._waiting[flow] = use
        if not self._worker or self._worker.done():
            self._worker = asyncio.create_task(self._work())

    async def _work(self) -> None:
        """Serve the requests, with one search for all that wait: an outage stalls many connections at once."""
        thread = ThreadPoolExecutor(1, "timeouts")  # it cannot return from the nodes' networks
        try:
            while requests := self._waiting:
                self._waiting = {}
                await asyncio.get_running_loop().run_in_executor(thread, _serve, requests)
        finally:
            thread.shutdown(wait=False)


def _serve(requests: dict[_Flow, _Use]) -> None:
    origins = _before_nodes(list(requests))
    holders = _holders(set(origins.values())) if origins else {}
    for flow, use in requests.items():
        try:
            if origins.get(flow) in holders:
                with _borrow(*holders[origins[flow]]) as pod:
                    use(pod)
                continue
        except OSError as error:
            log.info("cannot pass on the timeout of a connection to %s:%d: %s", *flow[1], error)
        use(None)


def _before_nodes(flows: list[_Flow]) -> dict[_Flow, _Flow]:
    """Return the addresses that flows had before a node's NAT. Leaves this thread in a node's network."""
    origins = {}
    for node in Path("/run/netns").glob(_NODE_NETWORKS):
        with contextlib.suppress(OSError):  # the node is being removed
            netns.enter(str(node))
            with Conntrack() as conntrack:
                for flow in flows:
                    with contextlib.suppress(FileNotFoundError):
                        origins[flow] = conntrack.original_addresses(socket.IPPROTO_TCP, *flow)
    return origins


def _holders(flows: set[_Flow]) -> dict[_Flow, tuple[Path, str]]:
    """Return a descriptor in ``/proc``, and what it links to, for each flow that exactly one pod's socket has."""
    found = defaultdict(list)
    for processes in _pod_processes().values():
        links = {f"socket:[{inode}]": flow for flow, inode in _connections(processes) if flow in flows}
        descriptors = {link: path for path, link in _descriptors(processes) if link in links} if links else {}
        for link, path in descriptors.items():
            found[links[link]].append((path, link))
    return {flow: holders[0] for flow, holders in found.items() if len(holders) == 1}


def _pod_processes() -> dict[str, list[Path]]:
    """Return the processes that have a PID namespace other than ours, by their network namespace.

    The kernel shows the namespaces only of processes in the cluster's user namespace, and below it.
    """
    own = os.readlink("/proc/self/ns/pid")
    networks = defaultdict(list)
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if os.readlink(process / "ns/pid") != own:
                networks[os.readlink(process / "ns/net")].append(process)
    return networks


def _connections(processes: list[Path]) -> list[tuple[_Flow, int]]:
    """Return the TCP connections of the processes' network namespace, with their inodes."""
    for process in processes:
        with contextlib.suppress(OSError):  # it has exited
            tables = [table.read_text() for table in (process / "net").iterdir() if table.name in ("tcp", "tcp6")]
            return [connection for table in tables for connection in sockettable.connections(table)]
    return []


def _descriptors(processes: list[Path]) -> Iterator[tuple[Path, str]]:
    for process in processes:
        with contextlib.suppress(OSError):  # it has exited
            for path in (process / "fd").iterdir():
                with contextlib.suppress(FileNotFoundError):
                    yield path, os.readlink(path)


@contextlib.contextmanager
def _borrow(path: Path, link: str) -> Iterator[socket.socket]:
    """Yield a duplicate of the descriptor ``/proc/PID/fd/N``, if that is still the socket ``link``."""
    with contextlib.ExitStack() as stack:
        pidfd = syscalls.pidfd_open(int(path.parent.parent.name))
        stack.callback(os.close, pidfd)
        duplicate = syscalls.pidfd_getfd(pidfd, int(path.name))
        stack.callback(os.close, duplicate)
        if os.readlink(f"/proc/self/fd/{duplicate}") != link:
            raise FileNotFoundError("the pod has closed its socket")
        # With this flag Python leaves the blocking mode alone, which is the pod's too.
        pod = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK, fileno=duplicate)
        stack.callback(pod.detach)
        yield pod
