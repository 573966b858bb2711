"""Which process runs which upstream binary.

The setting ``upstream`` maps a component (``kubelet``) or one process (``kubelet-node-2``) to a path. The process's
entry wins; an empty path means ours.
"""

import os
import shutil
from pathlib import Path

from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

#: Component -> the name of upstream's binary.
BINARIES = {
    "apiserver": "kube-apiserver",
    "scheduler": "kube-scheduler",
    "controllers": "kube-controller-manager",
    "kubelet": "kubelet",
    "proxy": "kube-proxy",
}
CONTROL_PLANE = ("apiserver", "scheduler", "controllers")


def cache() -> Path:
    """Return the directory of downloaded releases. A binary gets there only once it is verified."""
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "mk8s", "kubernetes").absolute()


def locate(path: str, folder: Path) -> str:
    """Return a binary's absolute path. A bare name that is not in ``folder`` is looked up on the PATH."""
    if not path:
        return ""
    beside = os.path.abspath(folder / os.path.expanduser(path))
    on_path = None if "/" in path or os.path.isfile(beside) else shutil.which(path)
    return os.path.abspath(on_path) if on_path else beside


def merged(stored: dict[str, str], given: dict[str, str]) -> dict[str, str]:
    """Apply ``given`` to the ``stored`` setting. A component's entry replaces the stored ones of its processes."""
    binaries = {name: path for name, path in stored.items() if component_of(name) not in given} | given
    return {
        name: path
        for name, path in binaries.items()
        if path or (name not in BINARIES and binaries.get(component_of(name)))
    }


def component_of(process: str) -> str:
    return process.partition("-")[0]


def replaceable(spec: Spec) -> list[str]:
    """List the processes that an upstream binary can replace."""
    of_nodes = [f"{component}-{node}" for node in spec.node_names for component in ("kubelet", "proxy")]
    return [*spec.api_names, "scheduler", "controllers", *of_nodes]


def program_of(spec: Spec, process: str) -> str:
    """Return the upstream binary that a process runs; empty if it is ours."""
    chosen = spec.config.upstream
    return chosen.get(process, chosen.get(component_of(process), ""))


def programs(spec: Spec) -> dict[str, str]:
    """Return the binary of each process that is upstream's."""
    return {name: path for name in replaceable(spec) if (path := program_of(spec, name))}


def nodes_with(spec: Spec, component: str) -> list[str]:
    """List the nodes whose ``kubelet`` or ``proxy`` is upstream's."""
    return [node for node in spec.node_names if program_of(spec, f"{component}-{node}")]


def limitations(spec: Spec) -> str:
    """Describe what the cluster lacks because of upstream's components; empty if nothing."""
    if programs(spec).keys().isdisjoint(spec.api_names):
        return ""
    return "upstream's API server has no metrics API (for top and autoscalers), no dashboard and no mk8s trace"


def runtime_home(home: Home, node: str) -> Path:
    """Return the directory of the containerd of a node with upstream's kubelet. That kubelet's own is inside."""
    return home.node(node) / "upstream"


def runtime_endpoint(home: Home, node: str) -> str:
    return f"unix://{runtime_home(home, node)}/cri.sock"
