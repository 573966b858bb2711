"""Gives the cluster's registry, which listens on the machine's loopback, the same name on the node and in its pods.

Without root, ``localhost`` is the only name that a machine is sure to resolve, and most tools accept plain HTTP there.
So the kubelet listens at the registry's port on the loopback of the node and of each sandbox, and relays. A registry
with another name is in the pods' ``/etc/hosts`` instead, at the node's address. Every account of the machine may be
able to connect there, and the registry trusts the kubelet, so it relays only for the node and its own pods.
"""

import asyncio
import contextlib
import logging
import socket
from typing import NamedTuple

from minik8s.apimachinery import v1
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubeclient import Informer
from minik8s.kubelet.criapi import PodSandboxStatus, SandboxState
from minik8s.kubelet.network.balancers import SandboxNetworks
from minik8s.kubelet.network.namespaces import tcp_socket
from minik8s.net import relay
from minik8s.util.linux import netns

log = logging.getLogger(__name__)

_SYNC_SECONDS = 5.0
_LOOPBACK = "127.0.0.1"


class Address(NamedTuple):
    host: str
    port: int


def read_address(text: str) -> Address | None:
    """Parse a flag's ``host:port``, which may be empty."""
    host, _, port = text.rpartition(":")
    if text and not (host and port.isdecimal() and 0 < int(port) < 1 << 16):
        raise ValueError(f"{text!r} is not like localhost:5111")
    return Address(host, int(port)) if text else None


def hosts_entry(name: Address | None, node_ips: list[str]) -> str:
    """Return the registry's line for the ``/etc/hosts`` of a pod that has a network of its own, if it needs one."""
    return f"{node_ips[0]}\t{name.host}\n" if name and name.host != "localhost" else ""


class LocalRegistry:
    """Relays from ``name`` to ``server``, in the machine's network if we have kept that. The caller runs ``pods``."""

    def __init__(
        self, runtime: SandboxNetworks, pods: Informer[v1.Pod], name: Address, server: Address, node_ip: str
    ) -> None:
        self._runtime = runtime
        self._pods = pods
        self._port = name.port
        self._server = server
        self._is_in_pods = name.host == "localhost"
        self._node_addresses = [_LOOPBACK] if self._is_in_pods else [_LOOPBACK, node_ip]
        self._on_node: dict[str, asyncio.Server] = {}
        #: By sandbox; None if it needs no listener. A listener keeps the sandbox's namespace alive.
        self._in_sandboxes: dict[str, asyncio.Server | None] = {}
        #: By sandbox, its addresses.
        self._pod_ips: dict[str, list[str]] = {}

    async def add(self, sandbox: str) -> None:
        """Listen in a sandbox, before its first container starts. A failure does not fail the pod."""
        if sandbox in self._in_sandboxes:
            return
        try:
            status = await self._runtime.pod_sandbox_status(sandbox)
            if not status.ips:  # it has the node's network, or none yet
                return
            listener = None
            self._pod_ips[sandbox] = list(status.ips)
            if self._is_in_pods and not self._declares_port(status):
                async with self._runtime.sandbox_network(sandbox) as namespace:
                    listener = await self._listen(tcp_socket(namespace), _LOOPBACK)
            self._in_sandboxes[sandbox] = listener or self._in_sandboxes.get(sandbox)
        except (OSError, RuntimeServiceError) as error:
            log.warning("the registry does not answer in sandbox %s: %s", sandbox[:12], error)

    def _declares_port(self, sandbox: PodSandboxStatus) -> bool:
        """Return whether the pod says that it listens on the registry's port itself."""
        pod = self._pods.get(f"{sandbox.metadata.namespace}/{sandbox.metadata.name}")
        containers = [*pod["spec"]["containers"], *(pod["spec"].get("initContainers") or ())] if pod else []
        return any(port["containerPort"] == self._port for each in containers for port in each.get("ports") or ())

    async def run(self) -> None:
        """Listen on the node and in the sandboxes of an earlier kubelet, and retry what fails, until cancelled."""
        try:
            while True:
                await self._listen_on_node()
                await self._pods.wait_synced()
                with contextlib.suppress(RuntimeServiceError):  # the node's status reports a runtime that is down
                    await self.sync()
                await asyncio.sleep(_SYNC_SECONDS)
        finally:
            for listener in filter(None, (*self._on_node.values(), *self._in_sandboxes.values())):
                listener.close()

    async def _listen_on_node(self) -> None:
        for address in set(self._node_addresses) - self._on_node.keys():
            try:
                self._on_node[address] = await self._listen(socket.socket(), address)
            except OSError as error:
                log.warning("the registry does not answer at %s:%d on this node: %s", address, self._port, error)

    async def sync(self) -> None:
        """Close the listeners of the sandboxes that have stopped, and open those that are missing."""
        known = set(self._in_sandboxes)  # one that is added meanwhile may not be listed
        ready = {each.id for each in await self._runtime.list_pod_sandbox() if each.state is SandboxState.READY}
        for sandbox in known - ready:
            self._pod_ips.pop(sandbox, None)
            if listener := self._in_sandboxes.pop(sandbox):
                listener.close()
        for sandbox in ready - known:
            await self.add(sandbox)

    async def _listen(self, sock: socket.socket, address: str) -> asyncio.Server:
        try:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind((address, self._port))
            return await asyncio.start_server(self._relay, sock=sock)
        except BaseException:
            sock.close()
            raise

    def _admits(self, writer: asyncio.StreamWriter) -> bool:
        """Return whether a client is on the loopback of the node or of a pod, or has the address of either."""
        if writer.get_extra_info("sockname")[0] == _LOOPBACK:
            return True
        client, *_ = writer.get_extra_info("peername") or ("",)
        return client in self._node_addresses or any(client in ips for ips in self._pod_ips.values())

    async def _relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        loop = asyncio.get_running_loop()
        try:
            if not self._admits(writer):
                return
            with await loop.run_in_executor(netns.machine_network(), socket.socket) as sock:
                sock.setblocking(False)
                await loop.sock_connect(sock, tuple(self._server))
                await relay.join((reader, writer), await asyncio.open_connection(sock=sock.dup()))
        except OSError as error:
            log.info("a connection to the registry at %s:%d failed: %s", *self._server, error)
        finally:
            relay.reset(writer.transport)
