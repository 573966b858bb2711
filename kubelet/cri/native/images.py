"""The image service of the native runtime.

Image names that start with ``mk8s.local/`` are not pulled: their containers run the programs installed on the
machine (:mod:`kubelet.images.host`), so that pods can run without a registry. Any other name is an OCI image in the
image store.
"""

import hashlib
from collections.abc import Awaitable, Callable, Iterable

from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.kubelet.cri.native.imagestore.layers import HOST_LAYER
from minik8s.kubelet.cri.native.imagestore.store import ImageFiles, ImageStore
from minik8s.kubelet.criapi import Image, Mount
from minik8s.kubelet.images.host import HostLayer, programs

HOST_PREFIX = "mk8s.local/"


def _host_id(name: str) -> str:
    return "sha256:" + hashlib.sha256(name.encode()).hexdigest()


def with_tag(name: str) -> str:
    return name if ":" in name.rpartition("/")[2] else f"{name}:latest"


def only_host_image(image: str) -> str:
    """Return why a node whose containers are plain processes refuses an image."""
    return f"image {image}: without root and without user namespaces only images {HOST_PREFIX}... can run"


class NativeImages:
    """The native runtime's :class:`kubelet.criapi.ImageService`."""

    def __init__(self, store: ImageStore, runtime_mode: RuntimeMode) -> None:
        self._store = store
        self.directory = store.layers.parent
        self._runtime_mode = runtime_mode
        self._host = HostLayer(store.host_layers)
        self._host_base_layer = HostLayer(store.layers, HOST_LAYER)

    @staticmethod
    def host_image(name: str) -> Image:
        name = with_tag(name)
        return Image(id=_host_id(name), repo_tags=[name], repo_digests=[], size=0, pinned=True)

    async def list_images(self) -> list[Image]:
        return [self.host_image(HOST_PREFIX + "host"), *self._store.images()]

    async def image_status(self, image: str) -> Image | None:
        if image.startswith(HOST_PREFIX):
            return self.host_image(image)
        host = self.host_image(HOST_PREFIX + "host")
        if image == host.id:
            return host
        return self._store.image(image) if await self._store.prepare(image) else None

    async def pull_image(self, image: str, auth: dict[str, str] | None = None) -> str:
        if image.startswith(HOST_PREFIX):
            return self.host_image(image).id
        if self._runtime_mode.mode == "plain":
            raise RuntimeServiceError(only_host_image(image))
        try:
            return await self.restore(image, self._store.pull) or await self._store.pull(image, auth)
        finally:
            await self.free_replaced()

    async def restore(self, image: str, pull: Callable[[str], Awaitable[str]]) -> str:
        """Get the lost layers of a built or loaded image by pulling its bases. Return its id, or "" if it has none."""
        bases = await self._store.lost_bases(image)
        for base in bases:
            await pull(base)
        restored = self._store.image(image) if bases else None
        return restored.id if restored else ""

    async def free_replaced(self) -> None:
        """Remove the images that have lost their names and that no container uses."""
        await self._store.free_replaced()

    async def remove_image(self, image: str) -> None:
        if not image.startswith(HOST_PREFIX):
            self._store.remove(image)

    def loss(self) -> str:
        """Return a message with the remedy if running containers have lost layers, else ""."""
        return self._store.loss()

    async def containers_with_loss(self, containers: Iterable[str]) -> list[str]:
        """Return those of these running containers that have lost files of their images."""
        return await self._store.containers_with_loss(containers)

    async def damage(self, image: str) -> str:
        """Return a message with the remedy if the image's files are damaged, else an empty string."""
        return await self._store.damage(image)

    def files(self, image: str) -> ImageFiles:
        """Return an image's layers and configuration; raise :class:`ImageNotFound` if it is not present."""
        if image.startswith(HOST_PREFIX):
            return self._host_files(image)
        files = self._store.files(image)
        if files is None:
            raise ImageNotFound(f"image {image} is not on this node")
        if files.on_host:
            files.lower = (*files.lower, self._host_base_layer.name)
            files.programs = tuple(programs())
        return files

    def _host_files(self, image: str) -> ImageFiles:
        files = ImageFiles(id=_host_id(with_tag(image)), cmd=["/bin/sh"], is_host=True)
        if self._runtime_mode.mode != "plain":  # plain processes have the host itself
            files.layers = str(self._host.directory)
            files.lower = (self._host.name,)
            files.programs = tuple(programs())
        return files

    def volumes(self, mounts: list[Mount]) -> dict[str, ImageFiles]:
        """Return a container's image volumes, keyed by mount path."""
        volumes = {mount.container_path: self.files(mount.image) for mount in mounts if mount.image}
        for image in volumes.values():
            if image.is_host or image.on_host:
                raise RuntimeServiceError("an image of the machine's own programs cannot be a volume")
        return volumes

    def use(self, container: str, images: Iterable[ImageFiles]) -> None:
        ids = [image.id for image in images if not image.is_host]
        if ids:
            self._store.use(container, ids)

    def unmounted(self, container: str) -> None:
        self._store.unmounted(container)

    def release(self, container: str) -> None:
        self._store.release(container)


class RuntimeMode:
    """The runtime's privilege level (see :mod:`kubelet.cri.privileges`), set when it starts."""

    mode = "root"
    note = ""
