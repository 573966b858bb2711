"""The pulled layers that all of a user's clusters share. Containers run on them, so they are in the data directory.

:mod:`minik8s.images.layout` lists the files of the directory, and those of each layer's entry.
If the user makes ``archives/`` in the cache directory, downloads are kept in it.

A store's ``layers/<name>`` is a symlink to an entry's ``layer``, so the two may be on different file systems. Nobody
compares an entry's files while it has both ``layer`` and ``canary``. A plain user's ``rm -r`` cannot remove all of
``fs``, but it does remove the first; a clean-up by age that takes any file takes the second.
"""

import hashlib
import logging
import os
import re
import secrets
import shutil
import sys
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import orjson

from minik8s.apimachinery import quantity
from minik8s.images import imagecache, layerholds, layout
from minik8s.kubelet.cri.native.imagestore import locks
from minik8s.kubelet.cri.native.imagestore.seals import Seals
from minik8s.util.host import diskspace, statefile, trees

logger = logging.getLogger(__name__)

_DEFAULT_SIZE = "10G"
#: The names of our own files. A directory that the user has chosen may have others.
_ENTRY = re.compile(r"[\w-]{24}\.[\w-]+\.[0-9a-f]{8}")
#: The lock of a layer, or a probe.
_LOCK = re.compile(r"[\w-]{24}|\.[0-9a-f]{16}")
#: A kept download, whole or half written.
_ARCHIVE = re.compile(r"[0-9a-f]{64}|\.[0-9a-f]{64}\.\d+")


def size_limit() -> int:
    """Return the bytes above which the cache drops the layers that no cluster needs."""
    text = os.environ.get(imagecache.SIZE_VARIABLE) or _DEFAULT_SIZE
    try:
        return quantity.value(text)
    except ValueError:
        raise imagecache.CacheError(
            f"{imagecache.SIZE_VARIABLE}={text} is not a size, such as {_DEFAULT_SIZE}"
        ) from None


class CachedLayer(NamedTuple):
    """A shared layer. ``size`` is in bytes on the disk, and zero if the entry is incomplete."""

    directory: Path
    size: int = 0
    sources: tuple[str, ...] = ()
    used_at: float = 0.0

    @classmethod
    def read(cls, directory: Path) -> CachedLayer:
        with suppress(OSError, ValueError, KeyError, TypeError):
            file = directory / layout.RECORD
            record = orjson.loads(file.read_bytes())
            # A copy of the cache may have lost owners, whiteouts and xattrs.
            if record["inode"] == (directory / layout.LAYER_LINK).stat().st_ino:
                return cls(directory, record["size"], tuple(record["sources"]), file.stat().st_mtime)
        return cls(directory)

    @property
    def files(self) -> Path:
        return self.directory / layout.FILES

    @property
    def link_target(self) -> Path:
        return self.directory / layout.LAYER_LINK

    @property
    def seals(self) -> Seals:
        return Seals(self.directory / layout.SEALS)

    @property
    def name(self) -> str:
        return self.directory.name.partition(".")[0]

    @property
    def mapping(self) -> str:
        return self.directory.name.split(".")[1]

    @property
    def has_canary(self) -> bool:
        return os.path.exists(self.directory / layout.CANARY)

    def add_canary(self) -> None:
        canary = self.directory / layout.CANARY
        canary.touch(0o600)
        os.utime(canary, (0, 0))

    def check(self, *, reads_files: bool = False) -> bool:
        """Return whether the entry is whole, and mark it as lost if it is not. Call under its id mapping.

        It is compared with its seal only with ``reads_files``, or if its canary is gone.
        """
        if not self.link_target.is_dir():
            return False
        if self.has_canary and not reads_files:
            return True
        if not self.seals.is_intact(self.files, reads_files=reads_files):
            self.mark_lost()
            return False
        with suppress(OSError):  # on a full disk, it is compared again
            self.add_canary()
        return True

    def mark_lost(self) -> None:
        """Make every store miss the layer. Its files stay, since containers may have them mounted."""
        logger.warning("%s is damaged, and will be pulled again", self.directory)
        self.link_target.unlink(missing_ok=True)

    def publish(self, source: str, implicit: bytes) -> None:
        """Seal the verified ``files``, flush them, and then mark the entry as complete."""
        if not self.has_canary:
            self.add_canary()
        (self.directory / layout.IMPLICIT).write_bytes(implicit)
        size = self.seals.write(self.files.name, self.files, durable=False)
        self._replace(size=size).add_source(source, durable=False)
        statefile.sync_tree(self.directory)
        self.link_target.symlink_to(self.files.name)
        statefile.sync_all([self.directory])

    def add_source(self, source: str, *, durable: bool = True) -> None:
        record = {"inode": self.files.stat().st_ino, "size": self.size, "sources": [*self.sources, source]}
        statefile.write(self.directory / layout.RECORD, orjson.dumps(record), durable=durable)

    def remove(self) -> None:
        self.link_target.unlink(missing_ok=True)
        trees.remove(self.directory)


def mapping_of(link: Path) -> str:
    """Return the id mapping of the entry to which a store's layer links."""
    return link.readlink().parent.name.split(".")[1]


class LayerCache:
    """The shared layers in ``directory``. Methods that take a layer's name need its lock, except :meth:`lock_path`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._layers = directory / layout.LAYERS

    @classmethod
    def of_link(cls, link: Path) -> LayerCache:
        """Return the cache into which a store's layer links."""
        return cls(link.readlink().parents[2])

    def lock_path(self, name: str) -> Path:
        return self.directory / layout.LOCKS / name

    def find(self, name: str, mapping: str, *, reads_files: bool) -> CachedLayer | None:
        """Return an undamaged entry of a layer, and record its use."""
        for directory in self._layers.glob(f"{name}.{mapping}.*"):
            entry = CachedLayer.read(directory)
            if entry.size and entry.check(reads_files=reads_files):
                with suppress(FileNotFoundError):
                    os.utime(directory / layout.RECORD)
                return entry
        return None

    def new_entry(self, name: str, mapping: str) -> CachedLayer:
        """Return an entry whose directory does not exist yet."""
        return CachedLayer(self._layers / f"{name}.{mapping}.{secrets.token_hex(4)}")

    def archive(self, source: str) -> Path | None:
        """Return where the download of ``source`` is kept, if downloads are kept."""
        folder = self._archives()
        return folder / hashlib.sha256(source.encode()).hexdigest() if folder.is_dir() else None

    def _archives(self) -> Path:
        cache = imagecache.location() if self.directory == imagecache.layer_directory() else None
        return (cache or self.directory) / layout.ARCHIVES

    def register(self, layers: Path) -> None:
        """Keep the entries to which a store's directory ``layers`` links, for as long as it does."""
        layerholds.register(self.directory, layers)

    def entries(self) -> list[CachedLayer]:
        """Return all entries, the least recently used first."""
        # A symlink is an entry that is being migrated.
        directories = (path for path in _named(self._layers, _ENTRY) if not path.is_symlink())
        return sorted(map(CachedLayer.read, directories), key=lambda entry: entry.used_at)

    def needed(self) -> set[str]:
        """Return the directory names of the entries that some store holds."""
        return layerholds.needed(self.directory)

    def trim(self, limit: int, *, free: int = 0, released: Collection[str] = ()) -> int:
        """Remove entries that no store needs, and return their bytes.

        The least recently used go until the rest has ``limit`` bytes and the disk has ``free`` bytes. Incomplete
        entries always go, and so do those whose directory names are in ``released``.
        """
        entries = self.entries()
        total = sum(entry.size for entry in entries)
        needed = self.needed()
        freed = 0
        for entry in entries:
            is_crowded = total - freed > limit or shutil.disk_usage(self.directory).free < free
            is_unwanted = is_crowded or not entry.size or entry.directory.name in released
            if is_unwanted and entry.directory.name not in needed and self._remove_unneeded(entry):
                freed += entry.size
        return freed

    def _remove_unneeded(self, entry: CachedLayer) -> bool:
        """Remove an entry unless a pull is working on its layer or has just linked to it. Return whether it is gone."""
        lock_path = self.lock_path(entry.name)
        lock_path.parent.mkdir(mode=0o700, exist_ok=True)
        try:
            with locks.held(lock_path, blocking=False):
                if entry.directory.name in self.needed():
                    return False
                entry.remove()
        except BlockingIOError:
            return False
        except PermissionError:
            logger.warning("%s has files of ids that are not yours now: remove it as root", entry.directory)
            return False
        return True

    def prune(self) -> int:
        """Remove all that no store needs, and the kept downloads. Return the bytes freed."""
        freed = self.trim(0)
        for link in _named(self._layers, _ENTRY):
            if link.is_symlink() and not os.path.exists(link):  # of a migration that was killed
                link.unlink(missing_ok=True)
        for lock in _named(self.directory / layout.LOCKS, _LOCK):
            if lock.is_char_device():  # imagecache.create was killed
                lock.unlink(missing_ok=True)
                continue
            with suppress(OSError), locks.held(lock, blocking=False):  # releasing it removes it
                pass
        for archive in _named(self._archives(), _ARCHIVE):
            with suppress(FileNotFoundError):  # the cache may be cleaned at any moment
                freed += archive.stat().st_size
                archive.unlink()
        return freed


def _named(folder: Path, pattern: re.Pattern[str]) -> list[Path]:
    return [path for path in folder.glob("*") if pattern.fullmatch(path.name)]


def existing() -> list[LayerCache]:
    """Return the user's shared layers, and any that are still in the cache directory. Raises CacheError."""
    return [LayerCache(directory) for directory in imagecache.existing_directories()]


def free_disk(folder: Path, free: int | None) -> int:
    """Remove unneeded layers from the disk of ``folder`` until it has ``free`` bytes, or else all. Return their bytes.

    This waits for another node that does the same, so that the caller finds the space free afterwards.
    """
    freed = 0
    for cache in existing():
        if diskspace.is_same_disk(cache.directory, folder):
            with locks.held_directory(cache.directory):
                freed += cache.prune() if free is None else cache.trim(sys.maxsize, free=free)
    return freed
