"""Builds a one-layer image from a directory, in Docker's archive format, which every runtime can load.

In the image, files belong to root and keep their mode and modification time. Sockets are left out. The build is
reproducible: an unchanged directory gives the same image.
"""

import hashlib
import os
import platform
import posixpath
import tarfile
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

import orjson

from minik8s.kubelet.images.host import ARCHITECTURES, PROGRAMS

_BLOCK = tarfile.BLOCKSIZE


@dataclass(frozen=True)
class Settings:
    """An image's container settings, as in a Dockerfile: ENTRYPOINT, CMD, ENV, WORKDIR and USER."""

    entrypoint: list[str] = field(default_factory=list)
    cmd: list[str] = field(default_factory=list)
    env: list[str] = field(default_factory=list)
    working_dir: str = ""
    user: str = ""
    on_host: bool = False  # built on the host image; the label for this is informational only


class _Hashing:
    """A writer that hashes and counts the bytes that it passes through."""

    def __init__(self, target: IO[bytes]) -> None:
        self._target = target
        self.hasher = hashlib.sha256()
        self.size = 0

    def write(self, data: bytes) -> int:
        self.hasher.update(data)
        self.size += len(data)
        return self._target.write(data)


def write(folder: Path, name: str, settings: Settings, target: IO[bytes], destination: str = "/") -> None:
    """Write ``folder`` as a one-layer image archive to the empty, seekable ``target``.

    ``destination`` is its path in the image. The layer is written in one pass; its tar header is filled in afterwards.
    """
    target.seek(_BLOCK)
    layer = _Hashing(target)
    with tarfile.open(fileobj=layer, mode="w|", format=tarfile.PAX_FORMAT) as archive:  # type: ignore[call-overload]
        prefix = posixpath.normpath("/" + destination).lstrip("/")
        top, slash, below = prefix.partition("/")
        if settings.on_host and top in PROGRAMS:  # a directory /bin would hide the symlink /bin -> usr/bin
            prefix = os.path.realpath("/" + top).lstrip("/") + slash + below
        for entry in sorted(os.listdir(folder)):
            archive.add(folder / entry, posixpath.join(prefix, entry), filter=_as_root)
    _pad(target, layer.size)
    config = orjson.dumps(
        {
            "architecture": ARCHITECTURES.get(platform.machine(), platform.machine()),
            "os": "linux",
            "config": {
                "Entrypoint": settings.entrypoint or None,
                "Cmd": settings.cmd or None,
                "Env": settings.env,
                "WorkingDir": settings.working_dir,
                "User": settings.user,
                "Labels": {"mk8s.local/from": "host"} if settings.on_host else None,
            },
            "rootfs": {"type": "layers", "diff_ids": ["sha256:" + layer.hasher.hexdigest()]},
        }
    )
    image_id = hashlib.sha256(config).hexdigest()
    manifest = orjson.dumps([{"Config": f"{image_id}.json", "RepoTags": [name], "Layers": ["layer.tar"]}])
    for entry, data in ((f"{image_id}.json", config), ("manifest.json", manifest)):
        target.write(_header(entry, len(data)) + data)
        _pad(target, len(data))
    target.write(bytes(2 * _BLOCK))
    target.seek(0)
    target.write(_header("layer.tar", layer.size))


def _as_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = 0
    entry.gid = 0
    entry.uname = ""
    entry.gname = ""
    return entry


def _header(name: str, size: int) -> bytes:
    entry = tarfile.TarInfo(name)
    entry.size = size
    return entry.tobuf(tarfile.GNU_FORMAT)


def _pad(target: IO[bytes], size: int) -> None:
    target.write(bytes(-size % _BLOCK))
