"""Refuses what this layout cannot do, before ``up`` creates or changes anything."""

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network
from minik8s.cluster.planning import flagfiles
from minik8s.cluster.planning import kubeadm as plan
from minik8s.cluster.state.spec import Spec


def check(spec: Spec, stored: Spec | None, netns_error: str, *, is_running: bool) -> None:
    """Raise ClusterError unless this machine can run ``spec``, and the ``stored`` cluster can change to it.

    ``netns_error`` says why nodes cannot have network namespaces; it is empty if they can.
    """
    _check_features(spec)
    _check_flags(spec)
    if netns_error:
        raise ClusterError(f"--layout kubeadm needs nodes with namespaces of their own, and {netns_error}")
    if error := network.filter_program_error():
        raise ClusterError(f"--layout kubeadm needs a packet filter for kube-proxy, and {error}: see mk8s doctor")
    if stored is None:
        return
    if plan.control_plane(spec) != plan.control_plane(stored):
        raise ClusterError(f"the control plane runs on {plan.control_plane(stored)}, and cannot move to another node")
    if is_running and spec.config.upstream != stored.config.upstream:
        raise ClusterError(f"the control plane's binaries cannot change while it runs: mk8s down --name {spec.name}")
    for node in stored.node_names if is_running else ():
        if _mounts(spec, node) != _mounts(stored, node):
            raise ClusterError(f"the extraMounts of {node} cannot change while it runs: mk8s down --name {spec.name}")


def advice(spec: Spec) -> str:
    """Return where to look for the cause of a start that failed, as a line to append to its error."""
    shell = f"mk8s node shell {plan.control_plane(spec)} --name {spec.name}"
    return f"\nthe nodes keep running, so that you can repair them: {shell}, then see /var/log and /var/log/pods"


def _check_features(spec: Spec) -> None:
    if features := plan.unsupported_features(spec):
        raise ClusterError(f"--layout kubeadm does not go with {features[0]}")


def _check_flags(spec: Spec) -> None:
    if any(component.startswith("proxy-") for component in spec.config.flags):
        raise ClusterError("--layout kubeadm has one DaemonSet for all proxies: set flags.proxy, not a node's own")
    for component, flag in plan.file_flags(spec):
        if component not in spec.layout.host_flags or flagfiles.stays_on_machine(flag):
            raise ClusterError(
                f"flags.{component}: {flag} names a file of this machine, but with --layout kubeadm the component "
                "runs in a pod: add the flag and a volume to its manifest instead"
            )
        if not flagfiles.is_copied(flag):
            raise ClusterError(f"flags.{component}: {flag}: there is no such file")


def _mounts(spec: Spec, node: str) -> list[str]:
    flags = spec.config.flags.get(f"kubelet-{node}", [])
    return [flag for flag in flags if flag.startswith("--node-mounts=")]
