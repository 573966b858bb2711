"""Reports a full disk under the clusters' state. The components' logs cannot, since they are on the same disk."""

from minik8s.cluster.state.home import Home
from minik8s.util.host import statedisk
from minik8s.util.host.statedisk import is_no_space

__all__ = ["explain", "hint", "is_no_space", "problem"]


def problem(home: Home | None = None) -> str:
    """Return a sentence that names the disk and the remedy if the cluster's disk is full, else an empty string.

    Without ``home``, examine the folder of all clusters, if there is one. This needs no running process.
    """
    return statedisk.problem(home.path.parent if home else None)


def hint(home: Home | None = None) -> str:
    """Return :func:`problem` as a line to append to another error's message."""
    return statedisk.hint(home.path.parent if home else None)


def explain(error: BaseException, home: Home | None = None) -> str:
    """Return the message of an error. For that of a full disk, it names the folder, its disk and the remedy."""
    return statedisk.explain(error, home.path.parent if home else None)
