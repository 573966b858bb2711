"""Where volumes of drivers are mounted, in upstream's folders, and what is written beside each, so that whoever finds it can unmount it.

Names in paths come from the API: they are checked here, whoever let them in, and a driver's own id of a volume is only ever hashed.
"""

import hashlib
import json
import logging
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

from minik8s.apimachinery import names
from minik8s.kubelet.layout import Layout
from minik8s.kubelet.volumes.payload import VolumeError

log = logging.getLogger(__name__)

_RECORD = "vol_data.json"
_PLUGIN = "kubernetes.io~csi"


@dataclass(frozen=True, slots=True)
class VolumeData:
    """``attachment`` is the name of its VolumeAttachment; empty for what is not attached."""

    driver: str
    handle: str
    attachment: str = ""

    @property
    def unique_name(self) -> str:
        """As in a Node's ``volumesInUse`` and ``volumesAttached``."""
        return f"kubernetes.io/csi/{self.driver}^{self.handle}"


class MountPoint:
    """The folder of one mount: ``target`` is the driver's to make, the record lies beside it."""

    def __init__(self, folder: Path, target: str) -> None:
        self.folder, self.target = folder, folder / target

    def read(self) -> VolumeData | None:
        try:
            found = json.loads((self.folder / _RECORD).read_text())
            return VolumeData(found["driver"], found["handle"], found["attachment"])
        except FileNotFoundError:
            return None
        except (ValueError, KeyError, TypeError):
            log.error("%s cannot be read: what was mounted there stays", self.folder / _RECORD)
            return None

    def write(self, record: VolumeData) -> None:
        """Before the driver is asked to mount: a crash must leave a trace."""
        self.folder.mkdir(mode=0o750, parents=True, exist_ok=True)
        fresh = self.folder / f"{_RECORD}.new"
        fresh.write_text(json.dumps(asdict(record)))
        fresh.rename(self.folder / _RECORD)

    def remove(self) -> None:
        """Only what is empty: a driver that says it has unmounted and has not loses no data. Raises OSError."""
        if self.target.is_dir() and not self.target.is_symlink():
            self.target.rmdir()
        else:
            self.target.unlink(missing_ok=True)
        (self.folder / _RECORD).unlink(missing_ok=True)
        self.folder.rmdir()


class MountPoints:
    def __init__(self, layout: Layout) -> None:
        self._layout = layout

    def staged(self, record: VolumeData) -> MountPoint:
        """Where the volume is mounted once for all pods of the node."""
        name = hashlib.sha256(record.handle.encode()).hexdigest()
        return MountPoint(self._layout.csi / _component(record.driver) / name, "globalmount")

    def of_pod(self, uid: str, name: str) -> MountPoint:
        """``name`` is that of the PersistentVolume, or of the pod's own volume."""
        return MountPoint(self._layout.volumes(uid) / _PLUGIN / _component(name), "mount")

    def all_staged(self) -> Iterator[tuple[MountPoint, VolumeData]]:
        yield from _recorded(self._layout.csi.glob(f"*/*/{_RECORD}"), "globalmount")

    def all_of_pod(self, uid: str) -> Iterator[tuple[MountPoint, VolumeData]]:
        yield from _recorded((self._layout.volumes(uid) / _PLUGIN).glob(f"*/{_RECORD}"), "mount")

    def all_of_pods(self) -> Iterator[tuple[MountPoint, VolumeData]]:
        yield from _recorded(self._layout.pods.glob(f"*/volumes/{_PLUGIN}/*/{_RECORD}"), "mount")

    def used(self) -> set[VolumeData]:
        """What pods of this node have, or are about to get."""
        return {record for _, record in self.all_of_pods()}

    def begin(self) -> None:
        """From now on there is something to look for."""
        self._layout.csi.mkdir(mode=0o750, parents=True, exist_ok=True)


def _recorded(files: Iterator[Path], target: str) -> Iterator[tuple[MountPoint, VolumeData]]:
    for file in sorted(files):
        place = MountPoint(file.parent, target)
        if (record := place.read()) is not None:
            yield place, record


def _component(name: str) -> str:
    if names.dns1123_subdomain(name.lower()):
        raise VolumeError(f"{name!r} is not the name of a driver or a volume")
    return name
