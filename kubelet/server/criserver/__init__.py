"""Serves the native runtime as a CRI v1 server on ``cri.sock`` in the root directory, for ``crictl``.

The kubelet itself calls the runtime in process. So until a client connects, this is only a listening socket: gRPC and
protobuf are not even imported. :mod:`.service` has the calls, :mod:`.messages` converts their messages, and
:mod:`.streaming` serves exec, attach and port-forward. Upstream's counterpart is containerd's CRI plugin.
"""

import asyncio
import logging
import socket
from pathlib import Path

from minik8s.kubelet import _unixsocket
from minik8s.kubelet.criapi import ImageService, RuntimeService

log = logging.getLogger(__name__)


async def serve(path: Path, runtime: RuntimeService, images: ImageService) -> None:
    """Serve until cancelled. ``runtime`` must be the native one, and started. A failure here leaves the kubelet up."""
    try:
        with socket.socket(socket.AF_UNIX) as listener:
            _unixsocket.listen(listener, path)
            await _await_client(listener)
            from minik8s.kubelet.server.criserver import service

            await service.run(listener, runtime, images)
    except (OSError, ImportError) as error:
        log.error("cannot serve CRI on %s: %s", path, error)
    await asyncio.Event().wait()


async def _await_client(listener: socket.socket) -> None:
    """Return once a connection is waiting to be accepted."""
    loop = asyncio.get_running_loop()
    has_client = asyncio.Event()
    loop.add_reader(listener.fileno(), has_client.set)
    try:
        await has_client.wait()
    finally:
        loop.remove_reader(listener.fileno())
