"""Gives the nodes of ``mk8s kind`` files of their own, so that only ``extraMounts`` lead a hostPath to the machine."""

from dataclasses import replace

from minik8s.cluster.planning.parts import Plan
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Kubeadm


def host_paths(spec: Spec) -> str:
    """Return the value of the kubelets' ``--host-paths``. A kubelet of the kubeadm layout sees only its node anyway."""
    if not spec.config.kind or isinstance(spec.layout, Kubeadm):
        return "machine"
    return spec.config.kind.get("host-paths", "formerly-machine")  # up to 0.7.0, pods had the machine's files


def apply(plan: Plan, spec: Spec) -> None:
    """Change ``plan`` in place."""
    if (value := host_paths(spec)) == "machine":
        return
    for number, process in enumerate(plan.processes):
        if process.module == "minik8s.kubelet":
            plan.processes[number] = replace(process, flags=(*process.flags, f"--host-paths={value}"))
