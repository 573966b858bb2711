"""Stops and starts a whole cluster within another operation, which holds its lock."""

from minik8s.cluster.certs import remote_access
from minik8s.cluster.host.networking import ports
from minik8s.cluster.operations.lifecycle import down, up
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def stop(home: Home, progress: Progress) -> None:
    """Stop a cluster. It keeps its ports until the operation ends."""
    if home.exists():
        ports.hold(Spec.load(home).ports.values())
    down.take_down(home, progress, purge=False, grace_period=down.GRACE_PERIOD)


def start(home: Home, progress: Progress) -> None:
    """Resume this machine's part of a cluster, as ``mk8s up`` does."""
    spec = up.resume(up.UpOptions(home.name, parent=home.path.parent), home, progress).spec
    if (home.path / "kubeconfig-remote").exists():
        remote_access.kubeconfig(home, spec)
