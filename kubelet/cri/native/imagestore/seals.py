"""Checksums of unpacked layers, whose archives are deleted after unpacking, so that damage can be detected later."""

import hashlib
import os
import stat
import zlib
from collections.abc import Iterator
from pathlib import Path

from minik8s.util.host import statefile

_CHUNK = 1 << 20
_BLOCK = 512  # the unit of st_blocks


class Seals:
    """A directory with a file for each layer: a digest of its entries' names, types and sizes, and one of its data."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def write(self, name: str, layer: Path, *, durable: bool = True) -> int:
        """Record the tree ``layer`` as the right content of the layer ``name``. Return its bytes on the disk."""
        listing, data, size = _measure(layer, reads_files=True)
        self._folder.mkdir(exist_ok=True)
        statefile.write(self._folder / name, f"{listing} {data}\n".encode(), durable=durable)
        return size

    def copy(self, name: str, other: Seals, other_name: str) -> Path:
        """Take a seal from ``other``, and return the new file, which is not flushed."""
        self._folder.mkdir(exist_ok=True)
        statefile.write(self._folder / name, (other._folder / other_name).read_bytes(), durable=False)
        return self._folder / name

    def remove(self, name: str) -> None:
        (self._folder / name).unlink(missing_ok=True)

    def is_intact(self, layer: Path, *, reads_files: bool = True) -> bool:
        """Return whether a layer has a seal and matches it. Without ``reads_files``, only its directories are read."""
        compared = 2 if reads_files else 1
        return self._read(layer.name)[:compared] == [*_measure(layer, reads_files=reads_files)[:compared]]

    def is_broken(self, layer: Path) -> bool:
        """Return whether a sealed layer has lost entries or bytes. This reads only its directories."""
        return bool(self._read(layer.name)) and not self.is_intact(layer, reads_files=False)

    def _read(self, name: str) -> list[str]:
        """Return a seal's two digests. The list is empty if the seal is damaged or missing."""
        try:
            digests = (self._folder / name).read_text(errors="replace").split()
        except FileNotFoundError:  # stored by <= 0.4.0
            return []
        return digests if [len(digest) for digest in digests] == [2 * hashlib.sha256().digest_size] * 2 else []


def _measure(layer: Path, *, reads_files: bool) -> tuple[str, str, int]:
    """Return the digests of a layer's listing and of its data, and its bytes on the disk."""
    listing = hashlib.sha256()
    data = hashlib.sha256()
    used = _BLOCK
    linked: dict[int, str] = {}  # checksums by inode: a file may have thousands of hard links
    for path, info in walk(layer):
        size = 0 if stat.S_ISDIR(info.st_mode) else info.st_size
        listing.update(os.fsencode(f"{path}\0{stat.S_IFMT(info.st_mode)}\0{size}\0"))
        if info.st_ino not in linked:
            used += info.st_blocks * _BLOCK
        if reads_files and stat.S_ISREG(info.st_mode):
            checksum = linked.get(info.st_ino) or _checksum(f"{layer}{path}", size)
            data.update(checksum.encode())
            if info.st_nlink > 1:
                linked[info.st_ino] = checksum
    return listing.hexdigest(), data.hexdigest(), used


def _checksum(path: str, size: int) -> str:
    """Return a file's CRC, or the number of the error that reading it gives, as for mode 000 without root."""
    checksum = 0
    try:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            while size > 0 and (chunk := os.read(descriptor, min(size, _CHUNK))):
                checksum = zlib.crc32(chunk, checksum)
                size -= len(chunk)
        finally:
            os.close(descriptor)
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
