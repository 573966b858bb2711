"""Computes a node's state directory, cgroup key and image store path. Kept small so that purge starts quickly."""

import hashlib
import os
from pathlib import Path

from minik8s.images import layout

#: The spawner's and every monitor's arguments end with this marker and the state directory, so purge can find them.
MARK = "mk8s-native"


def state_directory(root_dir: str) -> str:
    return os.path.join(os.path.realpath(root_dir), "native")


def cgroup_key(root_dir: str) -> str:
    """Return the name of the node's root cgroup, derived from its state directory so that purge can find it."""
    return hashlib.sha256(state_directory(root_dir).encode()).hexdigest()[:12]


def default_store(root_dir: str) -> str:
    """Return the default image store path, beside the node directories so that a cluster's nodes share it."""
    return str(Path(root_dir).parent / layout.STORE)


def cluster_directories(root_dir: str) -> list[str]:
    """Return the directories that hold the cluster's keys and data, to hide them from containers.

    That is the node's directory, or ``$MK8S_HOME`` if the node is at ``$MK8S_HOME/CLUSTER/nodes/NODE``.
    """
    root = Path(os.path.realpath(root_dir))
    directories = [root]
    if root.parent.name == "nodes":
        directories = [root.parent.parent.parent]
    if home := os.environ.get("MK8S_HOME"):
        directories.append(Path(os.path.realpath(home)))
    return [str(path) for path in dict.fromkeys(directories) if len(path.parts) > 1]
