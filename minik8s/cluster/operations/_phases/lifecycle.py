"""Stops and starts a whole cluster within another operation, which holds its lock."""

from minik8s.cluster.certs import remote_access
from minik8s.cluster.deadline import STALL_TIMEOUT
from minik8s.cluster.operations._phases.runner import Step
from minik8s.cluster.operations.lifecycle import down
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def stop(home: Home, progress: Progress) -> None:
    down.take_down(home, progress, purge=False, grace_period=down.GRACE_PERIOD)


def starter(home: Home, spec: Spec, progress: Progress) -> Step:
    """Choose the step that resumes this machine's part of a cluster, as ``mk8s up`` does."""
    from minik8s.cluster.operations.lifecycle import up
    from minik8s.cluster.operations.nodes import joining  # slow, and a restore needs them only after a failure

    if spec.host_is_node:
        return lambda: joining.start(home, Spec.load(home), progress, STALL_TIMEOUT)
    options = up.UpOptions(home.name, parent=home.path.parent)
    return lambda: remote_access.kubeconfig(home, up.up(options, progress).spec)
