"""A cluster that lives no longer than the process that wants it: for tests, and for ``mk8s with``.

Each has a home of its own, ``$MK8S_HOME/.temporary/XXXX``, so that ``mk8s`` with that home knows no other cluster. A small process
beside it, the keeper, reads from a pipe that nobody writes to. The pipe ends with the process that wants the cluster, however
that one ends, ``kill -9`` included; then the keeper takes the cluster down. It holds a lock as long as it lives. A home whose lock
is free has lost its keeper too, and is removed by the next keeper.

    python -m minik8s.cluster.temporary FOLDER

Imports little: the keeper costs some milliseconds to start, and sleeps.
"""

import fcntl
import os
import signal
import sys
import tempfile
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import subprocess

    from minik8s.cluster.home import Home
    from minik8s.cluster.lifecycle.progress import Progress
    from minik8s.cluster.lifecycle.up import Result, UpOptions
    from minik8s.cluster.spec import Spec

#: What the cluster is called in its home.
NAME = "test"


@dataclass
class TemporaryHome:
    """A folder that ends with this process, and its keeper. ``end`` removes it here and now, for all that it takes is imported here."""

    folder: Path
    keeper: "subprocess.Popen[bytes]"

    def end(self) -> None:
        try:
            _remove(self.folder)
        finally:
            assert self.keeper.stdin
            self.keeper.stdin.close()
            self.keeper.wait()  # it finds nothing to do


@dataclass
class Temporary:
    """A cluster that runs. ``stop`` takes it down at once; else its keeper does when this process ends."""

    home: "Home"
    spec: "Spec"
    kept: TemporaryHome

    @property
    def environment(self) -> dict[str, str]:
        """What a program finds it by, kubectl and ``mk8s`` included."""
        # kubectl keeps what a server said of itself by its address, and the next cluster may have the same one.
        cache = str(self.kept.folder / "kubectl")
        return {
            "KUBECONFIG": str(self.home.kubeconfig),
            "MK8S_HOME": str(self.kept.folder),
            "KUBECACHEDIR": cache,
        }

    def stop(self) -> None:
        self.kept.end()


def start(
    wish: "UpOptions", progress: "Progress", begin: "Callable[[UpOptions, Progress], Result] | None" = None
) -> Temporary:
    """As ``mk8s up`` does, but for the name, which is always :data:`NAME`. Raises ClusterError; then nothing is left.

    ``begin`` brings the cluster up, if it is more than :func:`cluster.up.up`.
    """
    from minik8s.cluster.lifecycle.up import up

    kept = create_home()
    try:
        result = (begin or up)(replace(wish, name=NAME, parent=kept.folder), progress)
    except BaseException:
        kept.end()
        raise
    return Temporary(result.home, result.spec, kept)


def create_home() -> TemporaryHome:
    """A new folder, a home for clusters, and its keeper."""
    import subprocess

    from minik8s.cluster.home import root
    from minik8s.cluster.processes.control import environment

    parent = root() / ".temporary"
    parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _Lock(parent):  # else the keeper of another would find this home without its lock
        folder = Path(tempfile.mkdtemp(dir=parent, prefix=""))
        lock = _Lock(folder)
    with lock:
        command = [sys.executable, "-P", "-m", "minik8s.cluster.temporary", str(folder)]
        keeper = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd="/",
            env=environment(),
            pass_fds=[lock.descriptor],
            start_new_session=True,  # Ctrl-C is for the others
        )
    return TemporaryHome(folder, keeper)


class _Lock:
    """An exclusive lock on a folder. It belongs to every process that has its descriptor, and ends with the last."""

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
    """Its clusters (``mk8s up`` makes more in this home), then itself."""
    if not folder.exists():
        return
    import shutil

    from minik8s.cluster.home import Home
    from minik8s.cluster.lifecycle.down import take_down
    from minik8s.cluster.lifecycle.progress import Progress

    for path in [*folder.glob("*/run")]:
        home = Home.at(path.parent)
        with home.locked(lambda: None):
            take_down(home, Progress(quiet=True), purge=True)
    shutil.rmtree(folder, ignore_errors=True)


def _remove_orphans(parent: Path) -> None:
    """Homes that nobody keeps any more."""
    with _Lock(parent):
        orphans = []
        for folder in parent.iterdir():
            try:
                orphans.append((folder, _Lock(folder, wait=False)))
            except OSError:  # it is kept, or was just removed
                continue
    for folder, lock in orphans:
        with lock:
            _remove(folder)


def main(folder: Path) -> None:
    # systemd signals the terminal's whole scope when it closes. The cluster is in another scope, and only we can take it down.
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: None)
    _remove_orphans(folder.parent)
    sys.stdin.buffer.read()
    _remove(folder)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
