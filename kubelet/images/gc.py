"""Garbage-collects unused images, least recently used first.

Images added with ``mk8s image load`` are pinned and never removed. Upstream: ``pkg/kubelet/images``.
"""

import contextlib
import logging
from collections.abc import Callable, Collection, Iterable
from typing import Protocol, runtime_checkable

from minik8s.images.errors import RuntimeServiceError
from minik8s.kubelet.criapi import Image, ImageService, NotFound, RuntimeService
from minik8s.kubelet.events import RecordNodeEvent
from minik8s.kubelet.thresholds import Observations
from minik8s.util.world import current_world

log = logging.getLogger(__name__)

SECONDS = 300.0


@runtime_checkable
class SharedLayers(Protocol):
    """A runtime that also keeps layers which none of its images has."""

    async def free_unneeded_layers(self, free: int | None) -> int:
        """Remove such layers until the node's disk has ``free`` bytes, or else all. Return the bytes freed."""
        ...


def oldest(
    images: Iterable[Image], used: Collection[str], last: dict[str, float], first: dict[str, float], before: float
) -> list[Image]:
    """Return the images that may be removed, least recently used first.

    An image qualifies if its id is not in ``used``, it is not pinned, its size is not zero, and it was first seen no
    later than the time ``before``. ``last`` and ``first`` map image ids to the times when they were last seen in use
    and first seen.
    """

    def is_removable(image: Image) -> bool:
        return image.id not in used and not image.pinned and bool(image.size) and first[image.id] <= before

    idle = filter(is_removable, images)
    return sorted(idle, key=lambda image: (last.get(image.id, 0.0), first[image.id]))


class ImageGCManager:
    """The image garbage collector.

    ``high`` and ``low`` are disk usage thresholds in percent; ``min_age`` is in seconds.
    """

    def __init__(
        self,
        runtime: RuntimeService,
        images: ImageService,
        observe: Callable[[], Observations],
        high: int,
        low: int,
        min_age: float,
        record_node_event: RecordNodeEvent = lambda type_, reason, message: None,
    ) -> None:
        self._runtime = runtime
        self._images = images
        self._observe = observe
        self._high = high
        self._low = low
        self._min_age = min_age
        self._record_node_event = record_node_event
        self._has_failed = False
        self._first_seen: dict[str, float] = {}
        self._last_used: dict[str, float] = {}

    async def collect(self) -> int:
        """Record image use and, if disk usage is above the high threshold, free images down to the low one.

        Return the bytes freed.
        """
        images, used = await self._detect_images()
        observations = self._observe()
        capacity = observations.capacity["nodefs.available"]
        available = observations.available["nodefs.available"]
        usage = 100 - available * 100 // capacity if capacity else 0
        if self._high >= 100 or not capacity or usage < self._high:
            self._has_failed = False
            return 0
        target = capacity * (100 - self._low) // 100
        freed = await self._free_layers(target)
        freed += await self._free(images, used, target - available - freed)
        has_failed = available + freed < target
        if has_failed:
            self._report_shortfall(usage, capacity, freed)
        self._has_failed = has_failed
        return freed

    def _report_shortfall(self, usage: int, capacity: int, freed: int) -> None:
        message = (
            f"Insufficient free disk space on the node's image filesystem ({usage}% of {_format_size(capacity)} used). "
            f"Failed to free sufficient space by deleting unused images (freed {freed} bytes). "
            "Investigate disk usage, as it could be used by active images, logs, volumes, or other data."
        )
        self._record_node_event("Warning", "FreeDiskSpaceFailed", message)
        if self._has_failed:  # the second time in a row
            self._record_node_event("Warning", "ImageGCFailed", message)

    async def free_all(self) -> int:
        """Remove all unneeded layers or, if there are none, all unused images. Return the bytes freed."""
        return await self._free_layers(None) or await self._free(*await self._detect_images(), None)

    async def _free_layers(self, free: int | None) -> int:
        freed = await self._runtime.free_unneeded_layers(free) if isinstance(self._runtime, SharedLayers) else 0
        if freed:
            log.info("removed %d bytes of layers that no cluster needs, to free disk space", freed)
        return freed

    async def _detect_images(self) -> tuple[list[Image], set[str]]:
        images = await self._images.list_images()
        now = current_world().monotonic()
        used = {container.image_ref for container in await self._runtime.list_containers()}
        used |= {image.id for image in images if not used.isdisjoint(image.repo_digests)}  # CRI-O refers to those
        self._first_seen = {image.id: self._first_seen.get(image.id, now) for image in images}
        self._last_used |= dict.fromkeys(used, now)
        self._last_used = {image_id: time for image_id, time in self._last_used.items() if image_id in self._first_seen}
        return images, used

    async def _volume_images(self) -> set[str]:
        """Return the IDs of the images that containers mount as volumes."""
        names: set[str] = set()
        for container in await self._runtime.list_containers():
            with contextlib.suppress(NotFound):
                status = await self._runtime.container_status(container.id)
                names.update(mount.image for mount in status.mounts if mount.image)
        images = [await self._images.image_status(name) for name in sorted(names)]
        return {image.id for image in images if image is not None}

    async def _free(self, images: list[Image], used: set[str], bytes_to_free: int | None) -> int:
        freed = 0
        in_use = used | await self._volume_images()
        seen_before = current_world().monotonic() - self._min_age
        for image in oldest(images, in_use, self._last_used, self._first_seen, seen_before):
            if bytes_to_free is not None and freed >= bytes_to_free:
                break
            name = (image.repo_tags or [image.id])[0]
            try:
                await self._images.remove_image(image.id)
            except RuntimeServiceError as error:  # it must keep neither the other images, nor pods from eviction
                log.warning("cannot remove unused image %s: %s", name, error)
                continue
            log.info("removed unused image %s to free disk space", name)
            freed += image.size
        return freed


def _format_size(size: int) -> str:
    for unit, bits in (("TiB", 40), ("GiB", 30), ("MiB", 20), ("KiB", 10)):
        if size >> bits:
            return f"{size / (1 << bits):.1f} {unit}"
    return f"{size} B"
