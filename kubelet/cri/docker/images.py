"""The image service of a Docker engine (cri-dockerd's ``core/docker_image.go``)."""

import asyncio
import io
import os
from collections import Counter
from dataclasses import replace
from typing import Any, NamedTuple

from minik8s.images.errors import ImageNotFound
from minik8s.images.references import parse
from minik8s.kubelet.cri.docker.engine import Engine
from minik8s.kubelet.criapi import Image, Mount, NotFound
from minik8s.kubelet.images import host, hostimage, replaced


def _digests(entry: dict[str, Any]) -> list[str]:
    return [digest for digest in entry.get("RepoDigests") or [] if not digest.startswith("<none>")]


def _pullable_id(image_id: str, details: dict[str, Any]) -> str:
    digests = _digests(details)
    return f"docker-pullable://{digests[0]}" if digests else f"docker://{image_id}"


class _ContainerImage(NamedTuple):
    """All that a new container needs of its image, from one inspection. See the methods with these names."""

    id: str
    pullable_id: str
    config: dict[str, Any]
    own_program_paths: list[str] | None


class DockerImages:
    """The :class:`kubelet.criapi.ImageService` backed by a Docker engine.

    The image ``mk8s.local/host`` normally runs the programs installed on the engine's machine. A kubelet that itself
    runs in a container cannot see those, so ``MK8S_HOST_IMAGE`` names the kubelet's own image, which is then used
    instead.
    """

    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._stand_in = os.environ.get("MK8S_HOST_IMAGE", "")
        self._host_lock = asyncio.Lock()
        self._host_fingerprint = ""  # of the machine's files when the host image was loaded

    async def list_images(self) -> list[Image]:
        return [self._image(entry) for entry in await self._engine.call("images")]

    @staticmethod
    def _image(entry: dict[str, Any]) -> Image:
        tags = [tag for tag in entry.get("RepoTags") or [] if tag != "<none>:<none>"]
        user = (entry.get("Config") or {}).get("User") or ""
        return Image(entry["Id"], tags, _digests(entry), entry["Size"], user)

    def engine_name(self, image: str) -> str:
        """Return the image name to pass to the engine: ``$MK8S_HOST_IMAGE``, if set, in place of ``mk8s.local/host``;
        otherwise ``image`` unchanged.
        """
        return self._stand_in if self._stand_in and image in hostimage.NAMES else image

    async def image_status(self, image: str) -> Image | None:
        details = await self._inspect(image)
        return self._image(details) if details is not None else None

    async def pullable_id(self, image_id: str) -> str:
        """Return a container status's ``imageID`` as cri-dockerd does: by repository and digest, if it has those."""
        return _pullable_id(image_id, await self._find(image_id) or {})

    async def for_container(self, image: str) -> _ContainerImage:
        """Inspect a new container's image. The fields are empty if the engine lacks it."""
        details = await self._inspect(image) or {}
        image_id = details.get("Id", "")
        config = details.get("Config") or {}
        own_paths: list[str] | None = None
        if image in hostimage.NAMES:
            own_paths = None if self._stand_in else []
        elif hostimage.is_built_on_host(details.get("RepoTags") or []):
            own_paths = hostimage.own_paths(config.get("Labels"))
        return _ContainerImage(image_id, _pullable_id(image_id, details), config, own_paths)

    async def with_distinct_sources(self, mounts: list[Mount]) -> list[Mount]:
        """Return ``mounts`` with another name for each further mount of one image: a prefix of its id.

        Docker 28 names a mount's layer by the container and the source alone, and refuses a second one.
        """
        counts = Counter[str]()
        distinct: list[Mount] = []
        for mount in mounts:
            is_repeated = mount.image and any(mount.image == other.image for other in distinct)
            if is_repeated and (details := await self._inspect(mount.image)):
                image_id = details["Id"]
                counts[image_id] += 1
                distinct.append(replace(mount, image=image_id[: -counts[image_id]]))
            else:
                distinct.append(mount)
        return distinct

    async def _inspect(self, image: str) -> dict[str, Any] | None:
        if image in hostimage.NAMES and not self._stand_in:
            await self._ensure_host_image()
        return await self._find(self.engine_name(image))

    async def _find(self, name: str) -> dict[str, Any] | None:
        try:
            details: dict[str, Any] = await self._engine.call("inspect_image", name)
        except NotFound, ImageNotFound:
            return None
        return details

    async def _ensure_host_image(self) -> None:
        """Load the host image once per process, and again if the host's files have changed or it was pruned."""
        async with self._host_lock:
            fingerprint = host.fingerprint()
            if fingerprint == self._host_fingerprint and await self._find(hostimage.NAME) is not None:
                return
            archive = io.BytesIO()
            await asyncio.to_thread(hostimage.write, archive)
            archive.seek(0)
            if self._host_fingerprint:
                async with replaced.replacing(self._engine) as names:
                    names += await self._engine.load(archive)
            else:
                await self._engine.load(archive)
            self._host_fingerprint = fingerprint

    async def own_program_paths(self, image: str) -> list[str] | None:
        """Decide whether containers of ``image`` need the host's program directories (such as ``/usr``) bind-mounted,
        as ``mk8s.local/host`` and images built on it do.

        Return None if they do not. Otherwise return the paths inside those directories that the image provides
        itself (possibly none).
        """
        return (await self.for_container(image)).own_program_paths

    async def pull_image(self, image: str, auth: dict[str, str] | None = None) -> str:
        reference = parse(image)
        if image.startswith(hostimage.PREFIX):
            local = await self.image_status(image)
            if local is None:
                raise hostimage.not_in_a_registry(image)
            return local.id
        await self._engine.pull(reference.name, reference.digest or reference.tag, auth)
        return str((await self._engine.call("inspect_image", image))["Id"])

    async def remove_image(self, image: str) -> None:
        tags = (await self._find(image) or {}).get("RepoTags") or []
        names = [image]
        if hostimage.is_built_on_host(tags) and not image.startswith("sha256:"):
            names += [tag for tag in tags if tag == hostimage.marker(image)]
        for name in names:
            try:
                await self._engine.call("remove_image", name)
            except NotFound, ImageNotFound:
                continue
