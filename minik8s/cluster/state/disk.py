"""Reports a full disk under the clusters' state. The components' logs cannot, since they are on the same disk."""

import os
from pathlib import Path

from minik8s.cluster.state.home import Home, root
from minik8s.util.host import diskspace, statefile


def problem(home: Home | None = None) -> str:
    """Return a sentence that names the disk and the remedy if the cluster's disk is full, else an empty string.

    Without ``home``, examine the folder of all clusters, if there is one. This needs no running process.
    """
    folder = home.path.parent if home else root()
    return _no_space_for_state(folder) if os.path.isdir(folder) and diskspace.is_full(folder) else ""


def hint(home: Home | None = None) -> str:
    """Return :func:`problem` as a line to append to another error's message."""
    sentence = problem(home)
    return f"\n{sentence}" if sentence else ""


def is_no_space(error: BaseException) -> bool:
    return isinstance(error, OSError) and error.errno in statefile.NO_SPACE


def explain(error: BaseException, home: Home | None = None) -> str:
    """Return the message of an error. For that of a full disk, it names the folder, its disk and the remedy."""
    if not isinstance(error, OSError) or not is_no_space(error):
        return str(error)
    state = home.path.parent if home else root()
    if isinstance(error.filename, str | os.PathLike):
        file = Path(os.path.abspath(error.filename))
        return _no_space_for_state(state) if file.is_relative_to(state) else diskspace.no_space(file.parent)
    # An error of write(2) names no file.
    if home or problem():
        return _no_space_for_state(state)
    for folder in (Path(os.environ.get("TMPDIR") or "/tmp"), Path(os.path.abspath(os.curdir))):
        if diskspace.is_full(folder):
            return diskspace.no_space(folder)
    return "no space left on the disk that receives this command's output: free some (df -h shows which is full)"


def _no_space_for_state(folder: Path) -> str:
    return f"{diskspace.no_space(folder)}, or move MK8S_HOME to another disk"
