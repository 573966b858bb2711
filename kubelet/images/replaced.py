"""Frees the images of a Docker engine that we made, once we have moved their last tag to another.

The engine is the user's, so any other image is left to it, as after ``docker load``. Ours get a tag below
:data:`REPOSITORY`, which identifies them until their last container is gone.
"""

import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Any, Protocol

from minik8s.images import layout
from minik8s.images.errors import ImageNotFound, RuntimeServiceError
from minik8s.images.references import try_parse
from minik8s.kubelet.criapi import NotFound
from minik8s.kubelet.images import hostimage

log = logging.getLogger(__name__)

REPOSITORY = layout.REPLACED_REPOSITORY


class _Engine(Protocol):
    async def call(self, method: str, *arguments: Any, **options: Any) -> Any: ...


@asynccontextmanager
async def replacing(engine: _Engine) -> AsyncIterator[list[str]]:
    """Yield a list for the names that the block loads, and free the images of ours that they named before."""
    before = {entry["Id"]: _tags(entry) for entry in await engine.call("images")}
    names: list[str] = []
    yield names
    moved = _qualified(names)
    for image_id, tags in before.items():
        if _qualified(tags) & moved:
            await _mark(engine, image_id, tags)
    await free(engine)


async def _mark(engine: _Engine, image_id: str, former_tags: list[str]) -> None:
    """Leave an image whose tag we have moved to :func:`free`, if we made it and it has no other tag."""
    with suppress(NotFound, ImageNotFound):
        details = await engine.call("inspect_image", image_id)
        labels = (details.get("Config") or {}).get("Labels") or {}
        is_packed = labels.get(layout.PACKED_LABEL, "") in (details["RootFS"].get("Layers") or [])[-1:]
        if (is_packed or hostimage.NAME in former_tags) and not _tags(details):
            await engine.call("tag", image_id, REPOSITORY, image_id.removeprefix("sha256:")[:12])


async def free(engine: _Engine) -> None:
    """Remove the replaced images that no container uses. Failures are logged; the next call tries again."""
    try:
        for entry in await engine.call("images", REPOSITORY):
            with suppress(NotFound, ImageNotFound):  # another node was faster
                await _free(engine, entry["Id"], _tags(entry))
    except RuntimeServiceError as error:
        log.warning("cannot free a replaced image: %s", error)


async def _free(engine: _Engine, image_id: str, tags: list[str]) -> None:
    """Remove a replaced image if no container uses it. If it has a tag again, remove only our marker tags."""
    # The listing shows only the tags that match its filter.
    marks = [tag for tag in tags if tag.startswith(f"{REPOSITORY}:")]
    if set(_tags(await engine.call("inspect_image", image_id))).difference(marks):  # it has been loaded again
        await _unmark(engine, marks)
    elif marks and not await engine.call("containers", all=True, filters={"ancestor": image_id}):
        try:
            await engine.call("remove_image", image_id, force=True)  # it may have several marks
        except RuntimeServiceError:  # another image is built on it, and takes it along when that goes
            await _unmark(engine, marks)


async def _unmark(engine: _Engine, marks: list[str]) -> None:
    for tag in marks:
        await engine.call("remove_image", tag)


def _tags(entry: dict[str, Any]) -> list[str]:
    return [tag for tag in entry.get("RepoTags") or [] if tag != "<none>:<none>"]


def _qualified(names: list[str]) -> set[str]:
    return {reference.tagged for reference in map(try_parse, names) if reference} - {""}
