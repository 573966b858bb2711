"""Converts what earlier releases have stored. Reads that only tolerate it are marked ``stored by <= RELEASE``.

Release 0.5.0 left layers in the user's cache directory. They are checked, and moved to the data directory.

At every moment each store's link leads to a whole layer, so containers keep starting, and the next call finishes what
a killed one began. On one file system an entry is renamed, and containers that run on it follow. Across two it is
copied, and the original stays until they have gone.
"""

import logging
import os
import secrets
import sys
from contextlib import suppress
from pathlib import Path

from minik8s.images import imagecache, layerholds, layout
from minik8s.kubelet.cri.native.imagestore import locks
from minik8s.kubelet.cri.native.imagestore.cache import CachedLayer, LayerCache
from minik8s.kubelet.cri.native.imagestore.owners import current_mapping
from minik8s.util.host import diskspace, programs, statefile
from minik8s.util.linux import syscalls

logger = logging.getLogger(__name__)


def migrate() -> None:
    """Migrate the layers of this process's id mapping. One that cannot be moved stays in use, with a warning."""
    source = imagecache.location()
    target = imagecache.layer_directory()
    if source is None or target is None or os.environ.get(imagecache.ON_NODE_VARIABLE):
        return
    try:
        if source == target:
            _check_in_place(LayerCache(source))
        else:
            imagecache.create(target)
            with locks.held_directory(source / layout.LAYERS):
                _Move(LayerCache(source), LayerCache(target)).run()
            remove_remains()
    except (OSError, imagecache.CacheError) as error:
        if imagecache.needs_migration():  # or another process has done it
            remedy = f"keep them, or set {imagecache.VARIABLE} to a local directory of yours with room"
            logger.warning("the layers in %s cannot be moved to %s (%s): %s", source, target, error, remedy)


def _check_in_place(cache: LayerCache) -> None:
    for entry in cache.entries():
        if entry.mapping == current_mapping() and not entry.has_canary:
            entry.check(reads_files=True)


def remove_remains() -> None:
    """Remove the records from a cache directory that has no layer left."""
    source = imagecache.location()
    if source is None or source == imagecache.layer_directory():
        return
    with suppress(OSError):  # there are layers still, or never were
        for link in (source / layout.LAYERS).iterdir():
            if link.is_symlink():  # what a killed rename left
                link.unlink()
        (source / layout.LAYERS).rmdir()
        (source / layout.OVER_LIMIT).unlink(missing_ok=True)
        for folder in (source / layout.LOCKS, source / layout.STORES):
            for record in folder.iterdir():
                record.unlink()
            folder.rmdir()


class _Move:
    """Moves the entries of ``source`` to ``target``."""

    def __init__(self, source: LayerCache, target: LayerCache) -> None:
        self._source = source
        self._target = target

    def run(self) -> None:
        (self._source.directory / layout.LOCKS).mkdir(mode=0o700, exist_ok=True)
        can_rename = self._can_rename()
        errors = []
        for entry in self._source.entries():
            try:
                with locks.held(self._source.lock_path(entry.name)), locks.held(self._target.lock_path(entry.name)):
                    if entry.mapping == current_mapping():
                        self._move(CachedLayer.read(entry.directory), can_rename=can_rename)
                if entry.directory.exists():
                    self._source.trim(sys.maxsize, released=[entry.directory.name])
            except OSError as error:  # a smaller one may still fit
                errors.append(error)
        if errors:
            raise errors[0]

    def _can_rename(self) -> bool:
        """Try it, since two mounts of one file system have the same device."""
        probes = [cache.lock_path(f".{secrets.token_hex(8)}") for cache in (self._source, self._target)]
        with locks.held(probes[0]), locks.held(probes[1]):
            try:
                syscalls.exchange(str(probes[0]), str(probes[1]))
            except OSError:
                return False
        return True

    def _move(self, entry: CachedLayer, *, can_rename: bool) -> None:
        new = CachedLayer(self._target.directory / layout.LAYERS / entry.directory.name)
        is_copied = new.link_target.is_dir() and not new.directory.is_symlink()
        if not (is_copied or can_rename) and entry.link_target.is_dir():
            _require_room(entry, new)  # first, since each pull tries again, and the check reads every file
        if not is_copied and not entry.check(reads_files=True):
            unused = self._links_to(entry)  # their stores pull it again
        elif can_rename and not is_copied:
            self._rename(entry, new)
            unused = []
        else:
            if not is_copied:
                _copy(entry, new)
            self._relink_to_copy(entry, new)
            unused = [link for link in self._links_to(entry) if link.suffix]
        for link in filter(_is_idle, unused):
            with suppress(OSError):
                layerholds.release(link)

    def _links_to(self, entry: CachedLayer) -> list[Path]:
        found = []
        for layers in layerholds.stores(self._source.directory):
            with suppress(OSError):  # a store that cannot be read follows when it is next opened
                found += [
                    link
                    for link, target in layerholds.links(layers).items()
                    if target.name == entry.directory.name and layerholds.leads_into(self._source.directory, target)
                ]
        return found

    def _rename(self, entry: CachedLayer, new: CachedLayer) -> None:
        """Let the new name lead to the entry, point the stores at that name, and then swap the two."""
        if not new.directory.is_symlink():
            new.remove()
            new.directory.symlink_to(entry.directory)
            statefile.sync(new.directory.parent)
        for link in self._links_to(entry):
            _relink(link, new)
        syscalls.exchange(str(entry.directory), str(new.directory))
        entry.directory.unlink()

    def _relink_to_copy(self, entry: CachedLayer, new: CachedLayer) -> None:
        """Point the stores at the copy. One that has containers keeps the original as a set-aside layer."""
        for link in self._links_to(entry):
            if not link.suffix:
                with suppress(OSError):
                    link.with_suffix(f".{secrets.token_hex(4)}").symlink_to(entry.link_target)
                    _relink(link, new)


def _is_idle(link: Path) -> bool:
    """Return whether no container exists in the store of a link."""
    return not any((link.parent.parent / layout.IN_USE).glob("*"))


def _relink(link: Path, entry: CachedLayer) -> None:
    with suppress(FileNotFoundError, PermissionError):  # its cluster is being purged, or is somebody else's
        layerholds.relink(link, entry.directory)
        statefile.sync(link.parent)
    layerholds.hold(link.parent)


def _require_room(entry: CachedLayer, new: CachedLayer) -> None:
    if shortage := diskspace.shortage(new.directory.parent, entry.size):
        raise OSError(shortage)


def _copy(entry: CachedLayer, new: CachedLayer) -> None:
    """Copy an entry with its owners, whiteouts and xattrs, and mark the copy as complete once it is flushed."""
    if new.directory.is_symlink():
        new.directory.unlink()
    new.remove()
    new.directory.mkdir()
    try:
        new.add_canary()
        names = (layout.FILES, layout.SEALS, layout.IMPLICIT)
        parts = [path for name in names if (path := entry.directory / name).exists()]
        # Naming the xattrs makes a failure to copy them an error.
        copied = programs.run(["cp", "-a", "--preserve=xattr", *parts, new.directory], timeout=None)
        if copied.code:
            raise OSError(copied.last_error)
        if entry.size:  # or the original was never to be offered to another cluster
            *others, source = entry.sources
            new._replace(size=entry.size, sources=tuple(others)).add_source(source, durable=False)
        statefile.sync_tree(new.directory)
        new.link_target.symlink_to(new.files.name)
        statefile.sync_all([new.directory])
    except BaseException:
        new.remove()
        raise
