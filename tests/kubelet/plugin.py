"""The base of the test CSI and DRA drivers: a plugin that registers with the kubelet through a socket."""

import inspect
import os
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from minik8s.kubelet.plugins.proto import registration_pb2 as registration

_REGISTRATION = {
    "GetInfo": ("InfoRequest", "PluginInfo"),
    "NotifyRegistrationStatus": ("RegistrationStatus", "RegistrationStatusResponse"),
}


class Plugin:
    """A gRPC plugin whose method ``NodeDoThis`` is served by ``_node_do_this``, which returns the response's fields.

    ``asked`` records (method, request) for each call. Methods in ``broken`` (method -> message) fail. ``told``
    records the kubelet's registration statuses.
    """

    def __init__(self, kubelet: Path, name: str, *, type: str, socket: str, versions: list[str]) -> None:
        self.name, self.kubelet = name, kubelet
        self._type, self._versions = type, versions
        self.endpoint = kubelet / "plugins" / name / socket
        self.asked: list[tuple[str, Any]] = []
        self.broken: dict[str, str] = {}
        self.failure_code = grpc.StatusCode.INTERNAL
        self.told: list[Any] = []
        self._servers: list[grpc.aio.Server] = []
        self._folders: list[int] = []

    def calls(self, method: str) -> list[Any]:
        return [request for name, request in self.asked if name == method]

    async def serve(self, *services: str, messages: Any) -> None:
        self.endpoint.parent.mkdir(parents=True, exist_ok=True)
        (self.kubelet / "plugins_registry").mkdir(exist_ok=True)
        names = [name.removeprefix("_").title().replace("_", "") for name in dir(self) if name.startswith("_node_")]
        methods = {name: (f"{name}Request", f"{name}Response") for name in names}
        await self._serve(self.endpoint, services, messages, methods)
        await self.announce()

    async def announce(self) -> None:
        await self._serve(self._registration, ["pluginregistration.Registration"], registration, _REGISTRATION)

    @property
    def _registration(self) -> Path:
        return self.kubelet / "plugins_registry" / f"{self.name}-reg.sock".replace("/", "-")

    async def _serve(self, socket: Path, services: Any, messages: Any, methods: dict[str, tuple[str, str]]) -> None:
        socket.unlink(missing_ok=True)
        self._folders.append(os.open(socket.parent, os.O_PATH))  # its own path may be too long for a socket
        server = grpc.aio.server()
        handlers = {
            name: self._handler(name, getattr(messages, takes), getattr(messages, gives))
            for name, (takes, gives) in methods.items()
        }
        for service in services:
            server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(service, handlers),))
        server.add_insecure_port(f"unix:/proc/self/fd/{self._folders[-1]}/{socket.name}")
        await server.start()
        self._servers.append(server)

    def _handler(self, name: str, takes: Any, gives: Any) -> Any:
        function = getattr(self, "".join(f"_{letter.lower()}" if letter.isupper() else letter for letter in name))

        async def answer(request: Any, context: grpc.aio.ServicerContext[Any, Any]) -> Any:
            self.asked.append((name, request))
            if name in self.broken:
                await context.abort(self.failure_code, self.broken[name])
            given = function(request)
            return gives(**((await given if inspect.isawaitable(given) else given) or {}))

        return grpc.unary_unary_rpc_method_handler(
            answer, request_deserializer=takes.FromString, response_serializer=gives.SerializeToString
        )

    async def stop(self) -> None:
        """Stop gracefully and remove the sockets, as a terminating pod does."""
        for server in self._servers:
            await server.stop(None)
        self._registration.unlink(missing_ok=True)
        for folder in self._folders:
            os.close(folder)
        self._servers.clear()
        self._folders.clear()

    def _get_info(self, request: Any) -> dict[str, Any]:
        about = {"type": self._type, "name": self.name, "endpoint": str(self.endpoint)}
        return {**about, "supported_versions": self._versions}

    def _notify_registration_status(self, request: Any) -> None:
        self.told.append(request)
