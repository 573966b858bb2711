"""Released functions of ``joining`` whose work ``up`` now does."""

from dataclasses import replace

from minik8s.cluster.operations.lifecycle.up import UpOptions, up
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def resume(home: Home, progress: Progress, timeout: float) -> None:
    up(UpOptions(home.name, timeout=timeout, parent=home.path.parent), progress)


def reconfigure(home: Home, spec: Spec, options: UpOptions, progress: Progress) -> None:
    spec.settings = up(replace(options, name=home.name, parent=home.path.parent), progress).spec.settings
