"""Block devices for tests that need one."""

import fcntl
import os
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

_EXT4_IOC_SHUTDOWN = 0x8004587D
_EXT4_GOING_FLAGS_NOLOGFLUSH = 2
_LOOP_MAJOR = 7


@contextmanager
def loop_device(folder: Path, size: int = 1 << 20) -> Iterator[str]:
    """Yield the path of a loop device backed by a file in ``folder``. Needs root."""
    with (folder / "disk").open("wb") as file:
        file.truncate(size)
    made = subprocess.run(["losetup", "--find", "--show", file.name], capture_output=True, text=True, check=True)
    device = made.stdout.strip()
    try:
        yield device
    finally:
        subprocess.run(["losetup", "--detach", device], check=True)


class ScratchDisk:
    """An ext4 file system in a file, mounted at ``path``, that can fill up or lose power. Needs root.

    ``prefix`` runs a command in another mount namespace, in which the disk is then mounted too. ``reserved`` is
    the percentage of blocks that only root may use, and that do not count as free.
    """

    def __init__(self, folder: Path, megabytes: int, prefix: tuple[str, ...] = (), reserved: int = 0) -> None:
        self.path = folder / "disk"
        self._image = folder / "disk.img"
        self._prefix = prefix
        self.path.mkdir()
        _run("truncate", f"--size={megabytes}M", self._image)
        options = ("-b4096", f"-m{reserved}", "-Elazy_itable_init=0,lazy_journal_init=1")
        _run("mke2fs", "-t", "ext4", "-q", *options, self._image)
        self._mount()

    def _mount(self) -> None:
        # Without these options, ext4 flushes some data that no program has asked it to.
        _run("mount", "-o", "loop,noauto_da_alloc,commit=600", self._image, self.path)
        if self._prefix:
            device = _run("findmnt", "--noheadings", "--output=SOURCE", self.path).strip()
            _run(*self._prefix, "mount", device, self.path)

    def _unmount(self) -> None:
        if self._prefix:
            _run(*self._prefix, "umount", "--lazy", self.path)
        _run("umount", "--lazy", self.path)

    def close(self) -> None:
        self._unmount()
        self._image.unlink()

    def sync(self) -> None:
        _run("sync", "--file-system", self.path)

    @contextmanager
    def full(self) -> Iterator[None]:
        """Leave no free block until the block ends."""
        self.sync()  # releases what deleted files and delayed writes hold
        with open(self.path / "filler", "wb") as filler:
            for chunk in (16 << 20, 1 << 20, 4096):
                with suppress(OSError):
                    while True:
                        os.posix_fallocate(filler.fileno(), os.fstat(filler.fileno()).st_size, chunk)
        try:
            yield
        finally:
            (self.path / "filler").unlink()
            self.sync()

    @contextmanager
    def power_cut(self) -> Iterator[None]:
        """Stop all writes at once. The block kills the disk's users; then the disk returns with what was flushed."""
        root = os.open(self.path, os.O_RDONLY)
        try:
            assert os.major(os.fstat(root).st_dev) == _LOOP_MAJOR, "the scratch disk is not mounted"
            fcntl.ioctl(root, _EXT4_IOC_SHUTDOWN, struct.pack("I", _EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(root)
        try:
            yield
        finally:
            self._unmount()
            # A copy, since mount namespaces of other tests may keep the dead file system on the old device.
            copy = self._image.with_suffix(".new")
            _run("cp", "--sparse=always", self._image, copy)
            copy.replace(self._image)
            self._mount()


def _run(*command: str | Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, timeout=300).stdout
