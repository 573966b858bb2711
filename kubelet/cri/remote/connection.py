"""The client of a CRI runtime: makes gRPC calls over its unix socket, and opens TCP connections to the streaming server
that serves ``Exec`` and ``Attach``.
"""

import asyncio
import contextlib
import socket
import struct
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import grpc
import grpc.aio

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.portforward import connect
from minik8s.kubelet.cri.remote.proto import cri_pb2
from minik8s.kubelet.criapi import NotFound

_MAX_MESSAGE = 16 << 20  # as upstream's kubelet: ExecSync returns a command's whole output in one message
_UCRED = struct.Struct("3i")
_SECONDS = 120.0
_CAP_SYS_RESOURCE = 24
_IMAGE_SERVICE_METHODS = ("ListImages", "ImageStatus", "PullImage", "RemoveImage")


class Unimplemented(RuntimeServiceError):
    """The runtime does not implement this CRI method."""


class Deadline(RuntimeServiceError):
    """A CRI call exceeded its deadline."""


class Connection:
    """A gRPC channel to the runtime at ``endpoint``. Call :meth:`open` first."""

    def __init__(self, endpoint: str) -> None:
        self.endpoint = endpoint
        self.path = endpoint.removeprefix("unix://")
        self._channel: Any = None

    def open(self) -> None:
        options = [
            ("grpc.max_receive_message_length", _MAX_MESSAGE),
            ("grpc.max_send_message_length", _MAX_MESSAGE),
            ("grpc.default_authority", "localhost"),  # else the socket's path, which Go's servers refuse
            ("grpc.enable_http_proxy", 0),
            ("grpc.initial_reconnect_backoff_ms", 200),
            ("grpc.max_reconnect_backoff_ms", 1000),
        ]
        self._channel = grpc.aio.insecure_channel(f"unix:{self.path}", options)

    async def close(self) -> None:
        if self._channel is not None:
            await self._channel.close()
            self._channel = None

    async def call(self, request: Any, seconds: float | None = _SECONDS) -> Any:
        """Send a ``<Method>Request`` and return the response.

        Raises :class:`NotFound`, :class:`Unimplemented` or :class:`RuntimeServiceError`.
        """
        name = type(request).__name__.removesuffix("Request")
        service = "ImageService" if name in _IMAGE_SERVICE_METHODS else "RuntimeService"
        method = self._open_channel().unary_unary(
            f"/runtime.v1.{service}/{name}",
            request_serializer=type(request).SerializeToString,
            response_deserializer=getattr(cri_pb2, f"{name}Response").FromString,
        )
        try:
            return await method(request, timeout=seconds)
        except grpc.aio.AioRpcError as error:
            raise self._to_runtime_error(error) from None

    async def kill_containers(self, **selection: Any) -> None:
        """Kill the containers that these fields of a ``ContainerFilter`` select.

        The CRI says that stopping a sandbox or removing a container kills. CRI-O instead sends the stop signal, and
        waits until the call's deadline.
        """
        listed = await self.call(cri_pb2.ListContainersRequest(filter=cri_pb2.ContainerFilter(**selection)))
        for container in listed.containers:
            if container.state != cri_pb2.CONTAINER_EXITED:
                with contextlib.suppress(NotFound):
                    await self.call(cri_pb2.StopContainerRequest(container_id=container.id, timeout=0))

    async def events(self) -> AsyncIterator[Any]:
        """Yield events from the endless ``GetContainerEvents`` stream."""
        stream = self._open_channel().unary_stream(
            "/runtime.v1.RuntimeService/GetContainerEvents",
            request_serializer=cri_pb2.GetEventsRequest.SerializeToString,
            response_deserializer=cri_pb2.ContainerEventResponse.FromString,
        )
        try:
            async for event in stream(cri_pb2.GetEventsRequest()):
                yield event
        except grpc.aio.AioRpcError as error:
            raise self._to_runtime_error(error) from None

    def _open_channel(self) -> Any:
        if self._channel is None:
            raise RuntimeServiceError(f"the connection to the container runtime at {self.endpoint} is not open")
        return self._channel

    def _to_runtime_error(self, error: Any) -> RuntimeServiceError:
        code = error.code()
        text = error.details() or ""
        if code is grpc.StatusCode.NOT_FOUND:
            return NotFound(text)
        if code is grpc.StatusCode.UNIMPLEMENTED:
            return Unimplemented(text)
        if code is grpc.StatusCode.DEADLINE_EXCEEDED:
            return Deadline(text)
        if code is grpc.StatusCode.UNAVAILABLE:
            return RuntimeServiceError(f"the container runtime at {self.endpoint} does not answer: {text}")
        return RuntimeServiceError(text or code.name)

    async def dial(self, host: str, port: int) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Open a TCP connection in the runtime's network namespace, where its streaming server listens on loopback."""
        return await connect(port, namespace=await asyncio.to_thread(self.network_namespace), address=host)

    def network_namespace(self) -> str:
        """Return the path of the runtime's network namespace, or "" if its process is not visible from here."""
        directory = self.process_directory()
        return f"{directory}/ns/net" if directory else ""

    def lowest_oom_score(self) -> int | None:
        """Return the runtime's own ``oom_score_adj`` if it may not give a container a lower one, and else None."""
        directory = self.process_directory()
        if not directory:
            return None
        status = dict(line.split(":", 1) for line in Path(directory, "status").read_text().splitlines())
        may_lower = int(status["CapEff"], 16) >> _CAP_SYS_RESOURCE & 1
        return None if may_lower else int(Path(directory, "oom_score_adj").read_text())

    def process_directory(self) -> str:
        """Return the runtime's directory in ``/proc``, or "" if its process is not visible from here."""
        with socket.socket(socket.AF_UNIX) as probe:
            probe.connect(self.path)
            pid, _uid, _gid = _UCRED.unpack(probe.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _UCRED.size))
        return f"/proc/{pid}" if pid else ""
