"""A store member's ballast, as in CockroachDB: an empty file that can be deleted to get room on a full disk.

The store can shrink only by writing, so ``mk8s store compact`` deletes it. The member makes it again once there is
room to spare.
"""

import os
from contextlib import suppress
from pathlib import Path

from minik8s.util.host import diskspace, system

SIZE = 16 << 20


def path(data_dir: Path) -> Path:
    return data_dir / "member" / "ballast"


def ensure(data_dir: Path) -> None:
    """Allocate the ballast, unless that would leave the disk short. Raises OSError."""
    with suppress(FileNotFoundError):
        if path(data_dir).stat().st_size >= SIZE:
            return
    if not diskspace.shortage(data_dir, SIZE):
        with open(os.open(path(data_dir), os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            system.allocate(file.fileno(), 0, SIZE)


def release(data_dir: Path) -> None:
    """Delete the ballast if the disk is short."""
    if diskspace.shortage(data_dir, 0):
        path(data_dir).unlink(missing_ok=True)
