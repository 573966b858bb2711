"""Adds the registry of ``mk8s up --registry`` to a plan, and says which clusters cannot have one."""

from collections.abc import Iterator
from dataclasses import replace

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.parts import REST, Plan, Process
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import REGISTRY, Spec
from minik8s.cluster.state.variants import Bridged


def add_to_plan(plan: Plan, spec: Spec, home: Home) -> None:
    """Add the registry, which runs in the machine's network also without root, and have the kubelets relay to it."""
    if not spec.registry_address:
        return
    port = spec.port(REGISTRY)
    relay = flags_of(local_registry=spec.registry_address, local_registry_server=f"127.0.0.1:{port}")
    for number, process in enumerate(plan.processes):
        if process.module == "minik8s.kubelet" and isinstance(spec.network, Bridged):
            plan.processes[number] = replace(process, flags=(*process.flags, *relay))
    flags = flags_of(program=spec.config.registry_program, root_dir=home.path / REGISTRY, port=port)
    if spec.config.registry_refuses_deletion:
        flags = (*flags, "--refuse-deletion")
    if spec.config.open_registry:
        flags = (*flags, "--admit-all")
    plan.processes.append(Process(REGISTRY, "minik8s.addons.registry", flags, REST, f"http://127.0.0.1:{port}/v2/"))


def open_only_by_choice(spec: Spec, cause: str) -> ClusterError:
    """Return the refusal of a registry that cannot keep other accounts out."""
    up = f"mk8s up --name {spec.name}"
    return ClusterError(
        f"every account of this machine could replace the images in the registry, because {cause}\n"
        f"  to accept that: {up} --registry --open-registry\n"
        f"  for a cluster without a registry: {up} --no-registry"
    )


def obstacles(spec: Spec) -> Iterator[str]:
    """Yield the features with which a node or a pod would not reach the registry."""
    if spec.role.admits_machines:
        yield "other machines, which do not reach this one's loopback"
    if spec.config.layout:
        yield "--layout kubeadm"
    if selection.nodes_with(spec, "kubelet"):
        yield "upstream's kubelet"
    if spec.runtime == "docker" and not isinstance(spec.network, Bridged):
        yield "--runtime docker without root"
