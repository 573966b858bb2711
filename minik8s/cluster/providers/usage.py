"""What a cluster keeps on its disk, by kind."""

import enum
import os
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple


class Kind(enum.Enum):
    VOLUME = enum.auto()
    IMAGES = enum.auto()
    #: All images of an engine that the user has for other things, too.
    ENGINE_IMAGES = enum.auto()
    #: Shared layers that no cluster holds.
    UNNEEDED_LAYERS = enum.auto()
    LOGS = enum.auto()
    #: The emptyDir volumes and writable layers of pods.
    PODS = enum.auto()
    STORE = enum.auto()


@dataclass
class Use:
    """Directories of one kind, and their bytes. ``node`` can reach them. A volume has one, which is named as it is."""

    kind: Kind
    paths: list[Path]
    node: str = ""
    size: int = 0


class Room(NamedTuple):
    """What a disk has free and in all, of bytes and of inodes."""

    free: int
    size: int
    free_inodes: int
    inodes: int

    @classmethod
    def of(cls, path: Path) -> Room:
        disk = os.statvfs(path)
        return cls(disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize, disk.f_favail, disk.f_files)


class Usage(NamedTuple):
    """A disk of which this process sees no file, and what the cluster keeps there. The paths are the nodes'."""

    disk_name: str
    room: Room
    uses: list[Use]
