"""Serves the native runtime as a CRI v1 server on ``cri.sock`` in the root directory, for ``crictl``.

The kubelet itself calls the runtime in process. So until a client connects, this is only a listening socket: gRPC and
protobuf are not even imported. :mod:`.service` has the calls, :mod:`.messages` converts their messages, and
:mod:`.streaming` serves exec, attach and port-forward. Upstream's counterpart is containerd's CRI plugin.
"""

import socket
from pathlib import Path

from minik8s.kubelet import unixsocket
from minik8s.kubelet.criapi import ImageService, RuntimeService


async def serve(path: Path, runtime: RuntimeService, images: ImageService) -> None:
    """Serve until cancelled. ``runtime`` must be the native one, and started. A failure here leaves the kubelet up."""

    async def run(listener: socket.socket) -> None:
        from minik8s.kubelet.server.criserver import service  # noqa: PLC0415

        await service.run(listener, runtime, images)

    await unixsocket.serve_on_demand(path, run)
