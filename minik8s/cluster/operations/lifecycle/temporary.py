"""A cluster that is removed when the process that created it exits, as for ``mk8s with``.

Each has a home of its own, which a :mod:`.reaper` removes.
"""

import subprocess
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.cluster.operations.lifecycle import reaper
from minik8s.cluster.operations.lifecycle.up import up
from minik8s.cluster.processes.control import environment
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.kubeclient.config.environment import naming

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
            reaper.remove(self.folder)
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
    folder, lock = reaper.create()
    with lock:
        keeper = subprocess.Popen(
            reaper.command(folder),
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd="/",
            env=environment(),
            pass_fds=[lock.descriptor],
            start_new_session=True,  # the reaper must survive Ctrl-C
        )
    return TemporaryHome(folder, keeper)
