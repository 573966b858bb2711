"""Provides the images below ``mk8s.local/`` to a kubelet that knows nothing of them.

Upstream's kubelet pulls an image tagged ``latest`` every time. So containerd is pointed at a registry on the node's
loopback interface, which only resolves names to the manifests that containerd already has.
"""

import asyncio
import re
from typing import Any

import orjson

from minik8s.componentbase.serving import asgi
from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.cri import hostprograms
from minik8s.kubelet.cri.containerd.settings import ContainerdPaths
from minik8s.kubelet.cri.native.places import cluster_directories
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.images import RemoteImages
from minik8s.kubelet.criapi import Mount
from minik8s.kubelet.images import hostimage

_RESOLVE = re.compile(r"/v2/([\w./-]+)/manifests/([\w.-]+)")
_OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json"


class LocalImages:
    """Imports the local images into containerd, and serves the registry that resolves their names."""

    def __init__(self, runtime: Connection, paths: ContainerdPaths) -> None:
        self._images = RemoteImages(runtime, str(paths.home))
        self._paths = paths
        self._registry: asyncio.Server | None = None

    async def start(self) -> None:
        """Import the pause and host images, and start the registry."""
        await self._images.ensure_pause()
        await self._images.image_status(hostimage.NAME)
        self._registry = await asyncio.get_running_loop().create_server(
            asgi.protocol_factory(self._serve), "127.0.0.1", 0
        )
        url = f"http://127.0.0.1:{self._registry.sockets[0].getsockname()[1]}"
        hosts = self._paths.registries / hostimage.PREFIX / "hosts.toml"
        hosts.parent.mkdir(parents=True, exist_ok=True)
        hosts.write_text(f'server = "{url}"\n[host."{url}"]\n')  # containerd 1.6 needs both

    def close(self) -> None:
        if self._registry is not None:
            self._registry.close()

    async def program_mounts(self, name: str, targets: list[str]) -> list[dict[str, Any]]:
        """Return the OCI mounts that give a container of the image ``name`` the machine's programs, if it needs them.

        ``targets`` are the destinations of the container's other mounts.
        """
        image = await self._images.image_status(name)
        program_paths = await self._images.own_program_paths(image) if image else None
        if program_paths is None:
            return []
        hidden = cluster_directories(str(self._paths.home.parent))
        volumes = [Mount(target, "") for target in targets]
        mounts = await hostprograms.mounts(volumes, [*program_paths, *hidden], self._paths.home, recursive=False)
        return [
            {"destination": mount.container_path, "source": mount.host_path, "type": "bind", "options": ["bind", "ro"]}
            for mount in mounts
        ]

    async def _serve(self, scope: Any, receive: Any, send: Any) -> None:
        """Answer a request for a manifest."""
        match = _RESOLVE.fullmatch(scope["path"]) if scope["method"] == "HEAD" else None
        try:
            if match and f"{hostimage.PREFIX}{match[1]}" in hostimage.NAMES:
                await self._images.image_status(hostimage.NAME)  # imports it again if the machine has changed
            digest = await self._images.manifest_digest(f"{hostimage.PREFIX}{match[1]}:{match[2]}") if match else ""
            if not digest:
                await asgi.respond(send, 404)
                return
            manifest = self._paths.blob(digest).read_bytes()
        except OSError, RuntimeServiceError:
            await asgi.respond(send, 503)
            return
        media_type = orjson.loads(manifest).get("mediaType", _OCI_MANIFEST)
        await asgi.respond(send, 200, [("Content-Type", media_type), ("Docker-Content-Digest", digest)], manifest)
