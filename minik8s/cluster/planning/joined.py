"""Computes the processes and credentials of a host that joined a cluster with ``mk8s join``.

It runs a kubelet and a proxy in the host's own network namespace, and optionally a control plane. Only its addresses
(:class:`cluster.state.variants.Joined`) differ from those of any other host: the cluster's settings apply alike.
"""

from dataclasses import replace
from typing import override

from minik8s.cluster.planning import addons, apibalancer, federation, overrides
from minik8s.cluster.planning.overrides import agent_process, expose_members
from minik8s.cluster.planning.parts import Plan, Process
from minik8s.cluster.planning.plan import add_node, flags_of
from minik8s.cluster.planning.plan import plan as cluster_plan
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import AGENT_PORT, API_BALANCER, HostBridge


class JoinedNodeSpec(Spec):
    """The spec as a joined host sees it: addresses come from its ``joined`` settings."""

    @property
    @override
    def cluster_cidr(self) -> str:
        return self.joined.cluster_cidr

    @property
    @override
    def dns_address(self) -> str:
        return self.joined.dns_address

    @override
    def node_address(self, node: str) -> str:
        return self.joined.node_address

    @override
    def namespace(self, node: str) -> str:
        return ""

    @override
    def api_url(self, number: int = 0, *, host: str = "") -> str:
        return self.joined.server

    def plan(self, home: Home) -> Plan:
        [node] = self.node_names
        host_plan = Plan()
        add_node(host_plan, self, home, 0, node)
        _add_settings_and_agent(host_plan, self, home)
        return host_plan


class JoinedControlPlaneSpec(JoinedNodeSpec):
    """The cluster spec on a joined control plane host.

    The host runs its own etcd member, API server, scheduler and controller manager, and its node uses that API
    server.
    """

    @property
    @override
    def members(self) -> list[str]:
        return self.store.members

    @property
    @override
    def host_address(self) -> str:
        return self.joined.address

    @override
    def api_url(self, number: int = 0, *, host: str = "127.0.0.1") -> str:
        return Spec.api_url(self, number, host=host)

    @override
    def plan(self, home: Home) -> Plan:
        host_plan = cluster_plan(self, home)
        expose_members(host_plan, self, self.host_address, self.joined.earlier_members)
        _add_settings_and_agent(host_plan, self, home)
        if API_BALANCER in self.ports:
            addons.add_to_plan(host_plan, Spec.from_dict(self.as_dict()), home)
            federation.add_to_plan(host_plan, self, home)
        return host_plan


def local_view(spec: Spec) -> JoinedNodeSpec:
    """Convert ``spec`` to a JoinedNodeSpec or JoinedControlPlaneSpec, whose addresses are those that this joined host
    uses.
    """
    view = JoinedControlPlaneSpec if spec.role.runs_control_plane else JoinedNodeSpec
    return view.from_dict(spec.with_network(HostBridge()).as_dict())


def plan(spec: Spec, home: Home) -> Plan:
    """Return the processes, certificates and kubeconfigs that a joined host needs.

    A worker gets these certificates by CSR (:mod:`machines.csr`); a control plane signs its own.
    """
    host_plan = local_view(spec).plan(home)
    apibalancer.add_to_plan(host_plan, spec, home)
    return host_plan


def _add_settings_and_agent(host_plan: Plan, view: Spec, home: Home) -> None:
    overrides.apply(host_plan, view, home)
    if tunnel := view.role.wireguard:  # a deleted Node gets its CIDR again
        host_plan.processes = [_with_pod_cidr(process, tunnel["network"]) for process in host_plan.processes]
    host_plan.processes.append(agent_process(home, view.port("keeper")))


def _with_pod_cidr(process: Process, cidr: str) -> Process:
    is_kubelet = process.module == "minik8s.kubelet"
    return replace(process, flags=process.flags + flags_of(pod_cidr=cidr)) if is_kubelet else process


def ports(node: str) -> dict[str, int]:
    """Return the preferred port of each endpoint on a joined worker."""
    return {
        f"kubelet-{node}": 10250,
        f"proxy-{node}/health": 10256,
        f"proxy-{node}/metrics": 10249,
        "keeper": AGENT_PORT,
    }


def control_ports(node: str) -> dict[str, int]:
    """Return the preferred ports of a joined control plane, except the API server's, which is the same on all hosts."""
    kinds = {"client": 2379, "peer": 2380, "metrics": 2381}
    return {**{f"etcd-{node}/{kind}": port for kind, port in kinds.items()}, "scheduler": 10259, "controllers": 10257}


def peer_url(spec: Spec) -> str:
    """Return the peer URL of this control plane host's etcd member."""
    return f"https://{spec.joined.address}:{spec.port(f'etcd-{spec.node_names[0]}/peer')}"
