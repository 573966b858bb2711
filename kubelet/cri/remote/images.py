"""The image service of a CRI runtime. The pause and host images are built here and loaded into it."""

import asyncio
import logging
import os
import platform
import tempfile
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import IO, Any

from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.images.manifest import document
from minik8s.images.references import parse, try_parse
from minik8s.kubelet.cri.pauseprogram import program
from minik8s.kubelet.cri.remote import crio, messages, verbose
from minik8s.kubelet.cri.remote.connection import Connection
from minik8s.kubelet.cri.remote.proto import cri_pb2 as pb
from minik8s.kubelet.criapi import Image, NotFound
from minik8s.kubelet.images import folder, host, hostimage
from minik8s.util import wait
from minik8s.util.host import programs

log = logging.getLogger(__name__)

OURS = hostimage.PREFIX
PAUSE = f"{OURS}pause:1"
HOST = hostimage.NAMES
_PULL_SECONDS = 3600.0
_LIST_UPDATE_SECONDS = 30.0


class RemoteImages:
    """The :class:`kubelet.criapi.ImageService` of a CRI runtime.

    Temporary archives go in the existing directory ``scratch``.
    """

    def __init__(self, connection: Connection, scratch: str | None = None) -> None:
        self._connection = connection
        self._scratch = scratch
        self._build_lock = asyncio.Lock()
        self._built: dict[str, str] = {}  # by name, the version that was imported
        self._runtime_name = ""

    async def is_crio(self) -> bool:
        """Return whether the runtime is CRI-O, whose images are loaded with skopeo and not with ``ctr``."""
        return await self._runtime() == crio.NAME

    async def _runtime(self) -> str:
        if not self._runtime_name:
            self._runtime_name = (await self._connection.call(pb.VersionRequest(version="v1"))).runtime_name
        return self._runtime_name

    async def _list_with_marks(self) -> list[Image]:
        return [messages.image(image) for image in (await self._connection.call(pb.ListImagesRequest())).images]

    async def list_images(self) -> list[Image]:
        images = await self._list_with_marks()
        if await self.is_crio():
            return list(map(crio.without_marks, images))
        for image in images:
            is_ours = any(tag.startswith(OURS) for tag in image.repo_tags)
            is_imported = bool(image.repo_tags) and not image.repo_digests  # so it may not exist in any registry
            image.pinned |= is_ours or is_imported
        return images

    async def image_status(self, image: str) -> Image | None:
        if image in HOST:
            await self._build_and_import(hostimage.NAME, hostimage.write, host.fingerprint())
        return await self._image_status(image)

    async def _image_status(self, image: str) -> Image | None:
        """Look an image up. CRI-O completes a short name by ``registries.conf``, which may not lead to ``docker.io``.
        Loaded images are named there, so that name is tried first.
        """
        full_name = _full_name(image)
        if full_name != image and await self.is_crio() and (found := await self._look_up(full_name)):
            return found
        return await self._look_up(image)

    async def _look_up(self, image: str) -> Image | None:
        response = await self._connection.call(pb.ImageStatusRequest(image=pb.ImageSpec(image=image)))
        if not response.HasField("image"):
            return None
        found = messages.image(response.image)
        return crio.without_marks(found) if await self.is_crio() else found

    async def own_program_paths(self, image: Image) -> list[str] | None:
        """Decide whether containers of ``image`` need the host's program directories (such as ``/usr``) bind-mounted,
        as ``mk8s.local/host`` and images built on it do.

        Return None if they do not. Otherwise return the paths inside those directories that the image provides
        itself (possibly none).
        """
        if hostimage.NAME in image.repo_tags:
            return []
        if not hostimage.is_built_on_host(image.repo_tags):
            return None
        response = await self._connection.call(pb.ImageStatusRequest(image=pb.ImageSpec(image=image.id), verbose=True))
        return hostimage.own_paths(verbose.image_labels(response.info))

    async def configuration(self, image: Image) -> dict[str, Any]:
        """Return an image's OCI configuration."""
        response = await self._connection.call(pb.ImageStatusRequest(image=pb.ImageSpec(image=image.id), verbose=True))
        return verbose.image_configuration(response.info)

    async def export(self, image: Image, archive: str) -> None:
        """Write an image to a file."""
        if await self.is_crio():
            await crio.export(self._connection.path, image, archive)
            return
        await self._ctr(
            "images", "export", "--skip-manifest-json", archive, [*image.repo_tags, *image.repo_digests, image.id][0]
        )

    async def pull_image(self, image: str, auth: dict[str, str] | None = None) -> str:
        """Pull an image and return its id. One that thereby loses its last tag is removed, except from CRI-O."""
        if image.startswith(OURS):
            local = await self.image_status(image)
            if local is None:
                raise hostimage.not_in_a_registry(image)
            return local.id
        request = pb.PullImageRequest(image=pb.ImageSpec(image=image), auth=pb.AuthConfig(**auth) if auth else None)
        try:
            before = await self._image_status(image)
            image_id = (await self._connection.call(request, _PULL_SECONDS)).image_ref
        except NotFound as error:
            raise ImageNotFound(str(error)) from None
        except RuntimeServiceError as error:
            if "not found" in str(error):  # containerd has no code for it
                raise ImageNotFound(str(error)) from None
            raise
        if before is not None and before.repo_tags and before.id != image_id and not await self.is_crio():
            await self._free_replaced(before.id)
        return image_id

    async def _free_replaced(self, image_id: str) -> None:
        """Remove an image if it has no tag left. containerd keeps its layers until their last container is gone."""
        try:
            if (image := await self._image_status(image_id)) is not None and not image.repo_tags:
                await self.remove_image(image_id)
        except RuntimeServiceError as error:
            log.warning("cannot free the replaced image %s: %s", image_id, error)

    async def remove_image(self, image: str) -> None:
        if await self.is_crio() and (found := await self._image_status(image)):
            # By name, CRI-O removes only that tag, and would keep the image for its marks.
            if len(crio.names(found)) <= 1:
                image = found.id
            elif _full_name(image) in found.repo_tags:
                image = _full_name(image)
        await self._connection.call(pb.RemoveImageRequest(image=pb.ImageSpec(image=image)))

    # Locally built images

    async def ensure_pause(self) -> None:
        """Build and import the pause image that :mod:`kubelet.cri.containerd` configures, unless the runtime already
        has it.
        """
        if await self._image_status(PAUSE) is None:
            await self._build_and_import(PAUSE, _write_pause)

    async def _build_and_import(self, name: str, write: Callable[[IO[bytes]], None], version: str = "") -> None:
        """Import the image ``name`` from the archive that ``write(file)`` produces.

        This happens once per kubelet process, and again if ``version`` changes or the image has been removed.
        """
        async with self._build_lock:
            if self._built.get(name) == version and await self._image_status(name) is not None:
                return
            with tempfile.NamedTemporaryFile(prefix="image-", dir=self._scratch) as archive:
                await asyncio.to_thread(write, archive.file)
                archive.flush()
                if await self.is_crio():
                    path = f"/proc/{os.getpid()}/fd/{archive.fileno()}"  # skopeo cannot name a file with a colon
                    await crio.copy_in(self._connection.path, f"docker-archive:{path}", [name])
                else:
                    async with self.replacing() if name in self._built else nullcontext():
                        await self.load(archive.name)
            self._built[name] = version

    async def _import(self, archive: str) -> str:
        """Import ``archive`` with ``ctr images import`` and return the command's output.

        ``--local`` is passed where it is supported: from 2.0 on, ctr prints the image names only with that flag, but
        1.6 lacks it.
        """
        version = (await self._connection.call(pb.VersionRequest(version="v1"))).runtime_version
        if messages.release(version) >= (1, 7):
            try:
                return await self._ctr("images", "import", "--local", archive)
            except RuntimeServiceError as error:
                if "flag provided but not defined" not in str(error):  # else ctr is older than its containerd
                    raise
        return await self._ctr("images", "import", archive)

    async def load(self, archive: str) -> list[str]:
        """Import an archive with ``ctr``, since CRI has no call for that; return the names of its images."""
        output = await self._import(archive)
        names = [line.split(" ")[1] for line in output.splitlines() if line.startswith("unpacking ")]
        for name in names:  # the CRI image list updates asynchronously
            if not await wait.until_async(partial(self._image_status, name), _LIST_UPDATE_SECONDS, 0.02):
                raise RuntimeServiceError(f"containerd took {archive}, but does not show its images")
        return names

    async def load_into_crio(self, directory: str, tags: list[str], image_id: str) -> None:
        """Load an image in skopeo's ``dir`` format under these full names, and free those that loads have replaced."""
        is_new = all(image.id != image_id for image in await self._list_with_marks())
        await crio.copy_in(self._connection.path, f"dir:{directory}", tags, image_id if is_new else "")
        image = await self._look_up(tags[0])
        if image is None or image.id != image_id:
            raise RuntimeServiceError(f"skopeo copied {tags[0]}, but CRI-O does not show it")
        for image in filter(crio.is_replaced, await self._list_with_marks()):
            with suppress(RuntimeServiceError):  # CRI-O refuses while a container has it; a later load frees it
                await self.remove_image(image.id)

    async def await_current(self, name: str) -> None:
        """Wait until CRI shows the image that a full name stands for, and no longer the one that it replaced."""
        manifest = await self.document(await self.manifest_digest(name))
        image_id = manifest.get("config", {}).get("digest")  # an index does not tell

        async def is_current() -> bool:
            image = await self._image_status(name)
            return image is not None and image_id in (None, image.id)

        if not await wait.until_async(is_current, _LIST_UPDATE_SECONDS, 0.02):
            raise RuntimeServiceError(f"containerd took {name}, but does not show it")

    @asynccontextmanager
    async def replacing(self) -> AsyncIterator[None]:
        """Remove the images whose last tag the block moves to another image. containerd keeps their layers until their
        last container is gone.
        """
        before = await self._references()
        yield
        after = await self._references()
        tagged = {digest for name, digest in after.items() if _is_tag(name)}
        replaced = {digest for name, digest in before.items() if _is_tag(name) and name in after} - tagged
        if names := [name for name, digest in after.items() if digest in replaced]:
            await self._ctr("images", "rm", "--sync", *names)

    async def document(self, digest: str) -> dict[str, Any]:
        """Return the manifest or index with this digest."""
        return document((await self._ctr("content", "get", digest)).encode(), "the manifest")

    async def manifest_digest(self, name: str) -> str:
        """Return the digest of the manifest of the image with this full name; empty if there is none."""
        return (await self._references()).get(name, "")

    async def _references(self) -> dict[str, str]:
        """Return the manifest digest of each image name, from ``ctr``, since CRI's list lags behind an import."""
        rows = [line.split() for line in (await self._ctr("images", "ls")).splitlines()[1:]]
        return {name: digest for name, _media_type, digest, *_ in rows}

    async def tag(self, name: str, new: str) -> str:
        """Add the tag ``new`` to an image and return it fully qualified."""
        full = parse(new).tagged
        if not full:
            raise RuntimeServiceError(f"{new} has no tag")
        # ctr deletes a name before it creates it again. If that is the only one, the blobs may be collected meanwhile.
        if name != full:
            await self._ctr("images", "tag", "--force", name, full)
        return full

    async def _ctr(self, *arguments: str) -> str:
        runtime = await self._runtime()
        if runtime != "containerd":
            raise RuntimeServiceError(
                f"{runtime} cannot load or tag images through the CRI, so it lacks {hostimage.NAME} and built images: "
                "use an image from a registry"
            )
        command = ["ctr", "--address", self._connection.path, "--namespace", "k8s.io", *arguments]
        try:
            result = await programs.run_async(command, timeout=None)
        except FileNotFoundError:
            raise RuntimeServiceError("ctr is not installed: it comes with containerd") from None
        if result.code:
            raise RuntimeServiceError(f"ctr {' '.join(arguments[:2])}: {result.last_error.removeprefix('ctr: ')}")
        return result.output


def _full_name(image: str) -> str:
    """Return an image's name with its registry and tag. What is no name, such as an id, is returned unchanged."""
    return str(try_parse(image) or image)


def _is_tag(name: str) -> bool:
    return "@" not in name and not name.startswith("sha256:")


def _write_pause(target: IO[bytes]) -> None:
    with tempfile.TemporaryDirectory(prefix="pause-") as directory:
        binary = Path(directory, "pause")
        binary.write_bytes(program(platform.machine()))
        binary.chmod(0o755)
        folder.write(Path(directory), PAUSE, folder.Settings(entrypoint=["/pause"]), target)
