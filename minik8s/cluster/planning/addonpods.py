"""Takes cluster DNS and the volume provisioner out of a plan's processes, for a cluster that runs them in pods.

The setting ``addon-pods`` asks for that, and ``mk8s kind`` makes it: kind's scripts wait for these pods.
"""

from dataclasses import replace

from minik8s.cluster.planning.parts import Plan, Process
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Kubeadm

PROVISIONER = "local-volume-provisioner"
#: Where each node's proxy answers the DNS pod's queries for outside names. Only a node's own process can reach a
#: resolver on the machine's loopback.
NODE_RESOLVER = "169.254.53.53"


def has_dns(spec: Spec) -> bool:
    """Return whether a Deployment serves cluster DNS."""
    return spec.has_addon("dns") and (isinstance(spec.layout, Kubeadm) or spec.config.addon_pods)


def has_provisioner(spec: Spec) -> bool:
    """Return whether a Deployment provisions the volumes of the default StorageClass."""
    lacks_process = isinstance(spec.layout, Kubeadm) and bool(selection.program_of(spec, "controllers"))
    return spec.has_addon("storage") and (spec.config.addon_pods or lacks_process)


def apply(plan: Plan, spec: Spec) -> None:
    """Change ``plan`` in place. Call after upstream's components have taken their places."""
    kept = [process for process in plan.processes if process.name != "provisioner" or not has_provisioner(spec)]
    plan.processes = [replace(process, flags=_flags(process, spec)) for process in kept]


def _flags(process: Process, spec: Spec) -> tuple[str, ...]:
    if process.module == "minik8s.controllers" and has_provisioner(spec):
        configured = [flag for flag in process.flags if flag.startswith("--controllers=")] or ["--controllers=*"]
        return (*process.flags, f"{configured[-1]},-{PROVISIONER}")
    # Without an address, the API server leaves the Service kube-dns to the Deployment.
    address = {"minik8s.apiserver": "", "minik8s.proxy": NODE_RESOLVER}.get(process.module)
    if address is not None and has_dns(spec):
        return (*process.flags, f"--cluster-dns={address}")
    return process.flags
