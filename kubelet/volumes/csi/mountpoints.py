"""Manages the mount points of CSI volumes, at upstream's paths.

Each has a ``vol_data.json`` from which a restarted kubelet can unmount it.

Path components come from the API, so they are validated here again. A volume handle appears in a path only as a
hash.
"""

import hashlib
import json
import logging
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

from minik8s.apimachinery import names
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes import mounting
from minik8s.kubelet.volumes.payload import VolumeError

log = logging.getLogger(__name__)

_RECORD = "vol_data.json"
_PLUGIN = "kubernetes.io~csi"


@dataclass(frozen=True, slots=True)
class VolumeData:
    """Identifies a mounted volume. ``attachment`` names its VolumeAttachment, and is empty if it needs none."""

    driver: str
    handle: str
    attachment: str = ""

    @property
    def unique_name(self) -> str:
        """The volume's name in a Node's ``volumesInUse`` and ``volumesAttached``."""
        return f"kubernetes.io/csi/{self.driver}^{self.handle}"


class MountPoint:
    """The directory of one mount. The driver creates ``target``; the volume data file is stored next to it."""

    def __init__(self, folder: Path, target: str) -> None:
        self.folder = folder
        self.target = folder / target

    def read(self) -> VolumeData | None:
        try:
            data = json.loads((self.folder / _RECORD).read_text())
            return VolumeData(data["driver"], data["handle"], data["attachment"])
        except FileNotFoundError:
            return None
        except ValueError, KeyError, TypeError:
            log.error("cannot read %s: its volume stays mounted", self.folder / _RECORD)
            return None

    def write(self, record: VolumeData) -> None:
        """Write the volume data file. Call before the driver mounts, so that a crash leaves a record."""
        self.folder.mkdir(mode=0o750, parents=True, exist_ok=True)
        temporary = self.folder / f"{_RECORD}.new"
        temporary.write_text(json.dumps(asdict(record)))
        temporary.rename(self.folder / _RECORD)

    def is_vacant(self) -> bool:
        """Return whether the target is missing, or an empty directory on which nothing is mounted."""
        try:
            return not mounting.is_mounted(self.target) and not any(self.target.iterdir())
        except OSError as error:
            return isinstance(error, FileNotFoundError)

    def remove(self) -> None:
        """Remove the mount point only if it is empty, so that a failed unmount loses no data. Raises OSError."""
        if self.target.is_dir() and not self.target.is_symlink():
            self.target.rmdir()
        else:
            self.target.unlink(missing_ok=True)
        (self.folder / _RECORD).unlink(missing_ok=True)
        self.folder.rmdir()


class MountPoints:
    """Finds the staging and per-pod mount points below the kubelet's root directory."""

    def __init__(self, layout: Layout) -> None:
        self._layout = layout

    def staged(self, record: VolumeData) -> MountPoint:
        """Return the staging mount point, which all pods on the node share."""
        name = hashlib.sha256(record.handle.encode()).hexdigest()
        return MountPoint(self._layout.csi / _component(record.driver) / name, "globalmount")

    def of_pod(self, uid: str, name: str) -> MountPoint:
        """Return a pod's mount point for a volume; ``name`` is the PersistentVolume's or the inline volume's."""
        return MountPoint(self._layout.volumes(uid) / _PLUGIN / _component(name), "mount")

    def all_staged(self) -> Iterator[tuple[MountPoint, VolumeData]]:
        yield from _recorded(self._layout.csi.glob(f"*/*/{_RECORD}"), "globalmount")

    def all_of_pod(self, uid: str) -> Iterator[tuple[MountPoint, VolumeData]]:
        yield from _recorded((self._layout.volumes(uid) / _PLUGIN).glob(f"*/{_RECORD}"), "mount")

    def all_of_pods(self) -> Iterator[tuple[MountPoint, VolumeData]]:
        yield from _recorded(self._layout.pods.glob(f"*/volumes/{_PLUGIN}/*/{_RECORD}"), "mount")

    def used(self) -> set[VolumeData]:
        """Return the volumes that are mounted, or being mounted, for pods on this node."""
        return {record for _, record in self.all_of_pods()}

    def begin(self) -> None:
        """Create the CSI directory, whose existence marks that this node may have volumes to clean up."""
        self._layout.csi.mkdir(mode=0o750, parents=True, exist_ok=True)


def _recorded(files: Iterator[Path], target: str) -> Iterator[tuple[MountPoint, VolumeData]]:
    for file in sorted(files):
        mount_point = MountPoint(file.parent, target)
        if (record := mount_point.read()) is not None:
            yield mount_point, record


def _component(name: str) -> str:
    """Return ``name`` if it is safe as a path component. Raises VolumeError."""
    if names.dns1123_subdomain(name.lower()):
        raise VolumeError(f"{name!r} is not a valid driver or volume name")
    return name
