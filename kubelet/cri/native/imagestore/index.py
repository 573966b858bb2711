"""The image store's index, ``images.json``: each image's names, digests, size, configuration and layers."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import orjson

from minik8s.images import layout
from minik8s.images.manifest import SETTINGS, InvalidImage, hexadecimal
from minik8s.images.references import Reference, try_parse
from minik8s.kubelet.cri.native.imagestore.layers import layer_name
from minik8s.kubelet.cri.native.imagestore.locks import locked
from minik8s.util.formats import gostructs
from minik8s.util.host import statefile

logger = logging.getLogger(__name__)

#: One image's record in the index.
type Entry = dict[str, Any]

REMEDY = "load, build or pull {} again with mk8s image"
_REQUIRED_FIELDS = frozenset({"repo_tags", "repo_digests", "size", "config", "diff_ids"})


def layer_names(entry: Entry) -> list[str]:
    """Return the directory names of an image's layers, topmost first, given its entry in ``images.json``.

    A repeated layer is listed only at its topmost position: overlayfs rejects duplicates, and the lower occurrences
    would be hidden anyway.
    """
    digests = [*entry["diff_ids"], *([entry["parents"]] if entry.get("parents") else [])]
    return list(dict.fromkeys(layer_name(digest) for digest in reversed(digests)))


def is_replaced(entry: Entry) -> bool:
    """Return whether an image has lost its names, so that only containers keep it. Older indexes lack the field."""
    return not entry["repo_tags"] and (entry.get("replaced", False) or not entry["repo_digests"])


def _name(image_id: str, entry: Entry) -> str:
    return next(iter(entry["repo_tags"]), image_id)


def _decode_index(data: bytes) -> dict[str, Entry]:
    images: dict[str, Entry] = dict(orjson.loads(data))
    for image_id, entry in images.items():
        if missing := _REQUIRED_FIELDS - entry.keys():
            raise ValueError(f"image {image_id} lacks {', '.join(sorted(missing))}")
        entry["config"] = gostructs.respelled(entry["config"], SETTINGS)  # older indexes hold it as it was written
    return images


def _note_bases(images: dict[str, Entry]) -> None:
    """Give each built or loaded image its ``bases``: by layer, the digest of a pulled image that has or had it."""
    sources = {layer: base for entry in images.values() for layer, base in entry.get("bases", {}).items()}
    for entry in images.values():
        if entry["repo_digests"] and not entry.get("pinned"):
            sources |= dict.fromkeys(entry["diff_ids"], entry["repo_digests"][0])
    for entry in images.values():
        if entry.get("pinned") and (bases := {key: sources[key] for key in entry["diff_ids"] if key in sources}):
            entry["bases"] = bases


class ImageIndex:
    """The index of the store in ``root``, cached until another process changes it. Not thread-safe."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._file = root / layout.INDEX
        self._layers = root / layout.LAYERS
        self._cached_version: tuple[int, int] | None = None  # the file's modification time and inode
        self._cached: dict[str, Entry] = {}
        self._restorable: dict[str, Entry] = {}  # unusable until their bases are pulled again

    def entries(self) -> dict[str, Entry]:
        """Return the contents of ``images.json`` by image id, without unusable entries.

        The file is reread only when it has changed.
        """
        try:
            info = self._file.stat()
        except FileNotFoundError:
            self._restorable = {}
            return {}
        if self._cached_version != (info.st_mtime_ns, info.st_ino):
            stored = statefile.load(self._file, _decode_index)
            if stored is None:
                logger.error("%s is lost, and with it all images: %s", self._file, REMEDY.format("them"))
                stored = {}
            _note_bases(stored)
            self._restorable = {key: entry for key, entry in stored.items() if self._is_restorable(entry)}
            others = (pair for pair in stored.items() if pair[0] not in self._restorable)
            self._cached = {image_id: entry for image_id, entry in others if self._is_valid_entry(image_id, entry)}
            self._cached_version = (info.st_mtime_ns, info.st_ino)
        return self._cached

    def all_entries(self) -> dict[str, Entry]:
        """Like :meth:`entries`, with the images that lack only layers of their ``bases``."""
        return self.entries() | self._restorable

    def _is_restorable(self, entry: Entry) -> bool:
        if not entry.get("bases") or not entry["repo_tags"]:
            return False
        try:
            missing = {name for name in layer_names(entry) if not (self._layers / name).is_dir()}
            return bool(missing) and missing <= set(map(layer_name, entry["bases"]))
        except InvalidImage:
            return False

    def _is_valid_entry(self, image_id: str, entry: Entry) -> bool:
        """Return whether an index entry is usable: its digests are valid and its layers exist."""
        try:
            hexadecimal(image_id)
            missing = [self._layers / name for name in layer_names(entry) if not (self._layers / name).is_dir()]
        except InvalidImage as error:
            logger.error("image %s is left out of the index: %s", image_id, error)
            return False
        if missing and missing[0].is_symlink() and not entry.get("pinned"):
            logger.warning("image %s has lost a shared layer, and will be pulled again", _name(image_id, entry))
        elif missing and entry["repo_tags"]:
            logger.error("%s of image %s is missing: %s", missing[0], entry["repo_tags"][0], REMEDY.format("it"))
        return not missing

    def find(self, name: str, *, among: dict[str, Entry] | None = None) -> str | None:
        """Return an image's id, given its id or any form of its name; None if it is not stored."""
        images = self.entries() if among is None else among
        if name in images:
            return name
        reference = try_parse(name)
        if reference is None:
            return None
        for image_id, entry in images.items():
            if reference.digest and f"{reference.name}@{reference.digest}" in entry["repo_digests"]:
                return image_id
            if not reference.digest and reference.tagged in entry["repo_tags"]:
                return image_id
        return None

    @contextmanager
    def editing(self) -> Iterator[dict[str, Entry]]:
        """Lock and yield the index, and write it back if the block succeeds. Never hold it across an ``await``."""
        self._root.mkdir(parents=True, exist_ok=True)
        with locked(self._root / layout.INDEX_LOCK):
            images = {image_id: dict(entry) for image_id, entry in self.all_entries().items()}
            yield images
            statefile.save(self._file, orjson.dumps(images))

    def record(self, image_id: str, reference: Reference, digest: str, fields: Entry) -> None:
        """Add or update an image with ``fields``, and give it the name ``reference``, which any other image loses."""
        with self.editing() as images:
            for other, entry in images.items():
                if other != image_id and reference.tagged in entry["repo_tags"]:  # the tag has moved
                    entry["repo_tags"] = [tag for tag in entry["repo_tags"] if tag != reference.tagged]
                    entry["replaced"] = not entry.get("by_digest", False)
            entry = images.get(image_id) or {"repo_tags": [], "repo_digests": []}
            entry["replaced"] = False
            if reference.digest:
                entry["by_digest"] = True
            if reference.tagged:
                entry["repo_tags"] = sorted({*entry["repo_tags"], reference.tagged})
            if digest:
                entry["repo_digests"] = sorted({*entry["repo_digests"], f"{reference.name}@{digest}"})
            images[image_id] = entry | fields
