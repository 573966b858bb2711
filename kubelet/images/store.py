"""Stores the native runtime's images in a directory that the nodes of a machine share.

::

    images.json             the index: image id -> names, digests, size, configuration, layers
    layers/<name>/          an unpacked layer, renamed into place once complete (named by layer_name)
    layers/<name>.<random>  a damaged layer that was replaced, kept while containers may have it mounted
    seals/<name>            the layer's checksums (see _seals.py)
    implicit/<name>         the parent directories that this layer's archive omits, if any (see parents.py)
    host/<24 hex>/          the layer of the image mk8s.local/host (see host.py)
    blobs/<hex>[.partial]   a layer being downloaded; removed once it is unpacked
    in-use/<container id>   the ids of the images that this container uses

Writers take ``flock`` locks, so two nodes that pull the same image download it once. A layer is flushed to disk before it
gets its name, and the index after that.
"""

import asyncio
import fcntl
import hashlib
import logging
import os
import secrets
import sys
from base64 import urlsafe_b64encode
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

import orjson

from minik8s.componentbase.host import diskspace, statefile
from minik8s.kubelet import trees
from minik8s.kubelet.cri.api import Image, ImageNotFound, RuntimeServiceError
from minik8s.kubelet.images import _platforms, progress
from minik8s.kubelet.images._seals import Seals
from minik8s.kubelet.images.manifest import (
    MAX_DOCUMENT,
    Blob,
    InvalidImage,
    configuration,
    hexadecimal,
    manifest,
)
from minik8s.kubelet.images.reference import InvalidReference, Reference, parse
from minik8s.kubelet.images.registry import Registry

if TYPE_CHECKING:
    from minik8s.kubelet.images.archive import Archive
    from minik8s.kubelet.images.hosts import Endpoint

logger = logging.getLogger(__name__)

_UNPACK = str(Path(__file__).parent / "unpack.py")
_LOCK_SECONDS = 0.05
# prefix of the host image's layer, which is never collected: it is small and its users are not
# tracked
HOST_LAYER = "host-"
_REMEDY = "load, build or pull {} again with mk8s image"
_REQUIRED_FIELDS = frozenset({"repo_tags", "repo_digests", "size", "config", "diff_ids"})
_RESERVED = 10  # an image may take all of the free disk but a tenth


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
    on_host: bool = False  # its layers lie upon the machine's own image
    programs: tuple[str, ...] = ()  # directories of the host, mounted read-only at the same place
    volumes: tuple[str, ...] = ()  # the paths of its VOLUME instructions


def _parse(name: str) -> Reference:
    try:
        return parse(name)
    except InvalidReference as e:
        raise RuntimeServiceError(str(e)) from e


def layer_name(diff_id: str) -> str:
    """Return a layer's 24-character directory name, short enough for 127 layers to fit in a page of overlayfs options.

    It is base64 and holds 144 bits; with the 96 bits of 24 hex digits, a collision could be found in hours.
    """
    return urlsafe_b64encode(bytes.fromhex(hexadecimal(diff_id))[:18]).decode()


def _layer_names(entry: dict[str, Any]) -> list[str]:
    """Return the directory names of an image's layers, topmost first, given its entry in ``images.json``.

    A repeated layer is listed only at its topmost position: overlayfs rejects duplicates, and the lower occurrences
    would be hidden anyway.
    """
    digests = [*entry["diff_ids"], *([entry["parents"]] if entry.get("parents") else [])]
    return list(dict.fromkeys(layer_name(digest) for digest in reversed(digests)))


def _is_replaced(entry: dict[str, Any]) -> bool:
    """Return whether an image has lost its names, so that only containers keep it. Older indexes lack the field."""
    return not entry["repo_tags"] and (entry.get("replaced", False) or not entry["repo_digests"])


def _decode_index(data: bytes) -> dict[str, dict[str, Any]]:
    images: dict[str, dict[str, Any]] = dict(orjson.loads(data))
    for id, entry in images.items():
        if missing := _REQUIRED_FIELDS - entry.keys():
            raise ValueError(f"image {id} lacks {', '.join(sorted(missing))}")
    return images


class ImageStore:
    """The store in the directory ``root``. With ``repairs``, a pull or load reads the layers that are already there,
    and replaces damaged ones. That is too slow for a kubelet, which may pull at each start of a container.
    """

    def __init__(self, root: str, *, repairs: bool = False) -> None:
        self._repairs = repairs
        self._root = Path(os.path.realpath(root))
        self._index = self._root / "images.json"
        self._seals = Seals(self._root / "seals")
        self._read_at: tuple[int, int] | None = None
        self._known: dict[str, dict[str, Any]] = {}
        self._used_at = 0
        self._used = set[str]()
        self.host_layers = self._root / "host"
        self.layers = self._root / "layers"

    # Lookups

    def _images(self) -> dict[str, dict[str, Any]]:
        """Return the contents of ``images.json`` by image id, without unusable entries. The file is reread only when it
        has changed.
        """
        try:
            info = self._index.stat()
        except FileNotFoundError:
            return {}
        if self._read_at != (info.st_mtime_ns, info.st_ino):
            found = statefile.load(self._index, _decode_index)
            if found is None:
                logger.error("%s is lost, and with it all images: %s", self._index, _REMEDY.format("them"))
                found = {}
            self._known = {id: entry for id, entry in found.items() if self._is_valid_entry(id, entry)}
            self._read_at = (info.st_mtime_ns, info.st_ino)
        return self._known

    def _is_valid_entry(self, id: str, entry: dict[str, Any]) -> bool:
        """Return whether an index entry is usable: its digests are valid and its layers exist."""
        try:
            hexadecimal(id)
            missing = [self.layers / name for name in _layer_names(entry) if not (self.layers / name).is_dir()]
        except InvalidImage as e:
            logger.error("image %s is left out of the index: %s", id, e)
            return False
        if missing and entry["repo_tags"]:
            logger.error("%s of image %s is missing: %s", missing[0], entry["repo_tags"][0], _REMEDY.format("it"))
        return not missing

    def _find(self, name: str) -> str | None:
        """Return an image's id, given its id or any form of its name; None if it is not stored."""
        images = self._images()
        if name in images:
            return name
        try:
            reference = parse(name)
        except InvalidReference:
            return None
        for id, entry in images.items():
            if reference.digest and f"{reference.name}@{reference.digest}" in entry["repo_digests"]:
                return id
            if not reference.digest and reference.tagged in entry["repo_tags"]:
                return id
        return None

    def images(self) -> list[Image]:
        used = self._in_use()
        found = [self._image(id, entry) for id, entry in self._images().items()]
        for image in found:
            image.pinned = image.pinned or image.id in used
        return found

    def image(self, name: str) -> Image | None:
        id = self._find(name)
        return self._image(id, self._images()[id]) if id is not None else None

    @staticmethod
    def _image(id: str, entry: dict[str, Any]) -> Image:
        user = entry["config"].get("User") or ""
        pinned = entry.get("pinned", False)
        return Image(id, list(entry["repo_tags"]), list(entry["repo_digests"]), entry["size"], user, pinned)

    def files(self, name: str) -> ImageFiles | None:
        id = self._find(name)
        if id is None:
            return None
        entry = self._images()[id]
        config = entry["config"]
        volumes = config.get("Volumes")  # older indexes hold it unchecked
        return ImageFiles(
            id=id,
            layers=str(self._root / "layers"),
            lower=tuple(_layer_names(entry)),
            entrypoint=config.get("Entrypoint") or [],
            cmd=config.get("Cmd") or [],
            env=config.get("Env") or [],
            working_dir=config.get("WorkingDir") or "",
            user=config.get("User") or "",
            stop_signal=config.get("StopSignal") or "",
            on_host=entry.get("on_host", False),
            volumes=tuple(volumes) if isinstance(volumes, dict) else (),
        )

    async def damage(self, name: str) -> str:
        """Return a message with the remedy if files of an image are missing or truncated, else an empty string."""
        id = self._find(name)
        for layer in _layer_names(self._images()[id]) if id else ():
            if await asyncio.to_thread(self._seals.is_broken, self.layers / layer):
                return f"the files of image {name} in {self.layers / layer} are damaged: {_REMEDY.format('it')}"
        return ""

    # Use

    def use(self, container: str, image_ids: Iterable[str]) -> None:
        """Keep the layers of these images for as long as the container exists."""
        directory = self._root / "in-use"
        directory.mkdir(parents=True, exist_ok=True)
        statefile.write(directory / container, "\n".join(image_ids).encode(), durable=False)

    def _in_use(self) -> set[str]:
        """Return the ids of the images that any node's containers use, cached until the set of containers changes."""
        directory = self._root / "in-use"
        changed = directory.stat().st_mtime_ns if directory.exists() else 0
        if changed != self._used_at:
            self._used = self._held()
            self._used_at = changed
        return self._used

    def release(self, container: str) -> None:
        (self._root / "in-use" / container).unlink(missing_ok=True)

    def _held(self) -> set[str]:
        """Return the ids of the images that any node's containers use."""
        held = set()
        for file in (self._root / "in-use").glob("*"):
            with suppress(FileNotFoundError):  # a container has just gone
                held.update(file.read_text().split())
        return held

    async def free_replaced(self) -> None:
        """Remove the images that have lost their names and that no container uses. While a pull or load is running
        this does nothing, so call it after those.
        """
        replaced = {id for id, entry in self._images().items() if _is_replaced(entry)}
        if replaced and replaced - self._held():
            try:
                # By a store of its own, since the cached index is not thread-safe.
                await asyncio.to_thread(ImageStore(str(self._root))._sweep_index)
            except OSError as error:
                logger.warning("cannot free a replaced image: %s", error)

    def _sweep_index(self) -> None:
        with self._changing() as images:
            self._sweep(images)

    # Updates

    @contextmanager
    def _changing(self) -> Iterator[dict[str, dict[str, Any]]]:
        """Lock and yield the index, and write it back if the block succeeds. Never hold it across an ``await``."""
        self._root.mkdir(parents=True, exist_ok=True)
        lock = os.open(self._root / "lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            images = {id: dict(entry) for id, entry in self._images().items()}
            yield images
            statefile.save(self._index, orjson.dumps(images))
        finally:
            os.close(lock)

    @asynccontextmanager
    async def _layer_lock(self, name: str) -> AsyncIterator[None]:
        """Hold a layer's cross-process lock, polling until it is free."""
        (self._root / "blobs").mkdir(parents=True, exist_ok=True)
        # Closed to others: a set-uid program in an image is nothing that the machine's users may run.
        (self._root / "layers").mkdir(mode=0o700, exist_ok=True)
        lock = os.open(self._root / "blobs" / f"{name}.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            while True:
                try:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
                except BlockingIOError:
                    await asyncio.sleep(_LOCK_SECONDS)
            yield
        finally:
            os.close(lock)

    async def pull(self, name: str, auth: dict[str, str] | None = None) -> str:
        """Pull an image, trying mirrors first, and return its id. Raises :class:`ImageNotFound` if the registry lacks
        it.
        """
        from minik8s.kubelet.images import hosts

        reference = _parse(name)
        mirrors, server = hosts.servers(reference)
        with self._pulling():
            for mirror in mirrors:
                try:
                    # Never send the registry's credentials to a mirror.
                    login = await asyncio.to_thread(hosts.login, urlsplit(mirror.url).netloc)
                    return await self._pull(reference, login, mirror)
                except RuntimeServiceError as error:
                    logger.warning("mirror %s does not serve %s: %s", mirror.url, reference, error)
            login = auth or await asyncio.to_thread(hosts.login, reference.registry)
            return await self._pull(reference, login, server)

    async def _pull(self, reference: Reference, auth: dict[str, str] | None, endpoint: "Endpoint | None") -> str:
        async with Registry(reference, auth, endpoint) as registry:
            wanted = reference.digest or reference.tag
            digest = await registry.resolve(wanted)
            id = self._find(f"{reference.name}@{digest}") if digest else None
            if id and (content := await self._usable_content(id)):
                self._record(id, reference, digest, content)
                return id
            return await self._take(registry, reference, digest or wanted)

    async def _usable_content(self, id: str) -> dict[str, Any] | None:
        """Return an image's index entry without its names, or None if the image is gone or needs repair."""
        entry = self._images().get(id)
        if entry is None:
            return None
        for name in _layer_names({"diff_ids": entry["diff_ids"]}):
            if await self._needs_repair(self.layers / name):
                return None
        return {key: value for key, value in entry.items() if key not in ("repo_tags", "repo_digests", "replaced")}

    async def load(self, archive: "Archive", digest: str, names: list[str], *, on_host: bool = False) -> str:
        """Import the image with manifest ``digest`` from ``archive`` under ``names``, pin it against garbage
        collection, and return its id.

        ``on_host`` marks it as built on ``mk8s.local/host``, which mounts the machine's programs into its
        containers. That flag must therefore come from the caller, never from the archive.
        """
        with self._pulling():
            for name in names:
                id = await self._take(archive, _parse(name), digest, registered=archive.registered, on_host=on_host)
            with self._changing() as images:
                images[id]["pinned"] = True  # it may not exist in any registry
                if on_host:
                    images[id]["on_host"] = True
        return id

    @contextmanager
    def scratch(self) -> Iterator[tuple[Path, int]]:
        """Yield a directory for temporary files, and the number of bytes that must stay free on its disk."""
        with self._pulling():
            folder = self._root / "blobs"
            folder.mkdir(parents=True, exist_ok=True)
            yield folder, self._free() // _RESERVED

    @contextmanager
    def _pulling(self) -> Iterator[None]:
        """Hold a shared lock that keeps layers not yet in the index from being garbage-collected."""
        self._root.mkdir(parents=True, exist_ok=True)
        lock = os.open(self._root / "pulls.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(lock, fcntl.LOCK_SH)
            yield
        finally:
            os.close(lock)

    async def _take(
        self,
        source: "Registry | Archive",
        reference: Reference,
        wanted: str,
        *,
        registered: bool = True,
        on_host: bool = False,
    ) -> str:
        """Fetch the image ``wanted`` (a tag or digest) from ``source`` into the store, name it ``reference`` and return
        its id.

        With ``registered``, its manifest digest is also recorded as a repo digest. ``on_host`` says that it is built
        on ``mk8s.local/host``.
        """
        top, data, lacks_platform = await _platforms.find_manifest(source.manifest, wanted)
        described = manifest(data)
        reserve = self._free() // _RESERVED
        config = await self._config(source, described.config)
        if lacks_platform:
            _platforms.check_configuration(config)
        settings, diff_ids = configuration(config, len(described.layers))
        layers = list(zip(described.layers, diff_ids, strict=True))
        tracker = progress.current()
        for layer, diff_id in layers:
            if not (self.layers / layer_name(diff_id)).exists():
                tracker.expect(layer.digest, layer.size)
        for layer, diff_id in layers:
            await self._layer(source, layer, diff_id, reserve)
            tracker.advance(layer.digest)  # also if another node has downloaded it
        id = described.config.digest
        size = sum(layer.size for layer in described.layers)
        parents = await self._parents_layer(diff_ids, on_host or self._images().get(id, {}).get("on_host", False))
        fields = {"size": size, "config": settings, "diff_ids": diff_ids, "parents": parents}
        self._record(id, reference, top if registered else "", fields)
        return id

    async def _parents_layer(self, diff_ids: list[str], on_host: bool) -> str:
        """Create the extra top layer that restores the attributes of parent directories that the image's layer archives
        omit (see :mod:`.parents`). Return its digest, or "" if the image needs none.
        """
        from minik8s.kubelet.images import host, parents

        names = [layer_name(diff_id) for diff_id in reversed(diff_ids)]
        if on_host:
            names.append(host.HostLayer(self.layers, HOST_LAYER).name)
        digest = "sha256:" + hashlib.sha256(" ".join(["parents", *names]).encode()).hexdigest()
        target = self.layers / layer_name(digest)

        def create() -> bool:
            layers = [parents.UnpackedLayer(self.layers / name, self._implicit(name)) for name in names]
            if not (corrected := parents.corrections(layers)):
                return False
            fresh = target.with_name(target.name + ".new")
            _make_empty(fresh)
            parents.write(fresh, corrected)
            statefile.publish_tree(fresh, target)
            return True

        async with self._layer_lock(target.name):
            try:
                return digest if target.exists() or await asyncio.to_thread(create) else ""
            except OSError as e:
                raise RuntimeServiceError(f"failed to restore the layers' parent directories: {e}") from e

    def _implicit(self, name: str) -> frozenset[str]:
        """Return the parent directories that had no entry in the archive of the layer ``name``. The set is empty for a
        layer unpacked before the store recorded them, so such a layer is not corrected.
        """
        try:
            return frozenset(map(os.fsdecode, (self._root / "implicit" / name).read_bytes().split(b"\0")[:-1]))
        except FileNotFoundError:
            return frozenset()

    async def _config(self, source: "Registry | Archive", blob: Blob) -> bytes:
        if blob.size > MAX_DOCUMENT:
            raise InvalidImage(f"the image's configuration is larger than {MAX_DOCUMENT} bytes")
        name = hexadecimal(blob.digest)
        async with self._layer_lock(name):
            file = self._root / "blobs" / name
            await source.blob(blob, file)
            data = file.read_bytes()
            file.unlink()
        return data

    def _free(self) -> int:
        found = os.statvfs(self._root)
        return found.f_bavail * found.f_frsize

    async def _layer(self, source: "Registry | Archive", blob: Blob, diff_id: str, reserve: int) -> None:
        name = layer_name(diff_id)
        target = self._root / "layers" / name
        async with self._layer_lock(name):
            if target.exists() and not await self._needs_repair(target):
                return
            if blob.size > self._free() - reserve:
                too_large = f"layer {blob.digest} has {blob.size} bytes, more than the disk has for it"
                raise RuntimeServiceError(f"{too_large}; {diskspace.no_space(self._root)}")
            file = self._root / "blobs" / hexadecimal(blob.digest)
            await source.blob(blob, file)
            unpacked = target.with_name(name + ".new")
            await asyncio.to_thread(_make_empty, unpacked)
            try:
                implicit = await self._unpack(file, unpacked, diff_id, reserve)
                await _in_thread(lambda: self._publish(unpacked, target, implicit))
            except BaseException:  # what was unpacked by then may be most of the disk
                await asyncio.to_thread(trees.remove, unpacked)
                raise
            finally:
                file.unlink()

    async def _needs_repair(self, layer: Path) -> bool:
        return self._repairs and not await asyncio.to_thread(self._seals.is_intact, layer)

    def _publish(self, unpacked: Path, target: Path, implicit: bytes) -> None:
        """Seal a freshly unpacked layer and durably put it in place, unless ``target`` already has the same content."""
        if implicit:
            (self._root / "implicit").mkdir(exist_ok=True)
            statefile.write(self._root / "implicit" / target.name, implicit)
        self._seals.write(target.name, unpacked)
        if target.exists():
            if self._seals.is_intact(target):  # only the seal was missing
                trees.remove(unpacked)
                return
            logger.warning("%s was damaged: unpacked it again", target)
            _set_aside(target)
        statefile.publish_tree(unpacked, target)

    @staticmethod
    async def _unpack(blob: Path, directory: Path, diff_id: str, reserve: int) -> bytes:
        """Extract the layer ``blob`` into ``directory`` in a subprocess (:mod:`.unpack`), verifying ``diff_id`` and
        leaving ``reserve`` bytes of the disk free.

        Return the NUL-terminated paths of the parent directories that have no entry in the archive.
        """
        command = [sys.executable, "-I", "-S", "-X", "utf8", _UNPACK, str(blob), str(directory), diff_id, str(reserve)]
        command += filter(os.path.isabs, sys.path)
        if os.geteuid() != 0:
            command = ["unshare", "--user", "--map-root-user", *command]
        process = await asyncio.create_subprocess_exec(
            *command,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.PIPE,
        )
        try:
            implicit, errors = await process.communicate()
        except BaseException:
            process.kill()
            await process.wait()
            raise
        if process.returncode:
            text = errors.decode(errors="replace").strip().splitlines()
            raise RuntimeServiceError(f"failed to unpack layer {diff_id}: {text[-1] if text else process.returncode}")
        return implicit

    def _record(self, id: str, reference: Reference, digest: str, fields: dict[str, Any]) -> None:
        with self._changing() as images:
            for other, entry in images.items():
                if other != id and reference.tagged in entry["repo_tags"]:  # the tag has moved
                    entry["repo_tags"] = [tag for tag in entry["repo_tags"] if tag != reference.tagged]
                    entry["replaced"] = not entry.get("by_digest", False)
            entry = images.get(id) or {"repo_tags": [], "repo_digests": []}
            entry["replaced"] = False
            if reference.digest:
                entry["by_digest"] = True
            if reference.tagged:
                entry["repo_tags"] = sorted({*entry["repo_tags"], reference.tagged})
            if digest:
                entry["repo_digests"] = sorted({*entry["repo_digests"], f"{reference.name}@{digest}"})
            images[id] = entry | fields

    def remove(self, name: str) -> None:
        """Remove an image name, or all names if given an id, and delete the layers that no image or container needs."""
        with self._changing() as images:
            id = self._find(name)
            if id is None:
                return
            entry = images[id]
            if name != id:
                reference = parse(name)
                gone = (reference.tagged, f"{reference.name}@{reference.digest}")
                entry["repo_tags"] = [tag for tag in entry["repo_tags"] if tag not in gone]
                entry["repo_digests"] = [digest for digest in entry["repo_digests"] if digest not in gone]
            if name == id or not entry["repo_tags"]:
                entry.update(repo_tags=[], replaced=True)
                if id not in self._held():
                    del images[id]
            self._sweep(images)

    def _sweep(self, images: dict[str, dict[str, Any]]) -> None:
        lock = os.open(self._root / "pulls.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self._sweep_layers(images)
        except BlockingIOError:  # a pull is running; the next removal sweeps
            pass
        finally:
            os.close(lock)

    def _sweep_layers(self, images: dict[str, dict[str, Any]]) -> None:
        held = self._held()
        if held - images.keys():
            return  # the index was lost, so the layers of running containers are unknown
        for id in [id for id, entry in images.items() if _is_replaced(entry) and id not in held]:
            del images[id]
        needed = {name for entry in images.values() for name in _layer_names(entry)}
        mounted = {name for id in held for name in _layer_names(images[id])}
        for directory in list(self.layers.glob("*")):
            name, _, suffix = directory.name.partition(".")
            if name.startswith(HOST_LAYER) or suffix == "new":
                continue
            if suffix and name not in mounted:
                trees.remove(directory)
            elif name not in needed:
                self._remove_layer(directory)

    def _remove_layer(self, layer: Path) -> None:
        (self._root / "implicit" / layer.name).unlink(missing_ok=True)
        self._seals.remove(layer.name)
        # If this is interrupted, the rest must not pass for the layer.
        trees.remove(_set_aside(layer))


def _set_aside(layer: Path) -> Path:
    return layer.rename(layer.with_name(f"{layer.name}.{secrets.token_hex(4)}"))


async def _in_thread(work: Callable[[], None]) -> None:
    """Run ``work`` in a thread. If cancelled, wait for its end, so that the caller's clean-up does not race with it."""
    running = asyncio.ensure_future(asyncio.to_thread(work))
    try:
        await asyncio.shield(running)
    finally:
        await asyncio.wait([running])


def _make_empty(directory: Path) -> None:
    """Create a layer's directory, replacing what an interrupted pull left."""
    trees.remove(directory)
    directory.mkdir()
    directory.chmod(0o755)  # whatever the umask: it is the root of an image volume


__all__ = ["ImageFiles", "ImageNotFound", "ImageStore", "layer_name"]
