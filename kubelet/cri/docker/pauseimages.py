"""Chooses a sandbox's image, and makes sure that the engine has it. Our own is built here, without a registry."""

import asyncio
import io
import tarfile
from typing import Any

from minik8s.kubelet.cri.docker import hostnetwork
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.images import DockerImages
from minik8s.kubelet.cri.pauseprogram import program

_DEFAULT_IMAGE = "mk8s.local/pause:1"
_HOST_NETWORK_IMAGE = "mk8s.local/pause:1-host-network"


class PauseImages:
    """``custom`` is ``--pod-infra-container-image``, or ""."""

    def __init__(self, engine: Engine, images: DockerImages, custom: str) -> None:
        self._engine = engine
        self._images = images
        self._custom = custom
        self._lock = asyncio.Lock()

    async def ensure(self, *, joins_network: bool = False) -> dict[str, Any]:
        """Return a pause container's ``Image`` and ``Entrypoint``, after pulling or building a missing image.

        The image is given by its id, since the engine resolves a name anew whenever it lists the container.
        Only our own program can join the node's network, so ``joins_network`` overrides a custom image.
        """
        if self._custom and not joins_network:
            found = await self._images.image_status(self._custom)
            return {"Image": found.id if found else await self._images.pull_image(self._custom)}
        name = _HOST_NETWORK_IMAGE if joins_network else _DEFAULT_IMAGE
        async with self._lock:
            found = await self._images.image_status(name)
            image_id = found.id if found else await self._build(name, joins_network)
        arguments = [hostnetwork.NAMESPACE] if joins_network else []
        return {"Image": image_id, "Entrypoint": ["/pause", *arguments]}

    async def _build(self, name: str, joins_network: bool) -> str:
        architecture = (await self._engine.call("version"))["Arch"]
        data = _image_tar(architecture, joins_namespace=joins_network)
        await self._engine.call("import_image_from_data", data, repository=name)
        return str((await self._engine.call("inspect_image", name))["Id"])


def _image_tar(architecture: str, *, joins_namespace: bool) -> bytes:
    """Return a tar archive that contains only the pause executable for ``architecture``, for the engine to import as an
    image.
    """
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        binary = program(architecture, joins_namespace=joins_namespace)
        info = tarfile.TarInfo("pause")
        info.size = len(binary)
        info.mode = 0o755
        archive.addfile(info, io.BytesIO(binary))
    return buffer.getvalue()
