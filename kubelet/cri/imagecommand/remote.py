"""The image command's backend for containerd and CRI-O."""

import os
from collections.abc import Sequence
from pathlib import Path
from typing import Any, override

from minik8s.images.errors import RuntimeServiceError
from minik8s.images.platforms import choose
from minik8s.kubelet.cri.imagecommand import crioarchive
from minik8s.kubelet.cri.imagecommand.backend import ImageBackend, as_file
from minik8s.kubelet.cri.imagecommand.building import baselayers
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.images import RemoteImages
from minik8s.kubelet.criapi import Image
from minik8s.kubelet.images import folder, hostimage


class RemoteBackend(ImageBackend):
    """The images of a containerd or CRI-O."""

    def __init__(self, endpoint: str) -> None:
        self._connection = Connection(endpoint)
        self._images = RemoteImages(self._connection)
        self.service = self._images

    @override
    async def start(self) -> None:
        self._connection.open()

    @override
    async def close(self) -> None:
        await self._connection.close()

    @override
    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        if await self._images.is_crio():
            return await crioarchive.load(self._images, path, tag)
        if os.path.isdir(path):
            raise RuntimeServiceError("containerd takes an archive, not a folder")
        async with self._images.replacing():
            with as_file(path) as file:  # ctr does not get our input
                loaded = await self._images.load(file)
            if tag:
                if len(loaded) != 1:
                    raise RuntimeServiceError(f"--tag names one image, and the archive has {len(loaded)}")
                loaded = [await self._images.tag(loaded[0], tag)]
        for name in loaded:
            await self._images.await_current(name)
        return loaded

    @override
    async def base(self, image: Image) -> folder.Base:
        described = await self._images.configuration(image)
        on_host = hostimage.is_built_on_host(image.repo_tags)
        diff_ids = described["rootfs"]["diff_ids"] or []
        return folder.Base(described["config"], diff_ids, on_host=on_host, descriptors=await self._layers(image))

    async def _layers(self, image: Image) -> list[dict[str, Any]]:
        """Return the layers that an image's manifest lists. The list is empty if that manifest cannot be told."""
        if await self._images.is_crio():  # which finds omitted layers by their diff ids
            return []
        digest = await self._images.manifest_digest([*image.repo_tags, *image.repo_digests, image.id][0])
        try:
            manifest = await self._images.document(digest)
            while "manifests" in manifest:
                manifest = await self._images.document(choose(manifest))
        except RuntimeServiceError:  # containerd has chosen another platform, or the name has just gone
            return []
        return manifest["layers"] if manifest["config"]["digest"] == image.id else []

    @override
    async def takes_omitted_layers(self) -> bool:
        return await self._images.is_crio()

    @override
    async def export(self, image: Image, diff_ids: Sequence[str], scratch: Path) -> dict[str, Path]:
        await self._images.export(image, str(scratch / "base.tar"))
        return await baselayers.from_archives([scratch / "base.tar"], diff_ids, scratch)
