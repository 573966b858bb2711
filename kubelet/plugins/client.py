"""The gRPC connection to a plugin's Unix socket, and the registration client."""

import asyncio
import os
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from minik8s.apimachinery import names
from minik8s.kubelet.plugins.handler import PluginError, PluginInfo
from minik8s.kubelet.plugins.proto import registration_pb2 as registration


class DriverError(PluginError):
    """A call to a driver failed. The message is formatted as Go's gRPC client formats it."""


class PluginConnection:
    """A gRPC channel to a Unix socket, addressed through its directory's descriptor because socket paths are limited to
    107 bytes.
    """

    def __init__(self, socket: Path) -> None:
        self._folder = os.open(socket.parent, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
        # Some servers refuse a request whose authority is a path.
        options = [("grpc.default_authority", "localhost"), ("grpc.enable_http_proxy", 0)]
        place = f"unix:/proc/self/fd/{self._folder}/{socket.name}"
        self.channel = grpc.aio.insecure_channel(place, options=options)

    async def call(self, method: str, request: Any, answer: Any, *, seconds: float) -> Any:
        try:
            ask = self.channel.unary_unary(
                method, request_serializer=type(request).SerializeToString, response_deserializer=answer.FromString
            )
            return await ask(request, timeout=seconds)
        except (asyncio.CancelledError, grpc.aio.UsageError):
            # Closing the channel, as when a driver registers again, cancels its calls. That must not end the caller.
            if (task := asyncio.current_task()) and task.cancelling():
                raise
            raise DriverError("rpc error: code = Canceled desc = grpc: the client connection is closing") from None
        except grpc.aio.AioRpcError as error:
            code = "".join(word.capitalize() for word in error.code().name.split("_"))
            raise DriverError(f"rpc error: code = {code} desc = {error.details()}") from None

    async def close(self) -> None:
        await self.channel.close()
        os.close(self._folder)


class RegistrationClient:
    """A client of the Registration service on a socket in ``plugins_registry``."""

    def __init__(self, socket: Path) -> None:
        self._wire = PluginConnection(socket)

    async def info(self) -> PluginInfo:
        """Call GetInfo. Raises DriverError if it fails or the driver's name is invalid."""
        found = await self._call("GetInfo", registration.InfoRequest(), registration.PluginInfo)
        if wrong := names.dns1123_subdomain(found.name.lower()):
            raise DriverError(f"driver name {found.name!r}: {wrong[0]}")
        return PluginInfo(found.type, found.name, found.endpoint, tuple(found.supported_versions))

    async def notify_status(self, problem: str = "") -> None:
        """Send the plugin the result of its registration; an empty ``problem`` means success."""
        said = registration.RegistrationStatus(plugin_registered=not problem, error=problem)
        await self._call("NotifyRegistrationStatus", said, registration.RegistrationStatusResponse)

    async def _call(self, method: str, request: Any, answer: Any) -> Any:
        return await self._wire.call(f"/pluginregistration.Registration/{method}", request, answer, seconds=10.0)

    async def close(self) -> None:
        await self._wire.close()
