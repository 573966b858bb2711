"""Provides the node's pod network to a runtime that calls CNI plugins.

Our plugin (:mod:`kubelet.cri.containerd.plugin`) forwards each CNI request to the kubelet that owns the sandbox,
which attaches it to the pod network as for any runtime.

A runtime configured with other plugins uses those, and their network is kept if the node is the host. If the node
has its own network namespace, the sandbox is moved from that network to ours.
"""

import asyncio
import logging
import os
import socket
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import orjson

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import PortMapping
from minik8s.kubelet.network.namespaces import entered
from minik8s.kubelet.network.pods import PodNetwork
from minik8s.util.linux.rtnetlink import Rtnetlink

logger = logging.getLogger(__name__)

_MAX_REQUEST = 1 << 20


class RemoteNetwork:
    """Serves CNI requests from our plugin on a unix socket. ``living`` returns the ids of all running sandboxes."""

    def __init__(self, state_dir: Path, living: Callable[[], Awaitable[set[str]]]) -> None:
        self._state_dir = state_dir
        self._living = living
        self.socket = str(state_dir / "network.sock")
        self.pod_cidr = ""
        self._pods = PodNetwork(state_dir / "network")
        self._setup_lock = asyncio.Lock()
        self._server: asyncio.Server | None = None

    async def start(self) -> None:
        folder = os.open(self._state_dir, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        listener = socket.socket(socket.AF_UNIX)
        try:
            Path(self.socket).unlink(missing_ok=True)
            listener.bind(f"/proc/self/fd/{folder}/network.sock")  # however long the path is
        finally:
            os.close(folder)
        self._server = await asyncio.start_unix_server(self._serve, sock=listener, limit=_MAX_REQUEST)

    def close(self) -> None:
        if self._server is not None:
            self._server.close()
        self._pods.close()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            request = await reader.readline()  # empty if the caller only checks that we listen
            response = await self._handle(orjson.loads(request)) if request else {}
        except (RuntimeServiceError, OSError, ValueError, LookupError) as error:
            logger.warning("pod network: %s", error)
            response = {"cniVersion": "0.4.0", "code": 11, "msg": str(error)}  # 11: try again later
        writer.write(orjson.dumps(response))
        writer.close()

    async def _handle(self, request: dict[str, Any]) -> dict[str, Any]:
        """Handle a CNI ``ADD`` or ``DEL``, given its environment variables and runtime configuration."""
        sandbox = request["CNI_CONTAINERID"]
        namespace = request["CNI_NETNS"]
        if request["CNI_COMMAND"] == "DEL":
            await self.leave(sandbox)
            return {}
        ports = [_port(port) for port in request.get("portMappings") or []]
        pods = await self.joined()
        await pods.attach(sandbox, namespace, ports)
        return {
            "cniVersion": "0.4.0",
            "interfaces": [{"name": "eth0", "sandbox": namespace}],
            "ips": [_address(ip) for ip in pods.addresses_of(sandbox)],
        }

    async def take(self, sandbox: str, namespace: str, ports: list[PortMapping]) -> None:
        """Move a sandbox from the network that other CNI plugins gave it to the node's pod network."""
        pods = await self.joined()
        with entered(namespace):
            inside = Rtnetlink()
        with inside:
            inside.delete_link("eth0")
        await pods.attach(sandbox, namespace, ports)

    def addresses_of(self, sandbox: str) -> list[str]:
        return self._pods.addresses_of(sandbox)

    async def leave(self, sandbox: str) -> None:
        """Detach a sandbox from the pod network."""
        if self.pod_cidr:  # otherwise a later reconcile cleans up
            pods = await self.joined()
            await pods.detach(sandbox)

    async def joined(self) -> PodNetwork:
        """Return the pod network, setting it up on first use."""
        if not self.pod_cidr:
            raise RuntimeServiceError("the node has no podCIDR yet")
        async with self._setup_lock:
            is_first_use = not self._pods.ready[0]
            await self._pods.set_up(self.pod_cidr)
            if is_first_use:
                await self._pods.reconcile(await self._living())
        return self._pods


def _address(ip: str) -> dict[str, Any]:
    if ":" in ip:
        return {"version": "6", "interface": 0, "address": f"{ip}/128"}
    return {"version": "4", "interface": 0, "address": f"{ip}/32"}


def _port(mapping: dict[str, Any]) -> PortMapping:
    """Parse a CNI port mapping case-insensitively, because containerd capitalises keys differently from the
    specification.
    """
    port = {key.lower(): value for key, value in mapping.items()}
    return PortMapping(port["containerport"], port["hostport"], port["protocol"].upper(), port.get("hostip") or "")
