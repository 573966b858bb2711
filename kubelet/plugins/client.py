"""Calls to a plugin over its unix socket."""

import os
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from minik8s.apimachinery import names
from minik8s.kubelet.plugins.handler import PluginError, PluginInfo
from minik8s.kubelet.plugins.proto import registration_pb2 as registration


class DriverError(PluginError):
    """The driver did not do it, or is not there; the text is as gRPC's clients in Go write it."""


class PluginConnection:
    """A socket by its folder's descriptor: the path of a unix socket has 107 bytes at most, and those of nodes are long."""

    def __init__(self, socket: Path) -> None:
        self._folder = os.open(socket.parent, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
        # Some servers refuse a request whose authority is a path.
        options = [("grpc.default_authority", "localhost"), ("grpc.enable_http_proxy", 0)]
        place = f"unix:/proc/self/fd/{self._folder}/{socket.name}"
        self.channel = grpc.aio.insecure_channel(place, options=options)

    async def call(self, method: str, request: Any, answer: Any, *, seconds: float) -> Any:
        ask = self.channel.unary_unary(
            method, request_serializer=type(request).SerializeToString, response_deserializer=answer.FromString
        )
        try:
            return await ask(request, timeout=seconds)
        except grpc.aio.AioRpcError as error:
            code = "".join(word.capitalize() for word in error.code().name.split("_"))
            raise DriverError(f"rpc error: code = {code} desc = {error.details()}") from None

    async def close(self) -> None:
        await self.channel.close()
        os.close(self._folder)


class RegistrationClient:
    """The socket in ``plugins_registry``, through which a plugin says who it is."""

    def __init__(self, socket: Path) -> None:
        self._wire = PluginConnection(socket)

    async def info(self) -> PluginInfo:
        """Raises DriverError for who has no name that a driver may have."""
        found = await self._call("GetInfo", registration.InfoRequest(), registration.PluginInfo)
        if wrong := names.dns1123_subdomain(found.name.lower()):
            raise DriverError(f"driver name {found.name!r}: {wrong[0]}")
        return PluginInfo(found.type, found.name, found.endpoint, tuple(found.supported_versions))

    async def notify_status(self, problem: str = "") -> None:
        """What came of it; nothing is wrong when ``problem`` is empty."""
        said = registration.RegistrationStatus(plugin_registered=not problem, error=problem)
        await self._call("NotifyRegistrationStatus", said, registration.RegistrationStatusResponse)

    async def _call(self, method: str, request: Any, answer: Any) -> Any:
        return await self._wire.call(f"/pluginregistration.Registration/{method}", request, answer, seconds=10.0)

    async def close(self) -> None:
        await self._wire.close()
