"""The image command's backend for the native runtime."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any, override

from minik8s.images import layout
from minik8s.images.archive import checked_names, opened
from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import parse
from minik8s.kubelet.cri import privileges
from minik8s.kubelet.cri.imagecommand.backend import ImageBackend
from minik8s.kubelet.cri.imagecommand.building import baselayers, thinarchives
from minik8s.kubelet.cri.native.images import HOST_PREFIX, NativeImages, RuntimeMode
from minik8s.kubelet.cri.native.imagestore.store import ImageStore
from minik8s.kubelet.criapi import Image
from minik8s.kubelet.images import folder


class NativeBackend(ImageBackend):
    """The native runtime's image store in ``directory``."""

    adds_host_layer = True

    def __init__(self, directory: str) -> None:
        os.makedirs(directory, exist_ok=True)
        self.store = ImageStore(directory, repairs=True)
        self.directory = directory
        self._archives = Path(directory, layout.ARCHIVES)
        self._mode = RuntimeMode()
        self.service = NativeImages(self.store, self._mode)

    @override
    async def start(self) -> None:
        self._mode.mode, self._mode.note = await privileges.detect()

    @override
    async def load(self, path: str, tag: str, *, on_host: bool) -> list[str]:
        if self._mode.mode == "plain":
            raise RuntimeServiceError(self._mode.note)
        loaded = []
        with self.store.scratch() as (scratch, reserve), opened(path, scratch, reserve) as archive:
            if tag and len(archive.images) > 1:
                raise RuntimeServiceError(f"--tag names one image, and the archive has {len(archive.images)}")
            for image in archive.images:
                names = checked_names(image, tag)
                if reserved := [name for name in names if name.startswith(HOST_PREFIX)]:
                    raise RuntimeServiceError(
                        f"{reserved[0]}: names below {HOST_PREFIX} are the machine's own programs; add --tag NAME"
                    )
                await self.store.load(archive, image.digest, names, on_host=on_host)
                loaded += names
        await self.store.free_replaced()
        return loaded

    @override
    async def base(self, image: Image) -> folder.Base:
        files = self.store.files(image.id)
        if files is None:
            raise RuntimeServiceError(
                f"--from {image.repo_tags[0]}: of the names below {HOST_PREFIX}, use {HOST_PREFIX}host"
            )
        return folder.Base(*self.store.contents(image.id), on_host=files.on_host)

    @override
    async def takes_omitted_layers(self) -> bool:
        return True

    @override
    async def export(self, image: Image, diff_ids: Sequence[str], scratch: Path) -> dict[str, Path]:
        """Take the layers from the archives that are kept for other machines, or else from the image's registry."""
        files = await baselayers.from_archives(thinarchives.kept(self._archives), diff_ids, scratch)
        missing = set(diff_ids) - files.keys()
        if missing and image.repo_digests and not image.pinned:
            files |= await baselayers.from_registry(parse(image.repo_digests[0]), missing, scratch)
        return files

    @override
    async def exportable(self) -> list[Image]:
        return []

    @override
    async def held(self, diff_ids: Sequence[str], like: Sequence[str]) -> dict[str, Any]:
        return dict.fromkeys(await self.store.held_layers(diff_ids))

    @override
    async def find(self, name: str) -> Image | None:
        image = self.store.image(name) or await self.service.image_status(name)
        return image or (Image("", [], [], 0) if await self.store.lost_bases(name) else None)

    @override
    async def verify(self, names: list[str]) -> None:
        if loss := self.store.loss():
            raise RuntimeServiceError(loss)
        for name in names:
            if warning := await self.store.warning(name):
                print(f"warning: {warning}", file=sys.stderr)
        if damages := [damage for name in names if (damage := await self.store.damage(name))]:
            raise RuntimeServiceError("\n".join(damages))
