"""Checksums of unpacked layers, whose archives are deleted after unpacking, so that damage can be detected later."""

import hashlib
import os
import stat
import zlib
from collections.abc import Iterator
from pathlib import Path

from minik8s.componentbase.host import statefile

_CHUNK = 1 << 20


class Seals:
    """A directory with a file for each layer: a digest of its entries' names, types and sizes, and one of its data."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def write(self, name: str, layer: Path) -> None:
        """Record the tree ``layer`` as the right content of the layer ``name``."""
        self._folder.mkdir(exist_ok=True)
        statefile.write(self._folder / name, f"{_listing_digest(layer)} {_data_digest(layer)}\n".encode())

    def remove(self, name: str) -> None:
        (self._folder / name).unlink(missing_ok=True)

    def is_intact(self, layer: Path) -> bool:
        """Return whether a layer has a seal and matches it. This reads all of its files."""
        return self._read(layer.name) == [_listing_digest(layer), _data_digest(layer)]

    def is_broken(self, layer: Path) -> bool:
        """Return whether a sealed layer has lost entries or bytes. This reads only its directories."""
        seal = self._read(layer.name)
        return bool(seal) and seal[0] != _listing_digest(layer)

    def _read(self, name: str) -> list[str]:
        """Return a seal's two digests. The list is empty if the seal is damaged, or an older version made the layer."""
        try:
            digests = (self._folder / name).read_text(errors="replace").split()
        except FileNotFoundError:
            return []
        return digests if [len(digest) for digest in digests] == [2 * hashlib.sha256().digest_size] * 2 else []


def _listing_digest(layer: Path) -> str:
    hasher = hashlib.sha256()
    for path, info in walk(layer):
        size = 0 if stat.S_ISDIR(info.st_mode) else info.st_size
        hasher.update(os.fsencode(f"{path}\0{stat.S_IFMT(info.st_mode)}\0{size}\0"))
    return hasher.hexdigest()


def _data_digest(layer: Path) -> str:
    hasher = hashlib.sha256()
    by_inode: dict[int, str] = {}  # a file may have thousands of hard links
    for path, info in walk(layer):
        if stat.S_ISREG(info.st_mode):
            if info.st_ino not in by_inode:
                by_inode[info.st_ino] = _checksum(layer, path)
            hasher.update(by_inode[info.st_ino].encode())
    return hasher.hexdigest()


def _checksum(layer: Path, path: str) -> str:
    """Return a file's CRC, or the number of the error that reading it gives, as for mode 000 without root."""
    checksum = 0
    try:
        with open(f"{layer}{path}", "rb", buffering=0) as file:
            while chunk := file.read(_CHUNK):
                checksum = zlib.crc32(chunk, checksum)
    except OSError as error:
        return f"error {error.errno};"
    return f"{checksum};"


def walk(layer: Path) -> Iterator[tuple[str, os.stat_result]]:
    """Yield each entry's path within the layer and its status, in a fixed order.

    Symlinks are not followed, and a directory that cannot be listed counts as empty.
    """
    pending = [""]
    while pending:
        folder = pending.pop()
        try:
            with os.scandir(f"{layer}{folder}") as entries:
                statuses = {f"{folder}/{entry.name}": entry.stat(follow_symlinks=False) for entry in entries}
        except OSError:
            continue
        for path, info in sorted(statuses.items()):
            yield path, info
            if stat.S_ISDIR(info.st_mode):
                pending.append(path)
