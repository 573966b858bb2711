"""Plans the components whatever the layout, to check their flags. A supervisor does not need these imports."""

from minik8s.cluster.planning.fullplan import full_plan
from minik8s.cluster.planning.kubeadm import ordinary_plan
from minik8s.cluster.planning.parts import Process
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Kubeadm


def components(spec: Spec, home: Home) -> list[Process]:
    """Plan every component as a process, also those that run in pods."""
    return (ordinary_plan if isinstance(spec.layout, Kubeadm) else full_plan)(spec, home).processes
