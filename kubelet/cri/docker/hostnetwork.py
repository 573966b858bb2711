"""Puts hostNetwork pods into the node's network namespace, which need not be that of the engine's host.

The Engine API cannot name a namespace, but ``--network container:ID`` joins whichever that container's process is in.
So the pod's pause process enters the node's namespace by itself, and then gives up its privileges.
"""

import asyncio
import os
from typing import Any

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.docker.engine import Engine

#: Where the pause process finds the namespace.
NAMESPACE = "/node-network"
_JOIN_SECONDS = 30.0
_POLL_SECONDS = 0.01


def _node_namespace() -> str:
    return f"/proc/{os.getpid()}/ns/net"


def host_config() -> dict[str, Any]:
    """Return the ``HostConfig`` fields that let a pause process enter the node's network namespace."""
    return {
        "Mounts": [{"Type": "bind", "Source": _node_namespace(), "Target": NAMESPACE, "ReadOnly": False}],
        "CapAdd": ["SYS_ADMIN", "SETUID"],
    }


def has_joined(pid: int) -> bool:
    """Return whether a process is alive and in the node's network namespace."""
    try:
        return os.path.samefile(f"/proc/{pid}/ns/net", _node_namespace())
    except OSError:
        return False


async def wait_joined(engine: Engine, sandbox_id: str) -> None:
    """Wait until a started sandbox is in the node's network namespace. Raises :class:`RuntimeServiceError`."""
    try:
        async with asyncio.timeout(_JOIN_SECONDS):
            while (state := (await engine.inspect(sandbox_id))["State"])["Running"]:
                if has_joined(state["Pid"]):
                    return
                await asyncio.sleep(_POLL_SECONDS)
        reason = os.strerror(state["ExitCode"])
    except TimeoutError:
        reason = f"timed out after {_JOIN_SECONDS:g} s"
    raise RuntimeServiceError(f"the sandbox cannot enter the node's network namespace: {reason}")
