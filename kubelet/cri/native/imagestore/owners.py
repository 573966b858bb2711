"""Records the id mapping that each layer was unpacked with, and adapts a layer to another mapping.

With a single id, :mod:`.unpack` cannot give files their owners, and notes them in an xattr that overlayfs hides. They
are applied once there are more ids, so a loaded image needs no archive for that. Symlinks take no xattr, and stay
root's.
"""

import enum
import errno
import hashlib
import os
import stat
from contextlib import suppress
from pathlib import Path

from minik8s.kubelet.cri.native.imagestore.seals import walk
from minik8s.util.host import statefile

#: ``unpack.py`` writes the first. Restoring a backup as root renames it to the second.
OWNER_XATTRS = ("user.overlay.mk8s.owner", "trusted.overlay.mk8s.owner")
_ROOT = "root"
_SINGLE = "single-"
_UNKNOWN = "unknown"
_OVERFLOW_ID = 65534  # what stat shows for an id that is not mapped


class Owners(enum.Enum):
    """Whether a layer's files have the owners that they can have under the current mapping."""

    RIGHT = enum.auto()
    #: The layer was stored by <= 0.4.0, and all of its files are root's. It may have had a single id.
    UNKNOWN = enum.auto()
    #: Files belong to ids that are no longer mapped. Only unpacking the layer again helps.
    UNMAPPED = enum.auto()


def current_mapping() -> str:
    """Return a name for the id mapping under which this process unpacks layers."""
    users, groups = (Path("/proc/self", name).read_text().split() for name in ("uid_map", "gid_map"))
    if os.geteuid() == 0 and users == ["0", "0", str(2**32 - 1)]:
        return _ROOT
    is_single = os.geteuid() != 0 or users[2:] == ["1"]
    digest = hashlib.sha256(" ".join([*users, *groups]).encode()).hexdigest()[:8]
    return (_SINGLE if is_single else "range-") + digest


class Mappings:
    """A directory with a file for each layer, which names its id mapping."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def write(self, name: str, mapping: str, *, durable: bool = True) -> Path:
        self._folder.mkdir(exist_ok=True)
        statefile.write(self._folder / name, mapping.encode(), durable=durable)
        return self._folder / name

    def remove(self, name: str) -> None:
        (self._folder / name).unlink(missing_ok=True)

    def adapt(self, layer: Path, mapping: str) -> Owners:
        """Give a layer's files their owners under ``mapping``, and return the result. Call with the layer's lock.

        The files decide, not the record: restoring a backup changes their mapping too.
        """
        try:
            recorded = (self._folder / layer.name).read_text(errors="replace")
        except FileNotFoundError:
            recorded = ""
        is_single = mapping.startswith(_SINGLE)
        if recorded == mapping or (not recorded and mapping == _ROOT):
            return Owners.RIGHT
        if recorded == _UNKNOWN:
            return Owners.RIGHT if is_single else Owners.UNKNOWN
        has_others = False
        for name, info in walk(layer):
            path = f"{layer}{name}"
            if _OVERFLOW_ID in (info.st_uid, info.st_gid) and _is_unmapped(path, info):
                return Owners.UNMAPPED
            has_others = has_others or (info.st_uid, info.st_gid) != (os.geteuid(), os.getegid())
            if not is_single:
                _restore_owner(path, info)
        is_known = bool(recorded) or has_others
        if recorded and not is_single:
            statefile.sync_tree(layer)
        self.write(layer.name, mapping if is_known else _UNKNOWN)
        return Owners.RIGHT if is_known or is_single else Owners.UNKNOWN


def noted_user(path: str) -> int:
    """Return the user that a file has in its image, if it was unpacked with a single id."""
    noted = set(os.listxattr(path)).intersection(OWNER_XATTRS)
    return int(os.getxattr(path, noted.pop()).partition(b":")[0]) if noted else 0


def _is_unmapped(path: str, info: os.stat_result) -> bool:
    """Tell an unmapped owner from ``nobody``, by a change that only the owner or its namespace's root may make."""
    try:
        os.utime(path, ns=(info.st_atime_ns, info.st_mtime_ns), follow_symlinks=False)
    except PermissionError:
        return True
    return False


def _restore_owner(path: str, info: os.stat_result) -> None:
    """Apply a file's noted owner. The note has what chown clears, too, so an interrupted call can be repeated."""
    if not (stat.S_ISREG(info.st_mode) or stat.S_ISDIR(info.st_mode)):
        return
    for xattr in set(os.listxattr(path)).intersection(OWNER_XATTRS):
        uid, gid, mode, capability = os.getxattr(path, xattr).decode().split(":")
        try:
            os.chown(path, int(uid), int(gid))
        except (OSError, OverflowError) as error:
            is_unmapped = isinstance(error, OverflowError) or error.errno in (errno.EINVAL, errno.EPERM)
            remedy = ": run this image as root" if is_unmapped else ""
            raise OSError(f"{path} cannot be given to {uid}:{gid} ({error}){remedy}") from None
        if capability:
            with suppress(OSError):  # as when unpacking
                os.setxattr(path, "security.capability", bytes.fromhex(capability))
        os.chmod(path, int(mode))
