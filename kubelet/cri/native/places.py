"""Where a node's things are: its directory, its cgroups, the images. Purge needs no more than this, and starts quickly for it."""

import hashlib
import os
from pathlib import Path

MARK = "mk8s-native"  # with the state directory the last two arguments of the spawner and of every monitor


def state_directory(root_dir: str) -> str:
    return os.path.join(os.path.realpath(root_dir), "native")


def cgroup_key(root_dir: str) -> str:
    """Names the node's cgroups: purge finds them by the state directory alone."""
    return hashlib.sha256(state_directory(root_dir).encode()).hexdigest()[:12]


def default_store(root_dir: str) -> str:
    """Beside the nodes' directories: the nodes of a cluster on one machine share it."""
    return str(Path(root_dir).parent / ".images")


def cluster_directories(root_dir: str) -> list[str]:
    """What holds the cluster's keys and data: the node's directory, and the cluster's when it has the usual place
    (``$MK8S_HOME/CLUSTER/nodes/NODE``)."""
    root = Path(os.path.realpath(root_dir))
    found = [root]
    if root.parent.name == "nodes":
        found = [root.parent.parent.parent]
    if home := os.environ.get("MK8S_HOME"):
        found.append(Path(os.path.realpath(home)))
    return [str(path) for path in dict.fromkeys(found) if len(path.parts) > 1]
