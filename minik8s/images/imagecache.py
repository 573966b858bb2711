"""Locates the layers that a user's clusters share, which are data, and the cache of their downloads.

:mod:`kubelet.cri.native.imagestore.cache` fills both.
"""

import os
import stat
from pathlib import Path

from minik8s.images import layout

VARIABLE = "MK8S_IMAGE_CACHE"
SIZE_VARIABLE = "MK8S_IMAGE_CACHE_SIZE"
#: Set to :func:`layer_directory` on a node with its own file system, which cannot see the other clusters.
ON_NODE_VARIABLE = "MK8S_IMAGE_CACHE_ON_NODE"
OFF = "off"


class CacheError(Exception):
    """The cache's settings or its directory cannot be used. The message has the remedy."""


def location() -> Path | None:
    """Return the cache's directory, which need not exist, or None if sharing is turned off."""
    return _directory("XDG_CACHE_HOME", "~/.cache")


def layer_directory() -> Path | None:
    """Return the directory of the shared layers, which need not exist, or None if sharing is turned off.

    A directory that the user has chosen holds both the layers and the downloads.
    """
    on_node = os.environ.get(ON_NODE_VARIABLE, "")
    return Path(on_node) if os.path.isabs(on_node) else _directory("XDG_DATA_HOME", "~/.local/share")


def existing_directories() -> list[Path]:
    """Return those of :func:`layer_directory` and :func:`location` that exist, each once. Raises CacheError."""
    return [path for path in dict.fromkeys([layer_directory(), location()]) if path and os.path.isdir(path)]


def _directory(base_variable: str, default_base: str) -> Path | None:
    in_compose = os.environ.get("MK8S_CONTAINERIZED")  # a container's home does not last
    chosen = os.environ.get(VARIABLE) or (OFF if in_compose else "")
    if chosen == OFF:
        return None
    base = os.path.expanduser(os.environ.get(base_variable, ""))
    default = os.path.join(base if os.path.isabs(base) else default_base, "mk8s", "images")  # as XDG specifies
    path = os.path.expanduser(chosen or default)
    if not os.path.isabs(path):
        raise CacheError(f"the image cache {path} is not an absolute path: set {VARIABLE} to one, or to {OFF}")
    return Path(os.path.realpath(path))


def needs_migration() -> bool:
    """Return whether layers are as release 0.5.0 left them: in the cache's directory, or without a canary."""
    try:
        cache = location()
        is_ours = cache and cache.stat().st_uid == os.geteuid()  # sudo may have kept $HOME
        entries = list((cache / layout.LAYERS).iterdir()) if cache and is_ours else []
        if cache != layer_directory():
            return bool(entries)
        return any((entry / layout.LAYER_LINK).exists() and not (entry / layout.CANARY).exists() for entry in entries)
    except OSError, CacheError:  # a pull gives the reason
        return False


def create(directory: Path) -> None:
    """Create the shared layers' directory if it is missing. Raises OSError or CacheError if it cannot hold any."""
    existing = next(path for path in (directory / layout.LAYERS, directory, *directory.parents) if path.exists())
    is_public = existing.stat().st_mode & stat.S_ISVTX and not existing.is_relative_to(directory)
    if existing.stat().st_uid != os.geteuid() and not is_public:  # as with sudo -E
        raise CacheError(f"{existing} belongs to another user")
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    for name in (layout.LAYERS, layout.LOCKS, layout.STORES):
        # Closed to other users, who must not be able to run an image's set-uid programs.
        (directory / name).mkdir(mode=0o700, exist_ok=True)
    probe = directory / layout.LOCKS / f".{os.urandom(8).hex()}"
    os.mknod(probe, stat.S_IFCHR, 0)  # NFS and overlayfs take no whiteouts
    probe.unlink(missing_ok=True)


def usable() -> Path | None:
    """Create and return :func:`layer_directory`, or None if it is off or cannot be used. A pull gives the reason."""
    try:
        if directory := layer_directory():
            create(directory)
    except OSError, CacheError:
        return None
    return directory
