"""The gRPC connection to a plugin's Unix socket, and the registration client."""

import asyncio
import os
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from minik8s.apimachinery import names
from minik8s.kubelet.plugins.handler import DriverError, PluginInfo
from minik8s.kubelet.plugins.proto import registration_pb2 as registration

_UNCERTAIN_CODES = ("CANCELLED", "DEADLINE_EXCEEDED", "UNAVAILABLE", "RESOURCE_EXHAUSTED", "ABORTED")


class PluginConnection:
    """A gRPC channel to a Unix socket, addressed through its directory's descriptor because socket paths are limited to
    107 bytes.
    """

    def __init__(self, socket: Path) -> None:
        self._folder = os.open(socket.parent, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
        # Some servers refuse a request whose authority is a path.
        options = [("grpc.default_authority", "localhost"), ("grpc.enable_http_proxy", 0)]
        target = f"unix:/proc/self/fd/{self._folder}/{socket.name}"
        self.channel = grpc.aio.insecure_channel(target, options=options)

    async def call(
        self, method: str, request: Any, response_type: Any, *, seconds: float, wait_for_ready: bool = False
    ) -> Any:
        """Make a unary call with a deadline of ``seconds``, and return the response. Raises DriverError."""
        try:
            send = self.channel.unary_unary(
                method,
                request_serializer=type(request).SerializeToString,
                response_deserializer=response_type.FromString,
            )
            return await send(request, timeout=seconds, wait_for_ready=wait_for_ready)
        except asyncio.CancelledError, grpc.aio.UsageError:
            # Closing the channel, as when a driver registers again, cancels its calls. That must not end the caller.
            if (task := asyncio.current_task()) and task.cancelling():
                raise
            raise DriverError("rpc error: code = Canceled desc = grpc: the client connection is closing") from None
        except grpc.aio.AioRpcError as error:
            code = "".join(word.capitalize() for word in error.code().name.split("_"))
            failure = DriverError(f"rpc error: code = {code} desc = {error.details()}")
            failure.is_final = error.code().name not in _UNCERTAIN_CODES
            failure.code = error.code().name
            raise failure from None

    async def close(self) -> None:
        await self.channel.close()
        os.close(self._folder)


class RegistrationClient:
    """A client of the Registration service on a socket in ``plugins_registry``."""

    def __init__(self, socket: Path) -> None:
        self._connection = PluginConnection(socket)

    async def info(self) -> PluginInfo:
        """Call GetInfo. Raises DriverError if it fails or the driver's name is invalid."""
        response = await self._call("GetInfo", registration.InfoRequest(), registration.PluginInfo)
        names_resource = response.type == "DevicePlugin"  # its handler validates that
        if not names_resource and (errors := names.dns1123_subdomain(response.name.lower())):
            raise DriverError(f"driver name {response.name!r}: {errors[0]}")
        return PluginInfo(response.type, response.name, response.endpoint, tuple(response.supported_versions))

    async def notify_status(self, problem: str = "") -> None:
        """Send the plugin the result of its registration; an empty ``problem`` means success."""
        status = registration.RegistrationStatus(plugin_registered=not problem, error=problem)
        await self._call("NotifyRegistrationStatus", status, registration.RegistrationStatusResponse)

    async def _call(self, method: str, request: Any, response_type: Any) -> Any:
        return await self._connection.call(
            f"/pluginregistration.Registration/{method}", request, response_type, seconds=10.0
        )

    async def close(self) -> None:
        await self._connection.close()
