"""Locates and creates the user's cache of pulled image layers. :mod:`kubelet.cri.native.imagestore.cache` fills it."""

import os
import stat
from pathlib import Path

VARIABLE = "MK8S_IMAGE_CACHE"
SIZE_VARIABLE = "MK8S_IMAGE_CACHE_SIZE"
#: Set on a node with its own file system, which cannot see what other clusters need, and so removes nothing.
ON_NODE_VARIABLE = "MK8S_IMAGE_CACHE_ON_NODE"
OFF = "off"
#: The file by which such a node asks the machine to trim the cache.
OVER_LIMIT = "over-limit"


class CacheError(Exception):
    """The cache's settings or its directory cannot be used. The message has the remedy."""


def location() -> Path | None:
    """Return the cache's directory, which need not exist, or None if the cache is turned off."""
    in_compose = os.environ.get("MK8S_CONTAINERIZED")  # a container's home does not last
    chosen = os.environ.get(VARIABLE) or (OFF if in_compose else "")
    if chosen == OFF:
        return None
    default = os.path.join(os.environ.get("XDG_CACHE_HOME") or "~/.cache", "mk8s", "images")
    path = os.path.expanduser(chosen or default)
    if not os.path.isabs(path):
        raise CacheError(f"the image cache {path} is not an absolute path: set {VARIABLE} to one, or to {OFF}")
    return Path(os.path.realpath(path))


def create(directory: Path) -> None:
    """Create the cache if it is missing. Raises OSError or CacheError if it cannot hold layers."""
    existing = next(path for path in (directory / "layers", directory, *directory.parents) if path.exists())
    is_public = existing.stat().st_mode & stat.S_ISVTX and not existing.is_relative_to(directory)
    if existing.stat().st_uid != os.geteuid() and not is_public:  # as with sudo -E
        raise CacheError(f"{existing} belongs to another user")
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    for name in ("layers", "locks", "stores"):
        # Closed to other users, who must not be able to run an image's set-uid programs.
        (directory / name).mkdir(mode=0o700, exist_ok=True)
    probe = directory / "locks" / f".{os.urandom(8).hex()}"
    os.mknod(probe, stat.S_IFCHR, 0)  # NFS and overlayfs take no whiteouts
    probe.unlink()


def usable() -> Path | None:
    """Create the cache and return its directory, or None if it is off or cannot be used. A pull gives the reason."""
    try:
        if directory := location():
            create(directory)
    except (OSError, CacheError):
        return None
    return directory
