"""Pulls from registries on the host's loopback, for nodes that have their own network namespace.

As upstream, ``localhost`` means the node. Only the registries listed in ``--machine-registries`` are reached through
the host's network; otherwise anyone who can create pods could probe the host's ports. They count in an image's name,
and as a server or a mirror in its ``hosts.toml``.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Protocol, runtime_checkable

from minik8s.images.errors import RuntimeServiceError
from minik8s.images.references import Reference, is_loopback, try_parse
from minik8s.kubelet.criapi import Image, ImageService
from minik8s.kubelet.network.namespaces import entered
from minik8s.util.linux import netns

#: Returns the ``host:port`` of each server that decides in which network an image is pulled.
type HostsOf = Callable[[Reference], list[str]]


@runtime_checkable
class _Restoring(Protocol):
    """An image service that gets an image's lost layers from other images, which may be in such a registry."""

    async def restore(self, image: str, pull: Callable[[str], Awaitable[str]]) -> str: ...


class LoopbackRegistryImages:
    """An image service that pulls from the loopback ``registries`` (``host:port``) inside the host's network namespace,
    and passes all other calls to ``images``.

    ``network`` is an open file descriptor of that namespace.
    """

    def __init__(self, images: ImageService, registries: tuple[str, ...], network: int, hosts_of: HostsOf) -> None:
        self._images = images
        self._registries = registries
        self._network = network
        self._hosts_of = hosts_of

    async def list_images(self) -> list[Image]:
        return await self._images.list_images()

    async def image_status(self, image: str) -> Image | None:
        return await self._images.image_status(image)

    async def remove_image(self, image: str) -> None:
        await self._images.remove_image(image)

    async def pull_image(self, image: str, auth: dict[str, str] | None = None) -> str:
        if isinstance(self._images, _Restoring) and (image_id := await self._images.restore(image, self.pull_image)):
            return image_id
        reference = try_parse(image)
        if reference is not None and reference.registry in self._registries:
            return await self._pull_on_machine(image, auth)
        hosts = await asyncio.to_thread(self._hosts_of, reference) if reference else []
        local = [host for host in hosts if is_loopback(host)]
        if not local:
            return await self._images.pull_image(image, auth)
        unlisted = [host for host in local if host not in self._registries]
        if not unlisted:
            return await self._pull_on_machine(image, auth)
        try:
            return await self._images.pull_image(image, auth)
        except RuntimeServiceError as error:
            raise RuntimeServiceError(
                f"{error}; {unlisted[0]} is the node's own, not the machine's: name it below registries: in the "
                f"cluster's configuration, or bring the image with mk8s image pull {image}"
            ) from error

    async def _pull_on_machine(self, image: str, auth: dict[str, str] | None) -> str:
        wanted: Future[None] = Future()
        try:
            return await asyncio.to_thread(self._pull, image, auth, wanted)
        finally:
            wanted.cancel()

    def _pull(self, image: str, auth: dict[str, str] | None, wanted: Future[None]) -> str:
        """Pull an image from inside the host's network namespace, until ``wanted`` is cancelled.

        Call in a thread: it runs its own event loop.
        """

        async def pull_while_wanted() -> str:
            pulling = asyncio.ensure_future(self._images.pull_image(image, auth))
            waiting = asyncio.wrap_future(wanted)
            waiting.add_done_callback(lambda _: pulling.cancel())
            try:
                return await pulling
            finally:
                waiting.cancel()

        def pull() -> str:
            return asyncio.run(pull_while_wanted())

        if machine := netns.machine_network():
            # Without root no thread can enter that namespace, but a new one inherits it from the thread that starts it.
            with ThreadPoolExecutor(1) as pool:
                return machine.submit(pool.submit, pull).result().result()
        with entered(f"/proc/self/fd/{self._network}"):
            return pull()


def around(images: ImageService, registries: tuple[str, ...], hosts_of: HostsOf) -> ImageService:
    """Return ``images`` wrapped so that the loopback ``registries`` are reached in the parent process's network
    namespace, which is the host's. Return it unchanged if we are already in that namespace or cannot open it.
    """
    try:
        network = os.open(f"/proc/{os.getppid()}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    except OSError:  # the parent is outside this container, or another user's
        return images
    if os.fstat(network).st_ino == os.stat("/proc/self/ns/net").st_ino:
        os.close(network)
        return images
    return LoopbackRegistryImages(images, registries, network, hosts_of)
