"""A client of gRPC health checking (grpc.health.v1.Health/Check)."""

import asyncio

import grpc
import grpc.aio

from minik8s.apimachinery.release import MINOR
from minik8s.kubelet.probes.proto.health_pb2 import HealthCheckRequest, HealthCheckResponse

_CHANNEL_OPTIONS = (("grpc.enable_http_proxy", 0), ("grpc.primary_user_agent", f"kube-probe/1.{MINOR}"))
_STATES = {number: name for name, number in HealthCheckResponse.ServingStatus.items()}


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
            "/grpc.health.v1.Health/Check",
            request_serializer=HealthCheckRequest.SerializeToString,
            response_deserializer=HealthCheckResponse.FromString,
        )
        try:
            remaining = deadline - asyncio.get_running_loop().time()
            response = await call(HealthCheckRequest(service=service), timeout=remaining)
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
    state = response.status if response else HealthCheckResponse.UNKNOWN  # grpc gives None for a malformed one
    if state != HealthCheckResponse.SERVING:
        return False, f'service unhealthy (responded with "{_STATES.get(state, state)}")'
    return True, "service healthy"
