"""The image command's backend for Docker and Podman."""

import asyncio
import os
from collections.abc import Sequence
from pathlib import Path
from typing import override

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.docker.images import DockerImages
from minik8s.kubelet.cri.imagecommand.backend import ImageBackend, as_file
from minik8s.kubelet.cri.imagecommand.building import baselayers
from minik8s.kubelet.cri.native.images import with_tag
from minik8s.kubelet.criapi import Image
from minik8s.kubelet.images import folder, hostimage, replaced


class DockerBackend(ImageBackend):
    """The images of a Docker or Podman engine."""

    def __init__(self, endpoint: str) -> None:
        self._engine = Engine(endpoint)
        self.service = DockerImages(self._engine)

    @override
    async def start(self) -> None:
        await self._engine.start()

    @override
    async def close(self) -> None:
        self._engine.close()

    @override
    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        if os.path.isdir(path):
            raise RuntimeServiceError("a Docker engine takes an archive, not a folder")
        async with replaced.replacing(self._engine) as names:
            with as_file(path) as file, open(file, "rb") as archive:
                loaded = await self._engine.load(archive)
            names += loaded
            if tag:
                if len(loaded) != 1:
                    raise RuntimeServiceError(f"--tag names one image, and the archive has {len(loaded)}")
                name, _, version = with_tag(tag).rpartition(":")
                await self._engine.call("tag", loaded[0], name, version)
                names.append(tag)
        return [tag] if tag else loaded

    @override
    async def base(self, image: Image) -> folder.Base:
        details = await self._engine.call("inspect_image", image.id)
        on_host = hostimage.is_built_on_host(image.repo_tags)
        return folder.Base(details.get("Config") or {}, details["RootFS"].get("Layers") or [], on_host=on_host)

    @override
    async def takes_omitted_layers(self) -> bool:
        """Only Docker's classic image store looks for a layer before it reads the archive."""
        status = dict((await self._engine.call("info")).get("DriverStatus") or ())
        return not self._engine.is_podman and "driver-type" not in status

    @override
    async def export(self, image: Image, diff_ids: Sequence[str], scratch: Path) -> dict[str, Path]:
        with open(scratch / "base.tar", "wb") as archive:
            await asyncio.to_thread(archive.writelines, await self._engine.call("get_image", image.id))
        return await baselayers.from_archives([scratch / "base.tar"], diff_ids, scratch)
