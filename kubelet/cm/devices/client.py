"""The gRPC client of a device plugin. Its calls raise DriverError."""

import logging
import os
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc.aio

from minik8s.kubelet.cm.devices.proto import devices_pb2 as pb
from minik8s.kubelet.plugins.client import PluginConnection
from minik8s.kubelet.plugins.handler import DriverError

log = logging.getLogger(__name__)

VERSION = "v1beta1"
_SERVICE = f"/{VERSION}.DevicePlugin"
_CONNECT_SECONDS = 10.0
_CALL_SECONDS = 30.0


class DevicePlugin:
    """A connection to one plugin. Call :meth:`connect` first."""

    def __init__(self, socket: Path) -> None:
        self._socket = socket
        self._connection = PluginConnection(socket)
        self.options = pb.DevicePluginOptions()

    async def connect(self) -> None:
        """Read the plugin's options. It may register a moment before it listens."""
        if self._socket.exists() and not os.access(self._socket, os.W_OK):  # a plain user's kubelet, and root's Docker
            raise DriverError(f"the kubelet may not use the plugin's socket: give the plugin runAsUser: {os.geteuid()}")
        method = f"{_SERVICE}/GetDevicePluginOptions"
        self.options = await self._connection.call(
            method, pb.Empty(), pb.DevicePluginOptions, seconds=_CONNECT_SECONDS, wait_for_ready=True
        )

    async def list_and_watch(self) -> AsyncIterator[list[pb.Device]]:
        """Yield all devices after each change, until the plugin goes away."""
        try:
            async for data in self._connection.channel.unary_stream(f"{_SERVICE}/ListAndWatch")(b""):
                yield list(pb.ListAndWatchResponse.FromString(data).devices)
        except grpc.aio.AioRpcError as error:
            log.warning("device plugin %s: %s", self._socket.name, error.details())

    async def preferred(self, available: list[str], must_include: list[str], size: int) -> list[str]:
        """Return the devices that the plugin would choose; none if it has no preference."""
        if not self.options.get_preferred_allocation_available:
            return []
        candidates = pb.Candidates(available=available, must_include=must_include, size=size)
        request = pb.PreferredAllocationRequest(containers=[candidates])
        response = await self._call("GetPreferredAllocation", request, pb.PreferredAllocationResponse)
        return [device for container in response.containers for device in container.ids]

    async def allocate(self, ids: list[str]) -> pb.ContainerAllocateResponse:
        request = pb.AllocateRequest(containers=[pb.DeviceIDs(ids=ids)])
        response = await self._call("Allocate", request, pb.AllocateResponse)
        if not response.containers:
            raise DriverError("its response to Allocate is empty")
        return response.containers[0]

    async def pre_start(self, ids: list[str]) -> None:
        if self.options.pre_start_required:
            await self._call("PreStartContainer", pb.DeviceIDs(ids=ids), pb.Empty)

    async def _call(self, method: str, request: Any, response_type: Any) -> Any:
        return await self._connection.call(f"{_SERVICE}/{method}", request, response_type, seconds=_CALL_SECONDS)

    async def close(self) -> None:
        await self._connection.close()
