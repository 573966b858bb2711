"""Explains a full disk, which may be the one under the clusters' state.

``state`` is the folder that holds the cluster in question. Without one, it is ``$MK8S_HOME``.
"""

import os
from pathlib import Path

from minik8s.util.host import diskspace, roots, statefile


def problem(state: Path | None = None) -> str:
    """Return a sentence that names the disk and the remedy if it is full, else an empty string."""
    folder = state or Path(roots.current())
    return _no_space_for_state(folder) if os.path.isdir(folder) and diskspace.is_full(folder) else ""


def hint(state: Path | None = None) -> str:
    """Return :func:`problem` as a line to append to another error's message."""
    sentence = problem(state)
    return f"\n{sentence}" if sentence else ""


def is_no_space(error: BaseException) -> bool:
    return isinstance(error, OSError) and error.errno in statefile.NO_SPACE


def explain(error: BaseException, state: Path | None = None) -> str:
    """Return the message of an error. For that of a full disk, it names the folder, its disk and the remedy."""
    if not isinstance(error, OSError) or not is_no_space(error):
        return str(error)
    clusters = state or Path(roots.current())
    if isinstance(error.filename, str | os.PathLike):
        file = Path(os.path.abspath(error.filename))
        return _no_space_for_state(clusters) if file.is_relative_to(clusters) else diskspace.no_space(file.parent)
    # An error of write(2) names no file.
    if state or problem():
        return _no_space_for_state(clusters)
    for folder in (Path(os.environ.get("TMPDIR") or "/tmp"), Path(os.path.abspath(os.curdir))):
        if diskspace.is_full(folder):
            return diskspace.no_space(folder)
    return "no space left on the disk that receives this command's output: free some (df -h shows which is full)"


def _no_space_for_state(folder: Path) -> str:
    return f"{diskspace.no_space(folder)}, or move MK8S_HOME to another disk"
