"""Finds a user's groups in an image's ``/etc/group``. The engine leaves them out once it is told the primary group."""

import asyncio
import io
import tarfile
import tempfile
from collections.abc import Iterable
from pathlib import Path

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri.docker.containers import Containers
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.cri.shim import identity
from minik8s.kubelet.criapi import NotFound

_TABLES = ("etc/passwd", "etc/group")
_MAX_BYTES = 1 << 24
_MAX_KNOWN = 256


class ImageGroups:
    """Reads each image once for each user, from a container that is never started."""

    def __init__(self, engine: Engine, containers: Containers) -> None:
        self._engine = engine
        self._containers = containers
        self._known: dict[tuple[str, str], list[int]] = {}
        self._lock = asyncio.Lock()

    async def of(self, image_id: str, user: str) -> list[int]:
        """Return the groups of ``user``, which is ``USER:GID``, as containerd finds them."""
        key = (image_id, user)
        async with self._lock:
            if key not in self._known:
                if len(self._known) == _MAX_KNOWN:
                    self._known.clear()
                self._known[key] = await self._resolve(image_id, user)
            return self._known[key]

    async def _resolve(self, image_id: str, user: str) -> list[int]:
        config = {"Image": image_id, "Entrypoint": ["/none"], "HostConfig": {"NetworkMode": "none"}}
        async with self._containers.trial(config) as container_id:
            tables = {path: await self._read(container_id, f"/{path}") for path in _TABLES}
        try:
            with tempfile.TemporaryDirectory(prefix="mk8s-groups.") as root:
                Path(root, "etc").mkdir()
                for path, data in tables.items():
                    Path(root, path).write_bytes(data)
                _uid, _gid, groups, _home = identity.resolve(user, None, [], strict=False, root=root)
        except OSError as error:
            raise RuntimeServiceError(error.strerror or str(error)) from error
        return groups

    async def _read(self, container_id: str, path: str) -> bytes:
        """Return a container's file; nothing if it is missing, or is no regular file."""
        try:
            chunks, status = await self._engine.call("get_archive", container_id, path)
            if status.get("linkTarget") not in (None, "", path):  # the engine has resolved it to the end
                await asyncio.to_thread(b"".join, chunks)
                chunks, status = await self._engine.call("get_archive", container_id, status["linkTarget"])
            return await asyncio.to_thread(_only_file, chunks)
        except NotFound:
            return b""
        except (OSError, tarfile.TarError) as error:
            raise RuntimeServiceError(f"cannot read the image's {path}: {error}") from error


def _only_file(chunks: Iterable[bytes]) -> bytes:
    """Return the first entry's data, from the pieces of a tar archive."""
    data = bytearray()
    for chunk in chunks:
        data += chunk
        if len(data) > _MAX_BYTES:
            raise OSError(f"it is larger than {_MAX_BYTES} bytes")
    with tarfile.open(fileobj=io.BytesIO(data), mode="r:") as archive:
        member = archive.next()
        file = archive.extractfile(member) if member and member.isreg() else None
        return file.read(_MAX_BYTES) if file else b""
