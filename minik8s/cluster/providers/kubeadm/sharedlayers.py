"""Shows the user's shared layers, and the cache of downloads, on a node at the paths that they have on the machine."""

import os
from pathlib import Path

from minik8s.cluster.host import filesystem
from minik8s.images import imagecache


def directories() -> list[Path]:
    """Return the directories that a node needs. That of the layers is created."""
    try:
        candidates = [imagecache.usable(), imagecache.location()]
    except imagecache.CacheError:
        return []
    return [path for path in dict.fromkeys(candidates) if path and os.path.isdir(path)]


def mount(namespace: str, paths: list[Path]) -> None:
    """Mount those of ``paths`` that a running node lacks: it is an earlier release's, or they were made anew."""
    missing = [str(path) for path in paths if not _is_mounted(namespace, path)]

    def bind() -> None:
        for path in missing:
            filesystem.bind(filesystem.Bind(path, path))

    if missing:
        filesystem.refurnish(namespace, missing, bind)


def _is_mounted(namespace: str, path: Path) -> bool:
    try:
        return os.path.samestat(path.stat(), filesystem.inside(namespace, path.stat))
    except FileNotFoundError:
        return False
