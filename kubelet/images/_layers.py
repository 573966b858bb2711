"""The image store's unpacked layers: downloads, unpacks, repairs and removes them. See :mod:`.store` for the layout."""

import asyncio
import fcntl
import hashlib
import logging
import os
import secrets
import sys
from base64 import urlsafe_b64encode
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.componentbase import wait
from minik8s.componentbase.host import diskspace, programs, statefile
from minik8s.kubelet import trees
from minik8s.kubelet.cri.api import RuntimeServiceError
from minik8s.kubelet.images._owners import Mappings, Owners, current_mapping
from minik8s.kubelet.images._seals import Seals
from minik8s.kubelet.images.manifest import (
    MAX_DOCUMENT,
    Blob,
    InvalidImage,
    hexadecimal,
)
from minik8s.kubelet.images.registry import Registry

if TYPE_CHECKING:
    from minik8s.kubelet.images.archive import Archive

logger = logging.getLogger(__name__)

_UNPACK = str(Path(__file__).parent / "unpack.py")
_LOCK_SECONDS = 0.05
_RESERVE_DIVISOR = 10  # an image may take all of the free disk but a tenth
#: The prefix of the host image's layer, which is never collected: it is small and its users are not tracked.
HOST_LAYER = "host-"


class LayerTooLarge(RuntimeServiceError):
    """A layer does not fit on the store's disk. The message includes the remedy."""


def layer_name(diff_id: str) -> str:
    """Return a layer's 24-character directory name, short enough for 127 layers to fit in a page of overlayfs options.

    It is base64 and holds 144 bits; with the 96 bits of 24 hex digits, a collision could be found in hours.
    """
    return urlsafe_b64encode(bytes.fromhex(hexadecimal(diff_id))[:18]).decode()


def open_lock(path: Path) -> int:
    """Open a file for ``flock``, creating it if needed. Closing the descriptor releases the lock."""
    return os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)


class LayerStore:
    """The layers of the store in ``root``. With ``repairs``, a fetch verifies and, if needed, replaces a layer."""

    def __init__(self, root: Path, *, repairs: bool) -> None:
        self._root = root
        self._repairs = repairs
        self._seals = Seals(root / "seals")
        self._mappings = Mappings(root / "mappings")
        self._right_owners = set[str]()  # names of layers; a process keeps its mapping
        self.directory = root / "layers"

    def reserve(self) -> int:
        """Return the number of bytes that a pull or load starting now must leave free."""
        return self._free_bytes() // _RESERVE_DIVISOR

    def _free_bytes(self) -> int:
        disk = os.statvfs(self._root)
        return disk.f_bavail * disk.f_frsize

    @asynccontextmanager
    async def _layer_lock(self, name: str) -> AsyncIterator[None]:
        """Hold a layer's cross-process lock, polling until it is free."""
        (self._root / "blobs").mkdir(parents=True, exist_ok=True)
        # Closed to other users, who must not be able to run an image's set-uid programs.
        self.directory.mkdir(mode=0o700, exist_ok=True)
        lock = open_lock(self._root / "blobs" / f"{name}.lock")
        try:
            async for _ in wait.AsyncAttempts(None, _LOCK_SECONDS):
                with suppress(BlockingIOError):
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    break
            yield
        finally:
            os.close(lock)

    async def fetch_config(self, source: "Registry | Archive", blob: Blob) -> bytes:
        """Download an image's configuration blob and return its bytes."""
        if blob.size > MAX_DOCUMENT:
            raise InvalidImage(f"the image's configuration is larger than {MAX_DOCUMENT} bytes")
        name = hexadecimal(blob.digest)
        async with self._layer_lock(name):
            file = self._root / "blobs" / name
            await source.blob(blob, file)
            data = file.read_bytes()
            file.unlink()
        return data

    async def fetch(self, source: "Registry | Archive", blob: Blob, diff_id: str, reserve: int) -> None:
        """Download and unpack a layer unless it is already there, leaving ``reserve`` bytes of the disk free."""
        name = layer_name(diff_id)
        target = self.directory / name
        async with self._layer_lock(name):
            has_owners = target.exists() and await self._adapt(name) is Owners.RIGHT
            if has_owners and not await self.needs_repair(target):
                return
            if blob.size > self._free_bytes() - reserve:
                too_large = f"layer {blob.digest} has {blob.size} bytes, more than the disk has for it"
                raise LayerTooLarge(f"{too_large}; {diskspace.no_space(self._root)}")
            file = self._root / "blobs" / hexadecimal(blob.digest)
            await source.blob(blob, file)
            unpacked = target.with_name(name + ".new")
            await asyncio.to_thread(_make_empty, unpacked)
            try:
                implicit = await self._unpack(file, unpacked, diff_id, reserve)
                await _in_thread(lambda: self._publish(unpacked, target, implicit, may_keep=has_owners))
            except BaseException:  # what was unpacked by then may be most of the disk
                await asyncio.to_thread(trees.remove, unpacked)
                raise
            finally:
                file.unlink()

    async def owners(self, name: str) -> Owners:
        """Adapt a layer to this process's id mapping, and return whether its files then have their owners."""
        if name in self._right_owners:
            return Owners.RIGHT
        async with self._layer_lock(name):
            return await self._adapt(name)

    async def _adapt(self, name: str) -> Owners:
        try:
            owners = await asyncio.to_thread(self._mappings.adapt, self.directory / name, current_mapping())
        except OSError as error:
            raise RuntimeServiceError(f"failed to restore the owners of an image's files: {error}") from error
        if owners is Owners.RIGHT:
            self._right_owners.add(name)
        return owners

    async def needs_repair(self, layer: Path) -> bool:
        return self._repairs and not await asyncio.to_thread(self._seals.is_intact, layer)

    async def is_broken(self, name: str) -> bool:
        """Return whether files of the layer ``name`` are missing or truncated."""
        return await asyncio.to_thread(self._seals.is_broken, self.directory / name)

    def _publish(self, unpacked: Path, target: Path, implicit: bytes, *, may_keep: bool) -> None:
        """Seal a freshly unpacked layer and durably put it in place.

        With ``may_keep``, a ``target`` that has the same content stays.
        """
        if implicit:
            (self._root / "implicit").mkdir(exist_ok=True)
            statefile.write(self._root / "implicit" / target.name, implicit)
        self._seals.write(target.name, unpacked)
        if may_keep:
            if self._seals.is_intact(target):  # only the seal was missing
                trees.remove(unpacked)
                return
            logger.warning("%s was damaged: unpacked it again", target)
        self._replace(unpacked, target)

    def _replace(self, fresh: Path, target: Path) -> None:
        if target.exists():
            _set_aside(target)
        self._mappings.write(target.name, current_mapping())
        statefile.publish_tree(fresh, target)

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
        result = await programs.run_async(command, timeout=None)
        if result.code:
            raise RuntimeServiceError(f"failed to unpack layer {diff_id}: {result.last_error}")
        return result.stdout

    async def create_parents_layer(self, diff_ids: list[str], on_host: bool) -> str:
        """Create the extra top layer that restores the attributes of parent directories that the image's layer archives
        omit (see :mod:`.parents`). Return its digest, or "" if the image needs none.
        """
        from minik8s.kubelet.images import host, parents

        names = [layer_name(diff_id) for diff_id in reversed(diff_ids)]
        if on_host:
            names.append(host.HostLayer(self.directory, HOST_LAYER).name)
        digest = "sha256:" + hashlib.sha256(" ".join(["parents", *names]).encode()).hexdigest()
        target = self.directory / layer_name(digest)

        def create() -> bool:
            layers = [parents.UnpackedLayer(self.directory / name, self._implicit(name)) for name in names]
            if not (corrected := parents.corrections(layers)):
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
            return frozenset(map(os.fsdecode, (self._root / "implicit" / name).read_bytes().split(b"\0")[:-1]))
        except FileNotFoundError:
            return frozenset()

    def sweep(self, needed: set[str], mounted: set[str]) -> None:
        """Remove the layers that are not ``needed``, and the set-aside copies of those that are not ``mounted``."""
        for directory in list(self.directory.glob("*")):
            name, _, suffix = directory.name.partition(".")
            if name.startswith(HOST_LAYER) or suffix == "new":
                continue
            try:
                if suffix and name not in mounted:
                    trees.remove(directory)
                elif name not in needed:
                    self._remove(directory)
            except PermissionError:
                logger.warning("%s has files of ids that are no longer yours: remove it as root", directory)

    def _remove(self, layer: Path) -> None:
        (self._root / "implicit" / layer.name).unlink(missing_ok=True)
        self._seals.remove(layer.name)
        self._mappings.remove(layer.name)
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
