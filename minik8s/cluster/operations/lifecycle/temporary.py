"""A cluster that is removed when the process that created it exits: for tests and ``mk8s with``.

Each has its own home, ``$MK8S_HOME/.temporary/XXXX``. A small reaper process blocks on a pipe from the owner. When
the owner exits in any way, ``kill -9`` included, the pipe closes and the reaper removes the cluster. The reaper
holds a lock on the home; a home whose lock is free has lost its reaper, and the next reaper removes it.

    python -m minik8s.cluster.operations.lifecycle.temporary FOLDER

This module imports little, so that the reaper starts in milliseconds.
"""

import fcntl
import os
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.cluster.operations.lifecycle.down import take_down
from minik8s.cluster.operations.lifecycle.up import up
from minik8s.cluster.processes.control import environment
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.environment import naming
from minik8s.cluster.state.home import Home, root
from minik8s.util.host import roots, trees

if TYPE_CHECKING:
    from minik8s.cluster.operations.lifecycle.up.configfile import ClusterConfigFile
    from minik8s.cluster.planning.options import UpOptions
    from minik8s.cluster.state.spec import Spec

#: The name of a temporary cluster within its home.
NAME = "test"


@dataclass
class TemporaryHome:
    """A temporary MK8S_HOME directory, and the reaper process (``keeper``) that removes it when this process exits.

    ``end`` removes it at once, without waiting for the exit.
    """

    folder: Path
    keeper: subprocess.Popen[bytes]

    def end(self) -> None:
        try:
            _remove(self.folder)
        finally:
            assert self.keeper.stdin
            self.keeper.stdin.close()
            self.keeper.wait()  # it finds nothing left to remove


@dataclass
class Temporary:
    """A running temporary cluster. ``stop`` removes it now; otherwise a background process removes it when this one
    exits.
    """

    home: Home
    spec: Spec
    kept: TemporaryHome

    @property
    def environment(self) -> dict[str, str]:
        """The environment variables that point kubectl, ``mk8s`` and other programs at this cluster."""
        return naming(self.home.kubeconfig, self.kept.folder)

    def stop(self) -> None:
        self.kept.end()


def start(options: UpOptions, progress: Progress, file: ClusterConfigFile | None = None) -> Temporary:
    """Start a temporary cluster named :data:`NAME`. Raises ClusterError, and then leaves nothing behind."""
    temporary_home = create_home()
    try:
        result = up(replace(options, name=NAME, parent=temporary_home.folder), progress, file)
    except BaseException:
        temporary_home.end()
        raise
    return Temporary(result.home, result.spec, temporary_home)


def create_home() -> TemporaryHome:
    """Create a temporary MK8S_HOME directory, and start the reaper process that removes it when this process exits."""
    # Inside a temporary home it goes beside that one, which may be removed first.
    parent = root().parent if roots.is_temporary(str(root())) else root() / roots.TEMPORARY
    parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _Lock(parent):  # or another reaper could find this home before it is locked
        folder = Path(tempfile.mkdtemp(dir=parent, prefix=""))
        lock = _Lock(folder)
    with lock:
        command = [sys.executable, "-P", "-m", "minik8s.cluster.operations.lifecycle.temporary", str(folder)]
        keeper = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd="/",
            env=environment(),
            pass_fds=[lock.descriptor],
            start_new_session=True,  # the reaper must survive Ctrl-C
        )
    return TemporaryHome(folder, keeper)


class _Lock:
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


def _remove(folder: Path) -> None:
    """Purge all clusters in a temporary home, then delete the directory."""
    if not folder.exists():
        return
    for path in [*folder.glob("*/run")]:
        home = Home.at(path.parent)
        with home.locked(lambda: None):
            take_down(home, Progress(quiet=True), purge=True)
    trees.remove(folder, ignore_errors=True)


def _remove_orphans(parent: Path) -> None:
    """Remove the temporary directories in ``parent``, and their clusters, whose reaper process died without cleaning
    up.
    """
    with _Lock(parent):
        orphans = []
        for folder in parent.iterdir():
            try:
                orphans.append((folder, _Lock(folder, wait=False)))
            except OSError:  # still locked, or just removed
                continue
    for folder, lock in orphans:
        with lock:
            _remove(folder)


def main(folder: Path) -> None:
    # systemd signals the terminal's whole scope when it closes. The cluster is in another scope, and only we can
    # take it down.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: None)
    _remove_orphans(folder.parent)
    sys.stdin.buffer.read()
    _remove(folder)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
