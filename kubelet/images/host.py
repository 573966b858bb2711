"""Builds the root filesystem of ``mk8s.local/host``, the image made of the host's own programs.

The program directories (:data:`PROGRAMS`) are the host's, mounted read-only. The rest is generated: the usual empty
directories, and an ``/etc`` with what programs need to start (loader cache, certificates, time zone, user names).
The image has only world-readable files; home directories, keys, settings and data need a hostPath.
"""

import contextlib
import hashlib
import os
import shutil
import stat
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from minik8s.images import imagecache
from minik8s.util.host import statefile

#: ``uname -m`` -> OCI's name
# "usr/local" is within "usr" unless it is a file system of its own.
PROGRAMS = ("usr", "usr/local", "bin", "sbin", "lib", "lib32", "lib64", "libx32")

_DIRECTORIES = {
    **dict.fromkeys(("dev", "etc", "home", "media", "mnt", "opt", "proc", "run", "srv", "sys"), 0o755),
    **dict.fromkeys(("var", "var/cache", "var/lib", "var/log", "var/spool"), 0o755),
    "root": 0o700,
    "run/lock": 0o1777,
    "tmp": 0o1777,
    "var/tmp": 0o1777,
}
_LINKS = {"etc/mtab": "/proc/mounts", "var/lock": "/run/lock", "var/run": "/run"}
# With the numbers that Debian and most images give them.
_FILES = {
    "etc/passwd": (
        "root:x:0:0:root:/root:/bin/sh\n"
        "daemon:x:1:1:daemon:/usr/sbin:/usr/sbin/nologin\n"
        "www-data:x:33:33:www-data:/var/www:/usr/sbin/nologin\n"
        "nobody:x:65534:65534:nobody:/nonexistent:/usr/sbin/nologin\n"
    ),
    "etc/group": "root:x:0:\ndaemon:x:1:\ntty:x:5:\nwww-data:x:33:\nnogroup:x:65534:\n",
    "etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\nservices: files\nprotocols: files\n",
}
# What is copied from the host's /etc: names and patterns of files, links and whole directories.
_COPIED_FROM_ETC = (
    "alternatives",
    "crypto-policies",
    "debian_version",
    "java-*-openjdk",  # a Java without its configuration does not start
    "ld.so.cache",
    "ld.so.conf",
    "ld.so.conf.d",
    "localtime",
    "mime.types",
    "os-release",
    "pki/ca-trust/extracted",
    "pki/tls/certs",
    "protocols",
    "services",
    "shells",
    "ssl/certs",
    "ssl/openssl.cnf",
    "timezone",
)


@dataclass(frozen=True, slots=True)
class Entry:
    """A directory (``mode``), a symbolic link (``link``) or a file (``mode`` and ``data``)."""

    mode: int = 0
    link: str = ""
    data: bytes | None = None


def programs(root: Path = Path("/")) -> list[str]:
    """Return the host's program directories to mount, as absolute paths, outer ones first."""
    directories = []
    for name in PROGRAMS:
        path = root / name
        if path.is_symlink() or not path.is_dir() or ("/" in name and not os.path.ismount(path)):
            continue
        directories.append(f"/{name}")
    return directories


@cache
def listings_directory(state_directory: str) -> str:
    """Return where to keep what is known of the private files in :func:`programs`.

    Finding them all takes seconds, so a user's clusters share that. If they share nothing, it is ``state_directory``.
    """
    return str(imagecache.usable() or state_directory)


def contents(root: Path = Path("/")) -> dict[str, Entry]:
    """Return the host image's generated files by path relative to its root, parents before children."""
    entries = {name: Entry(mode) for name, mode in _DIRECTORIES.items()}
    for name in PROGRAMS:
        path = root / name
        if path.is_symlink():  # /bin -> usr/bin
            entries[name] = Entry(link=os.readlink(path))
        elif path.is_dir() and "/" not in name:
            entries[name] = Entry(0o755)
    for pattern in _COPIED_FROM_ETC:
        for path in sorted((root / "etc").glob(pattern)):
            for parent in reversed(path.relative_to(root).parents[:-1]):
                entries.setdefault(str(parent), Entry(0o755))
            entries.update(_layer_entries(str(path), str(path.relative_to(root))))
    entries |= {name: Entry(link=target) for name, target in _LINKS.items()}
    return entries | {name: Entry(0o644, data=text.encode()) for name, text in _FILES.items()}


def fingerprint(root: Path = Path("/")) -> str:
    """Return a value that changes when :func:`contents` does. It reads no file, so each container may ask for it."""
    hasher = hashlib.sha256()
    pending = [str(path) for pattern in _COPIED_FROM_ETC for path in sorted((root / "etc").glob(pattern))]
    for path in pending:  # it grows by the entries of each directory
        with contextlib.suppress(OSError):  # it is being replaced, or is closed to us
            info = os.lstat(path)
            hasher.update(os.fsencode(f"{path} {info.st_ino} {info.st_size} {info.st_ctime_ns}\0"))
            if stat.S_ISDIR(info.st_mode):
                with os.scandir(path) as listing:
                    entries = sorted(listing, key=lambda entry: entry.name)
                hasher.update(repr([entry.inode() for entry in entries]).encode())  # a link is replaced, never edited
                pending += [entry.path for entry in entries if not entry.is_symlink()]
    hasher.update(repr([name for name in PROGRAMS if os.path.lexists(root / name)]).encode())
    return hasher.hexdigest()


def _layer_entries(path: str, name: str) -> Iterator[tuple[str, Entry]]:
    """Yield the world-readable files, links and directories at the host's ``path``, under the layer path ``name``."""
    with contextlib.suppress(FileNotFoundError):  # a package is being installed
        info = os.lstat(path)
        if stat.S_ISLNK(info.st_mode):
            if not name.endswith(".gz"):  # alternatives of manual pages, many hundred
                yield name, Entry(link=os.readlink(path))
        elif stat.S_ISREG(info.st_mode) and info.st_mode & stat.S_IROTH:
            with open(path, "rb") as file:
                yield name, Entry(info.st_mode & 0o755, data=file.read())
        elif stat.S_ISDIR(info.st_mode) and info.st_mode & stat.S_IXOTH and info.st_mode & stat.S_IROTH:
            yield name, Entry(0o755)
            for child in sorted(os.listdir(path)):
                yield from _layer_entries(f"{path}/{child}", f"{name}/{child}")


class HostLayer:
    """The overlayfs layer that holds the generated files of the image ``mk8s.local/host`` (see :func:`contents`).

    It is stored in ``directory``, which the machine's nodes share, under a name that starts with ``prefix``.
    """

    def __init__(self, directory: Path, prefix: str = "") -> None:
        self.directory = directory
        self._prefix = prefix
        self._fingerprint = ""
        self._name = ""

    @property
    def name(self) -> str:
        """The directory name of the layer with the machine's present files, creating the layer if needed.

        It is a content hash, so a layer in use never changes.
        """
        current = fingerprint()
        if current != self._fingerprint:
            self._name = self._create()
            self._fingerprint = current
        return self._name

    def _create(self) -> str:
        entries = contents()
        name = self._prefix + _digest(entries)[:24]
        target = self.directory / name
        if target.is_dir():
            _repair(target, entries)
            return name
        temporary = self.directory / f"{name}.{os.getpid()}"
        shutil.rmtree(temporary, ignore_errors=True)
        _write(temporary, entries)
        try:
            temporary.rename(target)
        except OSError:
            if not target.is_dir():
                raise
            shutil.rmtree(temporary)  # another node was faster
        return name


def _digest(entries: dict[str, Entry]) -> str:
    hasher = hashlib.sha256()
    for name, entry in entries.items():
        data = entry.data or b""
        hasher.update(f"{name}\0{entry.mode}\0{entry.link}\0{len(data)}\0".encode(errors="surrogateescape"))
        hasher.update(data)
    return hasher.hexdigest()


def _repair(directory: Path, entries: dict[str, Entry]) -> None:
    """Write the entries again that a power cut has lost or emptied. Flushing them would delay a node's first pod."""
    for name, entry in entries.items():
        path = directory / name
        if entry.data is not None:
            if not path.exists() or path.read_bytes() != entry.data:
                statefile.write(path, entry.data)
                path.chmod(entry.mode)
        elif not os.path.lexists(path):
            with contextlib.suppress(FileExistsError):  # another node was faster
                _write_entry(str(path), entry)


def _write(directory: Path, entries: dict[str, Entry]) -> None:
    os.makedirs(directory)
    os.chmod(directory, 0o755)
    for name, entry in entries.items():
        _write_entry(f"{directory}/{name}", entry)


def _write_entry(path: str, entry: Entry) -> None:
    if entry.link:
        os.symlink(entry.link, path)
        return
    if entry.data is None:
        os.mkdir(path)
    else:
        with open(path, "xb") as file:
            file.write(entry.data)
    os.chmod(path, entry.mode)
