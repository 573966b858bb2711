"""Temporary homes, ``$MK8S_HOME/.temporary/XXXX``, and the reaper process that removes one with its clusters.

    python -m minik8s.cluster.operations.lifecycle.reaper FOLDER

The reaper blocks on a pipe from the home's owner. When the owner exits in any way, ``kill -9`` included, the pipe
closes. The reaper holds a lock on the home; a home whose lock is free has lost its reaper, and the next one removes it.

This module imports little, so that the reaper starts in milliseconds.
"""

import fcntl
import os
import signal
import sys
import tempfile
from pathlib import Path

from minik8s.util.host import roots, trees


class Lock:
    """An exclusive flock on a directory, held until every process that has its descriptor has closed it."""

    def __init__(self, folder: Path, *, wait: bool = True) -> None:
        self.descriptor = os.open(folder, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            fcntl.flock(self.descriptor, fcntl.LOCK_EX | (0 if wait else fcntl.LOCK_NB))
        except OSError:
            os.close(self.descriptor)
            raise

    def __enter__(self) -> None:
        pass

    def __exit__(self, *_: object) -> None:
        os.close(self.descriptor)


def create() -> tuple[Path, Lock]:
    """Create a temporary home. Return it, and the lock that its reaper must hold."""
    root = Path(roots.current())
    # Inside a temporary home it goes beside that one, which may be removed first.
    parent = root.parent if roots.is_temporary(str(root)) else root / roots.TEMPORARY
    parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with Lock(parent):  # or another reaper could find this home before it is locked
        folder = Path(tempfile.mkdtemp(dir=parent, prefix=""))
        return folder, Lock(folder)


def command(folder: Path) -> list[str]:
    """Return the command of a reaper, which removes ``folder`` when its standard input ends."""
    return [sys.executable, "-P", "-m", "minik8s.cluster.operations.lifecycle.reaper", str(folder)]


def remove(folder: Path) -> None:
    """Purge all clusters in a temporary home, then delete the directory."""
    for path in [*folder.glob("*/run")]:
        _purge(path.parent)
    if folder.exists():
        trees.remove(folder, ignore_errors=True)


def _purge(path: Path) -> None:
    from minik8s.cluster.operations.lifecycle.down import take_down  # noqa: PLC0415
    from minik8s.cluster.progress import Progress  # noqa: PLC0415
    from minik8s.cluster.state.home import Home  # noqa: PLC0415

    home = Home.at(path)
    with home.locked(lambda: None):
        take_down(home, Progress(quiet=True), purge=True)


def remove_orphans(parent: Path) -> None:
    """Remove the temporary homes in ``parent`` whose reaper has died without cleaning up."""
    with Lock(parent):
        orphans = []
        for folder in parent.iterdir():
            try:
                orphans.append((folder, Lock(folder, wait=False)))
            except OSError:  # still locked, or just removed
                continue
    for folder, lock in orphans:
        with lock:
            remove(folder)


def survive_hangups() -> None:
    """Outlast the signals that systemd sends to a terminal's whole scope when it closes.

    The cluster is in another scope, and only the reaper can take it down.
    """
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: None)


def main(folder: Path) -> None:
    survive_hangups()
    try:
        remove_orphans(folder.parent)
    finally:
        sys.stdin.buffer.read()
        remove(folder)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
