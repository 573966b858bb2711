"""The image store's unpacked layers: downloads, unpacks, repairs and removes them.

A layer is *whole* if it is there and no cache cleaner has visited it, and *usable* if its owners can also be mapped.
Its seal tells more: it is *broken* if entries or bytes are missing, and *intact* if its contents match too.
"""

import asyncio
import errno
import hashlib
import logging
import os
import secrets
import shutil
import sys
from base64 import urlsafe_b64encode
from collections.abc import Callable, Collection, Sequence
from contextlib import AbstractAsyncContextManager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.api.pullcauses import PullCause
from minik8s.images import imagecache, layerholds, layout
from minik8s.images.errors import RuntimeServiceError
from minik8s.images.manifest import MAX_DOCUMENT, Blob, InvalidImage, LayerTooLarge, hexadecimal
from minik8s.kubelet.cri.native.imagestore import deletions, locks, migrations, mounts, parents
from minik8s.kubelet.cri.native.imagestore.cache import CachedLayer, LayerCache, mapping_of, size_limit
from minik8s.kubelet.cri.native.imagestore.owners import Mappings, Owners, current_mapping
from minik8s.kubelet.cri.native.imagestore.seals import Seals
from minik8s.kubelet.images import host, progress
from minik8s.util.host import diskspace, programs, statefile, trees

if TYPE_CHECKING:
    from minik8s.images.archive import Archive
    from minik8s.kubelet.cri.native.imagestore.registry import Registry

logger = logging.getLogger(__name__)

_UNPACK = str(Path(__file__).parent / "unpack.py")
_RESERVE_DIVISOR = 10  # an image may take all of the free disk but a tenth
_PARALLEL_LAYERS = 4
_EXPANSION = 4  # a generous ratio of a layer's size on the disk to its download
#: The prefix of the host image's layer, which is never collected: it is small and its users are not tracked.
HOST_LAYER = "host-"


def layer_name(diff_id: str) -> str:
    """Return a layer's 24-character directory name, short enough for 127 layers to fit in a page of overlayfs options.

    It is base64 and holds 144 bits; with the 96 bits of 24 hex digits, a collision could be found in hours.
    """
    return urlsafe_b64encode(bytes.fromhex(hexadecimal(diff_id))[:18]).decode()


class LayerStore:
    """The layers of the store in ``root``. With ``repairs``, a fetch verifies and, if needed, replaces a layer.

    With ``uses_cache``, a pulled layer is a symlink to one of the user's shared layers (:mod:`.cache`).
    """

    def __init__(self, root: Path, *, repairs: bool, uses_cache: bool) -> None:
        self._uses_cache = uses_cache
        self._root = root
        self._repairs = repairs
        self._seals = Seals(root / layout.SEALS)
        self._mappings = Mappings(root / layout.MAPPINGS)
        self._right_owners = set[str]()  # names of layers; a process keeps its mapping
        self.directory = root / layout.LAYERS

    def hold(self) -> None:
        """Hold the shared layers again, since the store may have been moved or copied, and follow those that moved."""
        with suppress(OSError, imagecache.CacheError):
            for link, entry in layerholds.links(self.directory).items():
                shared = None if os.path.exists(entry) else imagecache.layer_directory()
                if shared and (shared / layout.LAYERS / entry.name).is_dir():
                    layerholds.relink(link, shared / layout.LAYERS / entry.name)
        layerholds.hold(self.directory)

    async def is_whole(self, name: str) -> bool:
        """Return whether the store has a layer, and nobody has cleaned files out of it. This is usually two stats."""
        layer = self.directory / name
        with suppress(OSError):  # it is no link
            entry = layer.readlink().parent
            if layer.is_dir() and not os.path.exists(entry / layout.CANARY):
                await asyncio.to_thread(_check_shared, entry)
        return layer.is_dir()

    async def is_usable(self, name: str) -> bool:
        return await self.is_whole(name) and await self.owners(name) is not Owners.UNMAPPED

    def reserve(self) -> int:
        """Return the number of bytes that a pull or load starting now must leave free."""
        return _reserve(self._root)

    def _layer_lock(self, name: str) -> AbstractAsyncContextManager[None]:
        (self._root / layout.BLOBS).mkdir(parents=True, exist_ok=True)
        # Closed to other users, who must not be able to run an image's set-uid programs.
        self.directory.mkdir(mode=0o700, exist_ok=True)
        return locks.held_async(self._root / layout.BLOBS / f"{name}.lock")

    async def fetch_config(self, source: Registry | Archive, blob: Blob) -> bytes:
        """Download an image's configuration blob and return its bytes."""
        if blob.size > MAX_DOCUMENT:
            raise InvalidImage(f"the image's configuration is larger than {MAX_DOCUMENT} bytes")
        name = hexadecimal(blob.digest)
        async with self._layer_lock(name):
            file = self._root / layout.BLOBS / name
            await source.blob(blob, file)
            data = file.read_bytes()
            file.unlink()
        return data

    async def fetch(self, source: Registry | Archive, layers: Sequence[tuple[Blob, str]]) -> None:
        """Download and unpack, side by side, those of an image's ``(blob, diff id)`` that are not there yet."""
        cache, limit = self._open_cache() if source.is_registry else (None, 0)
        if cache and imagecache.needs_migration():
            await asyncio.to_thread(migrations.migrate)
        reserve = self.reserve()
        cache_reserve = _reserve(cache.directory) if cache else 0
        slots = asyncio.Semaphore(_PARALLEL_LAYERS)
        tracker = progress.current()

        async def fetch_one(blob: Blob, diff_id: str) -> None:
            target = self.directory / layer_name(diff_id)
            async with slots, self._layer_lock(target.name):
                has_owners = await self.is_whole(target.name) and await self._adapt(target.name) is Owners.RIGHT
                is_own = target.exists() and not target.is_symlink()
                if not has_owners or await self.needs_repair(target):
                    if cache and not is_own and source.is_registry:
                        await self._fetch_cached(cache, source, blob, diff_id, cache_reserve)
                    else:
                        await self._fetch_own(source, blob, diff_id, reserve, may_keep=has_owners)
            tracker.advance(blob.digest)  # also if another node has downloaded it

        for blob, diff_id in layers:
            if not (self.directory / layer_name(diff_id)).exists():
                tracker.expect(blob.digest, blob.size)
        try:
            async with asyncio.TaskGroup() as tasks:
                for blob, diff_id in sorted(layers, key=lambda layer: -layer[0].size):
                    tasks.create_task(fetch_one(blob, diff_id))
        except ExceptionGroup as errors:
            raise errors.exceptions[0] from errors.exceptions[0].__cause__
        if cache:
            await asyncio.to_thread(cache.trim, limit)

    def _open_cache(self) -> tuple[LayerCache | None, int]:
        """Return the user's shared layers, if sharing is on and their directory can hold any, and their size limit."""
        if not self._uses_cache:
            return None, 0
        try:
            directory = imagecache.layer_directory()
            if directory is None:
                return None, 0
            limit = size_limit()
        except imagecache.CacheError as error:
            raise RuntimeServiceError(str(error)) from None
        try:
            imagecache.create(directory)
        except (OSError, imagecache.CacheError) as error:
            remedy = f"set {imagecache.VARIABLE} to a local directory of yours, or to {imagecache.OFF}"
            logger.warning("cannot use the image cache %s (%s), so this cluster keeps its own layers: %s",
                           directory, error, remedy)  # fmt: skip
            return None, 0
        return LayerCache(directory), limit

    async def _fetch_own(
        self, source: Registry | Archive, blob: Blob, diff_id: str, reserve: int, *, may_keep: bool
    ) -> None:
        """Download and unpack a layer into the store, leaving ``reserve`` bytes of the disk free."""
        target = self.directory / layer_name(diff_id)
        file = self._root / layout.BLOBS / f"{target.name}.blob"
        unpacked = target.with_name(target.name + ".new")
        _require_room(self._root, blob, reserve)
        try:
            await source.blob(blob, file)
            implicit = await _unpack(file, unpacked, diff_id, reserve)
            file.unlink()  # or it would be flushed too
            await _in_thread(lambda: self._publish(unpacked, target, implicit, may_keep=may_keep))
        except BaseException:  # what was unpacked by then may be most of the disk
            file.unlink(missing_ok=True)
            await _in_thread(lambda: trees.remove(unpacked))
            raise

    async def _fetch_cached(
        self, cache: LayerCache, registry: Registry, blob: Blob, diff_id: str, reserve: int
    ) -> None:
        """Link to a layer in the cache, after downloading it if needed.

        Any manifest can name a private layer's digests. So the download is skipped only if this server has delivered
        the layer before, and grants it now.
        """
        name = layer_name(diff_id)
        mapping = current_mapping()
        async with locks.held_async(cache.lock_path(name)):
            entry = await asyncio.to_thread(cache.find, name, mapping, reads_files=self._repairs)
            source = registry.source_of(blob)
            if entry is None or source not in entry.sources or not await registry.grants(blob):
                fresh = cache.new_entry(name, mapping)
                try:
                    implicit = await _unpack_into_cache(cache, fresh, registry, blob, diff_id, reserve)
                    if entry is None:
                        await _in_thread(lambda: fresh.publish(source, implicit))
                        entry = fresh
                    elif source not in entry.sources:
                        entry.add_source(source)
                finally:
                    if entry is not fresh:
                        await _in_thread(fresh.remove)
            await _in_thread(lambda: self._link(cache, entry, name))

    def _link(self, cache: LayerCache, entry: CachedLayer, name: str) -> None:
        """Make a cache's entry the layer ``name``. The store gets the records too, which a backup needs."""
        records = [
            self._seals.copy(name, entry.seals, entry.files.name),
            self._mappings.write(name, current_mapping(), durable=False),
        ]
        self._write_implicit(name, (entry.directory / layout.IMPLICIT).read_bytes())
        statefile.sync_all(records)
        target = self.directory / name
        _make_way(target)
        cache.register(self.directory)
        target.symlink_to(entry.link_target)
        layerholds.hold(self.directory)
        statefile.sync(self.directory)

    async def owners(self, name: str) -> Owners:
        """Adapt a layer to this process's id mapping, and return whether its files then have their owners."""
        if name in self._right_owners:
            return Owners.RIGHT
        async with self._layer_lock(name):
            return await self._adapt(name)

    async def _adapt(self, name: str) -> Owners:
        layer = self.directory / name
        try:
            if layer.is_symlink():
                owners = self._adopt_link(layer)
            else:
                owners = await asyncio.to_thread(self._mappings.adapt, layer, current_mapping())
        except OSError as error:
            raise RuntimeServiceError(f"failed to restore the owners of an image's files: {error}") from error
        if owners is Owners.RIGHT:
            self._right_owners.add(name)
        return owners

    def _adopt_link(self, layer: Path) -> Owners:
        """Return whether a cached layer has our mapping. It is never adapted, since other clusters share it."""
        return Owners.RIGHT if mapping_of(layer) == current_mapping() else Owners.UNMAPPED

    async def needs_repair(self, layer: Path) -> bool:
        return self._repairs and not await asyncio.to_thread(self._seals.is_intact, layer)

    async def is_broken(self, name: str) -> bool:
        """Return whether files of the layer ``name`` are missing or truncated."""
        return await asyncio.to_thread(self._seals.is_broken, self.directory / name)

    async def give_up(self, name: str) -> None:
        """Have a broken layer pulled again, if it is a shared one."""
        layer = self.directory / name
        if layer.is_symlink() and await self.owners(name) is Owners.RIGHT:
            CachedLayer(layer.readlink().parent).mark_lost()

    def _publish(self, unpacked: Path, target: Path, implicit: bytes, *, may_keep: bool) -> None:
        """Seal a freshly unpacked layer and durably put it in place.

        With ``may_keep``, a ``target`` that has the same content stays.
        """
        self._write_implicit(target.name, implicit)
        self._seals.write(target.name, unpacked)
        if may_keep:
            if self._seals.is_intact(target):  # only the seal was missing
                trees.remove(unpacked)
                return
            logger.warning("%s was damaged: unpacked it again", target)
        self._replace(unpacked, target)

    def _write_implicit(self, name: str, implicit: bytes) -> None:
        if implicit:
            (self._root / layout.IMPLICIT).mkdir(exist_ok=True)
            statefile.write(self._root / layout.IMPLICIT / name, implicit)

    def _replace(self, fresh: Path, target: Path) -> None:
        statefile.sync_tree(fresh)
        _make_way(target)
        self._mappings.write(target.name, current_mapping())
        fresh.rename(target)
        statefile.sync(self.directory)

    async def create_parents_layer(self, diff_ids: list[str], on_host: bool) -> str:
        """Create the extra top layer that restores the attributes of parent directories that the image's layer archives
        omit (see :mod:`.parents`). Return its digest, or "" if the image needs none.
        """
        names = [layer_name(diff_id) for diff_id in reversed(diff_ids)]
        if on_host:
            names.append(host.HostLayer(self.directory, HOST_LAYER).name)
        digest = "sha256:" + hashlib.sha256(" ".join(["parents", *names]).encode()).hexdigest()
        target = self.directory / layer_name(digest)

        def read(name: str) -> parents.UnpackedLayer:
            layer = self.directory / name
            return parents.UnpackedLayer(layer, self._implicit(name), deletions.recorded(str(layer)))

        def create() -> bool:
            if not (corrected := parents.corrections([read(name) for name in names])):
                return False
            fresh = target.with_name(target.name + ".new")
            _make_empty(fresh)
            parents.write(fresh, corrected)
            self._replace(fresh, target)
            return True

        async with self._layer_lock(target.name):
            try:
                is_present = target.exists() and await self._adapt(target.name) is Owners.RIGHT
                return digest if is_present or await asyncio.to_thread(create) else ""
            except OSError as error:
                raise RuntimeServiceError(f"failed to restore the layers' parent directories: {error}") from error

    def _implicit(self, name: str) -> frozenset[str]:
        """Return the parent directories that had no entry in the archive of the layer ``name``.

        The set is empty for a layer unpacked before the store recorded them, so such a layer is not corrected.
        """
        try:
            return frozenset(map(os.fsdecode, (self._root / layout.IMPLICIT / name).read_bytes().split(b"\0")[:-1]))
        except FileNotFoundError:
            return frozenset()

    def sweep(self, needed: set[str], mounted: Collection[mounts.Mounted]) -> None:
        """Remove the layers that are not ``needed``, and the set-aside copies that are not ``mounted``."""
        for directory in list(self.directory.glob("*")):
            name, _, suffix = directory.name.partition(".")
            if name.startswith(HOST_LAYER) or suffix == "new":
                continue
            try:
                if suffix and not any(layer.may_be(directory) for layer in mounted):
                    _delete(directory)
                elif not suffix and name not in needed:
                    self._remove(directory)
            except PermissionError:
                logger.warning("%s has files of ids that are no longer yours: remove it as root", directory)
        layerholds.hold(self.directory)

    def set_aside_copies(self) -> list[Path]:
        return [path for path in self.directory.glob("*.*") if path.suffix != ".new"]

    def _remove(self, layer: Path) -> None:
        (self._root / layout.IMPLICIT / layer.name).unlink(missing_ok=True)
        self._seals.remove(layer.name)
        self._mappings.remove(layer.name)
        # If this is interrupted, the rest must not pass for the layer.
        _delete(_set_aside(layer))


def _check_shared(directory: Path) -> None:
    entry = CachedLayer(directory)
    if entry.mapping == current_mapping():  # or its directories may be closed to us
        entry.check()


def _reserve(directory: Path) -> int:
    return shutil.disk_usage(directory).free // _RESERVE_DIVISOR


def _require_room(directory: Path, blob: Blob, reserve: int) -> None:
    if blob.size > shutil.disk_usage(directory).free - reserve:
        too_large = f"layer {blob.digest} has {blob.size} bytes, more than the disk has for it"
        raise LayerTooLarge(f"{too_large}; {diskspace.no_space(directory)}", pull_cause=PullCause.NO_SPACE)


async def _unpack_into_cache(
    cache: LayerCache, entry: CachedLayer, registry: Registry, blob: Blob, diff_id: str, reserve: int
) -> bytes:
    """Download a layer, unless the cache has kept its archive, and unpack it into ``entry`` as :func:`_unpack` does."""
    await asyncio.to_thread(cache.trim, sys.maxsize, free=reserve + _EXPANSION * blob.size)
    _require_room(cache.directory, blob, reserve)
    entry.directory.mkdir()
    entry.add_canary()  # first, so that its ctime is the oldest too
    archive = cache.archive(registry.source_of(blob))
    file = entry.directory / layout.DOWNLOAD
    if archive and archive.exists() and await registry.grants(blob):
        with suppress(FileNotFoundError):  # the cache may be cleaned at any moment
            await asyncio.to_thread(shutil.move, archive, file)  # a damaged one thus fails only once
    if not file.exists():
        await registry.blob(blob, file)
    implicit = await _unpack(file, entry.files, diff_id, reserve)
    if archive:
        await _in_thread(lambda: _keep_download(file, archive))
    file.unlink(missing_ok=True)
    return implicit


def _keep_download(file: Path, archive: Path) -> None:
    """Put a download into the cache, which may be on another disk, full or gone."""
    partial = statefile.partial_path(archive)
    try:
        shutil.move(file, partial)
        partial.replace(archive)
    except OSError as error:
        partial.unlink(missing_ok=True)
        logger.warning("cannot keep the download %s: %s", archive, error)


async def _unpack(blob: Path, directory: Path, diff_id: str, reserve: int) -> bytes:
    """Extract the layer ``blob`` into ``directory`` in a subprocess (:mod:`.unpack`), verifying ``diff_id`` and
    leaving ``reserve`` bytes of the disk free.

    Return the NUL-terminated paths of the parent directories that have no entry in the archive.
    """
    await _in_thread(lambda: _make_empty(directory))
    command = [sys.executable, "-BIS", "-X", "utf8", _UNPACK, str(blob), str(directory), diff_id, str(reserve)]
    command += filter(os.path.isabs, sys.path)
    if os.geteuid() != 0:
        command = ["unshare", "--user", "--map-root-user", *command]
    result = await programs.run_async(command, timeout=None)
    if result.code:
        cause = PullCause.NO_SPACE if result.code == errno.ENOSPC else PullCause.OTHER
        raise RuntimeServiceError(f"failed to unpack layer {diff_id}: {result.last_error}", pull_cause=cause)
    return result.stdout


def _make_way(layer: Path) -> None:
    """Free a layer's name. Containers may have its files mounted, so they stay."""
    if os.path.lexists(layer):
        _set_aside(layer)


def _delete(layer: Path) -> None:
    """Remove a layer. A shared one goes too, unless another cluster holds it."""
    if not layer.is_symlink():
        trees.remove(layer)
        return
    cache = LayerCache.of_link(layer)
    entry = layer.readlink().parent
    layerholds.release(layer)
    if os.path.exists(entry):
        cache.trim(sys.maxsize, released=[entry.name])


def _set_aside(layer: Path) -> Path:
    aside = layer.rename(layer.with_name(f"{layer.name}.{secrets.token_hex(4)}"))
    if aside.is_symlink():
        layerholds.hold(layer.parent)  # a lease has its link's name
    return aside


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
