"""A client of gRPC health checking (grpc.health.v1.Health/Check) that needs no generated code.

The request has one string field and the response one enum field, so both are coded by hand.
"""

import asyncio

import grpc
import grpc.aio

from minik8s.apimachinery.release import MINOR
from minik8s.net.protowire import encode_varint

_CHANNEL_OPTIONS = (("grpc.enable_http_proxy", 0), ("grpc.primary_user_agent", f"kube-probe/1.{MINOR}"))
_SERVICE_TAG = b"\x0a"  # field 1, length-delimited
_STATUS_TAG = 0x08  # field 1, varint
_SERVING = 1
_STATES = {0: "UNKNOWN", 1: "SERVING", 2: "NOT_SERVING", 3: "SERVICE_UNKNOWN"}


def _encode(service: str) -> bytes:
    name = service.encode()
    return _SERVICE_TAG + encode_varint(len(name)) + name if name else b""


def _decode(data: bytes) -> int:
    return data[1] if len(data) >= 2 and data[0] == _STATUS_TAG else 0


async def check(target: str, service: str, timeout: float) -> tuple[bool, str]:
    """Return whether ``service`` at ``target`` is serving, and upstream's message for the result."""
    deadline = asyncio.get_running_loop().time() + timeout
    async with grpc.aio.insecure_channel(target, _CHANNEL_OPTIONS) as channel:
        try:
            async with asyncio.timeout_at(deadline):  # as upstream, a refused connection is tried again
                await channel.channel_ready()
        except TimeoutError:
            problem = f'failed to connect service "{target}" within {timeout:g}s: context deadline exceeded'
            return False, f"timeout: {problem}"
        call = channel.unary_unary(
            "/grpc.health.v1.Health/Check", request_serializer=_encode, response_deserializer=_decode
        )
        try:
            state = await call(service, timeout=deadline - asyncio.get_running_loop().time())
        except grpc.aio.AioRpcError as error:
            if error.code() is grpc.StatusCode.UNIMPLEMENTED:
                return (
                    False,
                    "error: this server does not implement the grpc health protocol "
                    f"(grpc.health.v1.Health): {error.details()}",
                )
            if error.code() is grpc.StatusCode.DEADLINE_EXCEEDED:
                return False, f"timeout: health rpc did not complete within {timeout:g}s"
            return False, f"error: health rpc probe failed: {error.details()}"
    if state != _SERVING:
        return False, f'service unhealthy (responded with "{_STATES.get(state, state)}")'
    return True, "service healthy"
