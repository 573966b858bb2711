"""Stores the native runtime's images in a directory that the nodes of a machine share.

:mod:`minik8s.images.layout` lists its files. A pulled layer is a symlink to one that the user's clusters share.

Writers take ``flock`` locks, so two nodes that pull the same image download it once. A layer is flushed to disk
before it gets its name (:mod:`.layers`), and the index after that (:mod:`.index`).
"""

import asyncio
import fcntl
import logging
import os
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.images import layerholds, layout, platforms
from minik8s.images.errors import RuntimeServiceError
from minik8s.images.manifest import check_settings, configuration, manifest
from minik8s.images.references import Reference, parse
from minik8s.kubelet.cri.native.imagestore import mounts
from minik8s.kubelet.cri.native.imagestore.index import REMEDY, Entry, ImageIndex, is_replaced, layer_names
from minik8s.kubelet.cri.native.imagestore.layers import LayerStore, layer_name
from minik8s.kubelet.cri.native.imagestore.locks import locked
from minik8s.kubelet.cri.native.imagestore.owners import Owners
from minik8s.kubelet.criapi import Image

if TYPE_CHECKING:
    from minik8s.images.archive import Archive
    from minik8s.kubelet.cri.native.imagestore.registry import Registry

logger = logging.getLogger(__name__)

#: The report about those that run on a lost layer.
LOSS = "image files were deleted under {}: delete those pods, and new ones get their images again"
_OWNERS = {
    Owners.UNMAPPED: "image {} was unpacked with other user ids than you have now: " + REMEDY.format("it"),
    Owners.UNKNOWN: "all files of image {} are root's, perhaps because it was unpacked without subordinate ids: "
    + REMEDY.format("it"),
}


@dataclass(slots=True)
class ImageFiles:
    """An image's layers and configuration, as needed to start a container."""

    id: str
    layers: str = ""  # the directory that ``lower`` is relative to
    lower: tuple[str, ...] = ()  # overlayfs' order: the top layer first
    entrypoint: list[str] = field(default_factory=list)
    cmd: list[str] = field(default_factory=list)
    env: list[str] = field(default_factory=list)
    working_dir: str = ""
    user: str = ""
    stop_signal: str = ""
    is_host: bool = False
    on_host: bool = False  # built on the host image
    programs: tuple[str, ...] = ()  # directories of the host, mounted read-only at the same place
    volumes: tuple[str, ...] = ()  # the paths of its VOLUME instructions


class ImageStore:
    """The store in the directory ``root``.

    With ``repairs``, a pull or load reads the layers that are already there, and replaces damaged ones. That is too
    slow for a kubelet, which may pull at each start of a container.

    A cluster's store, ``.images``, shares pulled layers with the user's other clusters. One in a directory that
    the user chose holds them itself.
    """

    def __init__(self, root: str, *, repairs: bool = False) -> None:
        self._root = Path(os.path.realpath(root))
        self._index = ImageIndex(self._root)
        self._layers = LayerStore(self._root, repairs=repairs, uses_cache=Path(root).name == layout.STORE)
        self._used_at = 0
        self._used = set[str]()
        self.host_layers = self._root / layout.HOST_LAYERS
        self.layers = self._layers.directory
        self._mounts = mounts.Mounts(self._root)
        self._repairs = repairs
        self._layers.hold()

    # Lookups

    def images(self) -> list[Image]:
        """Return all images. Those that any node's containers use count as pinned."""
        used = self._in_use()
        images = [self._image(image_id, entry) for image_id, entry in self._index.entries().items()]
        for image in images:
            image.pinned = image.pinned or image.id in used
        return images

    def image(self, name: str) -> Image | None:
        image_id = self._index.find(name)
        return self._image(image_id, self._index.entries()[image_id]) if image_id is not None else None

    @staticmethod
    def _image(image_id: str, entry: Entry) -> Image:
        user = str(entry["config"].get("User") or "")
        pinned = entry.get("pinned", False)
        return Image(image_id, list(entry["repo_tags"]), list(entry["repo_digests"]), entry["size"], user, pinned)

    def files(self, name: str) -> ImageFiles | None:
        """Return an image's layers and configuration, or None if it is not stored."""
        image_id = self._index.find(name)
        if image_id is None:
            return None
        entry = self._index.entries()[image_id]
        config = entry["config"]
        check_settings(config)  # stored by <= 0.7.0: those in another case are unchecked
        volumes = config.get("Volumes")  # stored by <= 0.4.0: unchecked
        return ImageFiles(
            id=image_id,
            layers=str(self._root / layout.LAYERS),
            lower=tuple(layer_names(entry)),
            entrypoint=config.get("Entrypoint") or [],
            cmd=config.get("Cmd") or [],
            env=config.get("Env") or [],
            working_dir=config.get("WorkingDir") or "",
            user=config.get("User") or "",
            stop_signal=config.get("StopSignal") or "",
            on_host=entry.get("on_host", False),
            volumes=tuple(volumes) if isinstance(volumes, dict) else (),
        )

    def contents(self, image_id: str) -> tuple[Entry, list[str]]:
        """Return the ``config`` section of a stored image's configuration, and its diff ids, the lowest first."""
        entry = self._index.entries()[image_id]
        return entry["config"], entry["diff_ids"]

    async def held_layers(self, diff_ids: Iterable[str]) -> dict[str, int]:
        """Return the size of each of these layers that a stored image has whole. An archive may omit those."""
        sizes: dict[str, int] = {}
        for entry in self._index.entries().values():
            shares = [entry["size"] // len(entry["diff_ids"]) for _ in entry["diff_ids"]]  # stored by <= 0.5.0
            sizes.update(zip(entry["diff_ids"], entry.get("sizes", shares), strict=True))
        held = {}
        for diff_id in sizes.keys() & diff_ids:
            name = layer_name(diff_id)
            if await self._layers.is_usable(name) and not await self._layers.is_broken(name):
                held[diff_id] = sizes[diff_id]
        return held

    async def prepare(self, name: str) -> bool:
        """Adapt an image to this process's id mapping. Return False if it is missing, or must be pulled again.

        Raises RuntimeServiceError if it must be loaded again.
        """
        image_id = self._index.find(name)
        if image_id is None:
            return False
        entry = self._index.entries()[image_id]
        if not await self._is_complete(entry):
            return False
        owners = await self._owners(entry)
        if not entry.get("pinned"):
            return owners is Owners.RIGHT
        if owners is Owners.UNMAPPED:
            raise RuntimeServiceError(_OWNERS[owners].format(name))
        return True

    async def _is_complete(self, entry: Entry) -> bool:
        return all([await self._layers.is_whole(name) for name in layer_names(entry)])

    async def lost_bases(self, name: str) -> list[str]:
        """Return the pulled images, by digest, that have all the layers which a built or loaded image has lost.

        The list is empty if it has lost none, or one that no such image has.
        """
        entries = self._index.all_entries()
        entry = entries.get(self._index.find(name, among=entries) or "")
        if entry is None:
            return []
        bases = {layer_name(diff_id): base for diff_id, base in entry.get("bases", {}).items()}
        lost = {layer for layer in layer_names(entry) if bases and not await self._layers.is_whole(layer)}
        return sorted({bases[layer] for layer in lost}) if lost <= bases.keys() else []

    def loss(self) -> str:
        """Return a message with the remedy if running containers have lost layers, else an empty string."""
        is_lost = any(self._has_lost_layer(container) for container in self._containers())
        return LOSS.format("running containers") if is_lost else ""

    async def containers_with_loss(self, containers: Iterable[str]) -> list[str]:
        """Return those of these running containers that run on a layer which has been deleted or cleaned since."""
        for link in layerholds.links(self.layers):
            await self._layers.is_whole(link.name)
        return [container for container in containers if self._has_lost_layer(container)]

    def _has_lost_layer(self, container: str) -> bool:
        return any(layer.is_lost(self.layers) for layer in self._mounted_by(container))

    def _mounted_by(self, container: str) -> list[mounts.Mounted]:
        """Return a container's layers."""
        if (recorded := self._mounts.read(container)) is not None:
            return recorded
        names: set[str] = set()  # stored by <= 0.5.0: only its images, which may have left the index
        with suppress(FileNotFoundError):  # it has no stored image, or has just gone
            for image_id in (self._root / layout.IN_USE / container).read_text().split():
                entry = self._index.entries().get(image_id)
                names.update(layer_names(entry) if entry else (link.name for link in layerholds.links(self.layers)))
        return [mounts.Mounted(name.partition(".")[0]) for name in names]

    def _containers(self) -> list[str]:
        return [file.name for file in (self._root / layout.IN_USE).glob("[!.]*")]

    def _mounted(self) -> set[mounts.Mounted]:
        return {layer for container in self._containers() for layer in self._mounted_by(container)}

    async def _owners(self, entry: Entry) -> Owners:
        """Adapt an image's layers to this process's id mapping, and return whether its files have their owners."""
        names = layer_names(entry)
        layers = {await self._layers.owners(name) for name in names}
        if Owners.UNMAPPED in layers:
            return Owners.UNMAPPED
        user = (entry["config"].get("User") or "0").partition(":")[0]
        has_users = user not in ("0", "root") or any(os.path.lexists(self.layers / n / "etc/passwd") for n in names)
        return Owners.UNKNOWN if layers == {Owners.UNKNOWN} and has_users else Owners.RIGHT

    async def warning(self, name: str) -> str:
        """Return a message with the remedy if an image's files may not have their owners, else an empty string."""
        image_id = self._index.find(name)
        owners = await self._owners(self._index.entries()[image_id]) if image_id else Owners.RIGHT
        return _OWNERS.get(owners, "").format(name)

    async def damage(self, name: str) -> str:
        """Return a message with the remedy if files of an image are missing or truncated, else an empty string."""
        image_id = self._index.find(name)
        if image_id is None:
            return ""
        for layer in layer_names(self._index.entries()[image_id]):
            if await self._layers.is_broken(layer):
                if not self._repairs:  # a kubelet, whose next attempt then pulls it
                    await self._layers.give_up(layer)
                return f"the files of image {name} in {self.layers / layer} are damaged: {REMEDY.format('it')}"
        return ""

    # Use

    def use(self, container: str, image_ids: Iterable[str]) -> None:
        """Keep the layers of these images for as long as the container exists."""
        directory = self._root / layout.IN_USE
        directory.mkdir(parents=True, exist_ok=True)
        image_ids = list(image_ids)
        entries = filter(None, map(self._index.entries().get, image_ids))
        self._mounts.write(container, [self.layers / name for entry in entries for name in layer_names(entry)])
        mounts.write_record(directory / container, "\n".join(image_ids).encode())

    def unmounted(self, container: str) -> None:
        """Record that a container has exited. It keeps its images, but no longer runs on their layers."""
        if (self._root / layout.IN_USE / container).exists():
            with suppress(OSError):  # on a full disk, a replaced layer stays until the container is removed
                self._mounts.clear(container)

    def _in_use(self) -> set[str]:
        """Return the ids of the images that any node's containers use, cached until the set of containers changes."""
        directory = self._root / layout.IN_USE
        changed = directory.stat().st_mtime_ns if directory.exists() else 0
        if changed != self._used_at:
            self._used = self._read_in_use()
            self._used_at = changed
        return self._used

    def release(self, container: str) -> None:
        (self._root / layout.IN_USE / container).unlink(missing_ok=True)
        self._mounts.remove(container)

    def _read_in_use(self) -> set[str]:
        """Return the ids of the images that any node's containers use."""
        held = set()
        for file in (self._root / layout.IN_USE).glob("*"):
            with suppress(FileNotFoundError):  # a container has just gone
                held.update(file.read_text().split())
        return held

    async def free_replaced(self) -> None:
        """Remove the images that have lost their names, and the replaced layers, that no container uses.

        While a pull or load is running this does nothing, so call it after those.
        """
        replaced = {image_id for image_id, entry in self._index.entries().items() if is_replaced(entry)}
        if (replaced and replaced - self._read_in_use()) or self._has_unused_copies():
            try:
                # The thread gets a store of its own, since the cached index is not thread-safe.
                await asyncio.to_thread(ImageStore(str(self._root))._sweep_index)  # noqa: SLF001
            except OSError as error:
                logger.warning("cannot free a replaced image: %s", error)

    def _has_unused_copies(self) -> bool:
        copies = self._layers.set_aside_copies()
        mounted = self._mounted() if copies else set()
        return any(not any(layer.may_be(copy) for layer in mounted) for copy in copies)

    def _sweep_index(self) -> None:
        with self._index.editing() as images:
            self._sweep(images)

    # Updates

    async def pull(self, name: str, auth: dict[str, str] | None = None) -> str:
        """Pull an image, trying mirrors first, and return its id.

        Raises :class:`ImageNotFound` if the registry lacks it.
        """
        # With httpx: 60 ms, paid only by nodes that pull.
        from minik8s.kubelet.cri.native.imagestore import mirrors  # noqa: PLC0415

        reference = parse(name)
        with self._pulling():
            return await mirrors.from_any(reference, partial(self._pull, reference), auth)

    async def _pull(self, reference: Reference, registry: Registry) -> str:
        """Pull from one server. If the store already has the manifest's digest, only the name is recorded."""
        tag_or_digest = reference.digest or reference.tag
        digest = await registry.resolve(tag_or_digest)
        image_id = self._index.find(f"{reference.name}@{digest}") if digest else None
        if image_id and (content := await self._usable_content(image_id)):
            self._index.record(image_id, reference, digest, content)
            return image_id
        return await self._fetch(registry, reference, digest or tag_or_digest)

    async def _usable_content(self, image_id: str) -> Entry | None:
        """Return an image's index entry without its names, or None if the image is gone or needs repair."""
        entry = self._index.entries().get(image_id)
        if entry is None or not await self._is_complete(entry) or await self._owners(entry) is not Owners.RIGHT:
            return None
        for name in layer_names({"diff_ids": entry["diff_ids"]}):
            if await self._layers.needs_repair(self.layers / name):
                return None
        return {key: value for key, value in entry.items() if key not in ("repo_tags", "repo_digests", "replaced")}

    async def load(self, archive: Archive, digest: str, names: list[str], *, on_host: bool = False) -> str:
        """Import the image with manifest ``digest`` from ``archive`` under ``names``, pin it against garbage
        collection, and return its id.

        ``on_host`` marks it as built on ``mk8s.local/host``, which mounts the machine's programs into its
        containers. That flag must therefore come from the caller, never from the archive.
        """
        with self._pulling():
            for name in names:
                image_id = await self._fetch(
                    archive, parse(name), digest, registered=archive.registered, on_host=on_host
                )
            with self._index.editing() as images:
                images[image_id]["pinned"] = True  # it may not exist in any registry
                if on_host:
                    images[image_id]["on_host"] = True
        return image_id

    @contextmanager
    def scratch(self) -> Iterator[tuple[Path, int]]:
        """Yield a directory for temporary files, and the number of bytes that must stay free on its disk."""
        with self._pulling():
            folder = self._root / layout.BLOBS
            folder.mkdir(parents=True, exist_ok=True)
            yield folder, self._layers.reserve()

    def _pulling(self) -> AbstractContextManager[int]:
        """Hold a shared lock that keeps layers not yet in the index from being garbage-collected."""
        self._root.mkdir(parents=True, exist_ok=True)
        return locked(self._root / layout.PULLS_LOCK, fcntl.LOCK_SH)

    async def _fetch(
        self,
        source: Registry | Archive,
        reference: Reference,
        tag_or_digest: str,
        *,
        registered: bool = True,
        on_host: bool = False,
    ) -> str:
        """Fetch an image from ``source`` into the store, name it ``reference`` and return its id.

        With ``registered``, its manifest digest is also recorded as a repo digest. ``on_host`` says that it is built
        on ``mk8s.local/host``.
        """
        top_digest, data, lacks_platform = await platforms.find_manifest(source.manifest, tag_or_digest)
        image_manifest = manifest(data)
        config = await self._layers.fetch_config(source, image_manifest.config)
        if lacks_platform:
            platforms.check_configuration(config)
        settings, diff_ids = configuration(config, len(image_manifest.layers))
        layers = list(zip(image_manifest.layers, diff_ids, strict=True))
        omitted = [] if source.is_registry else [diff_id for blob, diff_id in layers if source.omits(blob)]
        held = await self.held_layers(omitted)
        await self._layers.fetch(source, [(blob, diff_id) for blob, diff_id in layers if diff_id not in held])
        image_id = image_manifest.config.digest
        sizes = [held.get(diff_id, blob.size) for blob, diff_id in layers]
        on_host = on_host or self._index.entries().get(image_id, {}).get("on_host", False)
        parents = await self._layers.create_parents_layer(diff_ids, on_host)
        fields = {"size": sum(sizes), "sizes": sizes, "config": settings, "diff_ids": diff_ids, "parents": parents}
        self._index.record(image_id, reference, top_digest if registered else "", fields)
        return image_id

    def remove(self, name: str) -> None:
        """Remove an image name, or all names if given an id, and delete the layers that no image or container needs."""
        with self._index.editing() as images:
            image_id = self._index.find(name, among=images)
            if image_id is None:
                return
            entry = images[image_id]
            if name != image_id:
                reference = parse(name)
                removed_names = (reference.tagged, f"{reference.name}@{reference.digest}")
                entry["repo_tags"] = [tag for tag in entry["repo_tags"] if tag not in removed_names]
                entry["repo_digests"] = [digest for digest in entry["repo_digests"] if digest not in removed_names]
            if name == image_id or not entry["repo_tags"]:
                entry.update(repo_tags=[], replaced=True)
                if image_id not in self._read_in_use():
                    del images[image_id]
            self._sweep(images)

    def _sweep(self, images: dict[str, Entry]) -> None:
        """Drop unused replaced images from ``images`` and remove unneeded layers, unless a pull is running."""
        # If a pull is running, the next removal sweeps.
        with suppress(BlockingIOError), locked(self._root / layout.PULLS_LOCK, fcntl.LOCK_EX | fcntl.LOCK_NB):
            self._sweep_layers(images)

    def _sweep_layers(self, images: dict[str, Entry]) -> None:
        held = self._read_in_use()
        if held - images.keys():
            return  # the index was lost, so the layers of running containers are unknown
        replaced = {image_id for image_id, entry in images.items() if is_replaced(entry)}
        for image_id in replaced - held:
            del images[image_id]
        needed = {name for entry in images.values() for name in layer_names(entry)}
        self._layers.sweep(needed, self._mounted())
