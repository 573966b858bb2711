"""The user's cache of pulled layers, which all their clusters share.

::

    layers/<name>.<id mapping>.<random>/    an entry, whose files never change
        fs/                                 the unpacked layer
        layer                               a symlink to fs, which marks the entry as complete
        record                              its size, and the registries that have served it
        seals/fs, implicit                  as in a store
    locks/<name>                            held while an entry of that layer is made, linked to or removed
    stores/<hash>                           a symlink to each image store that links to entries
    archives/                               if the user makes this directory, downloads are kept in it

A store's ``layers/<name>`` is a symlink to an entry's ``layer``, so the two may be on different file systems. A plain
user's ``rm -r`` cannot remove all of ``fs``, but it does remove ``layer``: the store then finds its layer missing.
"""

import fcntl
import hashlib
import logging
import os
import re
import secrets
import shutil
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import orjson

from minik8s.apimachinery import quantity
from minik8s.componentbase.host import imagecache, statefile, trees
from minik8s.kubelet.cri.native.imagestore._seals import Seals

logger = logging.getLogger(__name__)

_DEFAULT_SIZE = "10G"
_ENTRY = re.compile(r"[\w-]{24}\.[\w-]+\.[0-9a-f]{8}")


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
    """An entry of the cache. ``size`` is in bytes on the disk, and zero if the entry is incomplete."""

    directory: Path
    size: int = 0
    sources: tuple[str, ...] = ()
    used_at: float = 0.0

    @classmethod
    def read(cls, directory: Path) -> "CachedLayer":
        with suppress(OSError, ValueError, KeyError, TypeError):
            file = directory / "record"
            record = orjson.loads(file.read_bytes())
            # A copy of the cache may have lost owners, whiteouts and xattrs.
            if record["inode"] == (directory / "layer").stat().st_ino:
                return cls(directory, record["size"], tuple(record["sources"]), file.stat().st_mtime)
        return cls(directory)

    @property
    def files(self) -> Path:
        return self.directory / "fs"

    @property
    def link_target(self) -> Path:
        return self.directory / "layer"

    @property
    def seals(self) -> Seals:
        return Seals(self.directory / "seals")

    def publish(self, source: str, implicit: bytes) -> None:
        """Seal the verified ``files``, flush them, and then mark the entry as complete."""
        (self.directory / "implicit").write_bytes(implicit)
        size = self.seals.write(self.files.name, self.files, durable=False)
        self._replace(size=size).add_source(source, durable=False)
        statefile.sync_tree(self.directory)
        self.link_target.symlink_to(self.files.name)
        statefile.sync_all([self.directory])

    def add_source(self, source: str, *, durable: bool = True) -> None:
        record = {"inode": self.files.stat().st_ino, "size": self.size, "sources": [*self.sources, source]}
        statefile.write(self.directory / "record", orjson.dumps(record), durable=durable)

    def remove(self) -> None:
        self.link_target.unlink(missing_ok=True)
        trees.remove(self.directory)


def mapping_of(link: Path) -> str:
    """Return the id mapping of the entry to which a store's layer links."""
    return link.readlink().parent.name.split(".")[1]


class LayerCache:
    """The cache in ``directory``. Methods that take a layer's name need its lock, except :meth:`lock_path`."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._layers = directory / "layers"

    @classmethod
    def of_link(cls, link: Path) -> "LayerCache":
        """Return the cache into which a store's layer links."""
        return cls(link.readlink().parents[2])

    def lock_path(self, name: str) -> Path:
        return self.directory / "locks" / name

    def find(self, name: str, mapping: str, *, reads_files: bool) -> CachedLayer | None:
        """Return an undamaged entry of a layer, and record its use."""
        for directory in self._layers.glob(f"{name}.{mapping}.*"):
            entry = CachedLayer.read(directory)
            if not entry.size:
                continue
            if entry.seals.is_intact(entry.files, reads_files=reads_files):
                os.utime(directory / "record")
                return entry
            logger.warning("%s is damaged: pulling it again", directory)
            (directory / "record").unlink()  # containers may still have it mounted
        return None

    def new_entry(self, name: str, mapping: str) -> CachedLayer:
        """Return an entry whose directory does not exist yet."""
        return CachedLayer(self._layers / f"{name}.{mapping}.{secrets.token_hex(4)}")

    def archive(self, source: str) -> Path | None:
        """Return where the download of ``source`` is kept, if downloads are kept."""
        folder = self.directory / "archives"
        return folder / hashlib.sha256(source.encode()).hexdigest() if folder.is_dir() else None

    def register(self, layers: Path) -> None:
        """Keep the entries to which a store's directory ``layers`` links, for as long as it does."""
        name = hashlib.sha256(os.fsencode(layers)).hexdigest()[:32]
        with suppress(FileExistsError):
            (self.directory / "stores" / name).symlink_to(layers)

    def entries(self) -> list[CachedLayer]:
        """Return all entries, the least recently used first."""
        directories = (path for path in self._layers.glob("*") if _ENTRY.fullmatch(path.name))
        return sorted(map(CachedLayer.read, directories), key=lambda entry: entry.used_at)

    def needed(self) -> set[str]:
        """Return the directory names of the entries that some store links to."""
        names = set()
        for store in (self.directory / "stores").glob("*"):
            try:
                links = [entry.path for entry in os.scandir(store) if entry.is_symlink() and os.path.exists(entry)]
            except (FileNotFoundError, NotADirectoryError):  # its cluster was removed
                store.unlink(missing_ok=True)
                continue
            for link in links:
                with suppress(FileNotFoundError):
                    names.add(Path(os.readlink(link)).parent.name)
        return names

    def trim(self, limit: int, *, free: int = 0, released: Collection[str] = ()) -> int:
        """Remove entries that no store needs, and return their bytes.

        The least recently used go until the rest has ``limit`` bytes and the disk has ``free`` bytes. Incomplete
        entries always go, and so do those whose directory names are in ``released``.
        """
        entries = self.entries()
        total = sum(entry.size for entry in entries)
        if os.environ.get(imagecache.ON_NODE_VARIABLE):
            if total > limit:
                (self.directory / imagecache.OVER_LIMIT).touch()
            return 0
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
        lock_path = self.lock_path(entry.directory.name.partition(".")[0])
        lock_path.parent.mkdir(mode=0o700, exist_ok=True)
        with open(lock_path, "ab") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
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
        """Remove all that no store needs, and return the bytes freed."""
        freed = self.trim(0)
        for archive in (self.directory / "archives").glob("[0-9a-f]" * 64):
            freed += archive.stat().st_size
            archive.unlink()
        return freed
