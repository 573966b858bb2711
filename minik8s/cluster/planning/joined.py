"""Computes the processes and credentials of a host that joined a cluster with ``mk8s join``.

It runs a kubelet and a proxy in the host's own network namespace, and optionally a control plane. Its configuration
is :class:`cluster.state.spec.JoinedSettings`.
"""

import subprocess
import sys
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.parts import REST, Plan, Process
from minik8s.cluster.planning.plan import add_node, flags_of
from minik8s.cluster.planning.plan import plan as cluster_plan
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

_AGENT_PORT = 10253
#: The extra flags of a cluster that other hosts can reach, so that they can join.
JOINABLE = {
    "minik8s.apiserver": ("--enable-bootstrap-token-auth=true",),
    "minik8s.controllers": ("--controllers=*,bootstrapsigner,tokencleaner",),
}


class JoinedNodeSpec(Spec):
    """The spec as a joined host sees it: addresses come from its ``joined`` settings."""

    @property
    def cluster_cidr(self) -> str:
        return self.settings["joined"]["pods"]

    @property
    def dns_address(self) -> str:
        return self.settings["joined"]["dns"]

    def node_address(self, node: str) -> str:
        settings = self.settings["joined"]
        return settings["wireguard"]["address"] if "wireguard" in settings else settings["address"]

    def namespace(self, node: str) -> str:
        return ""

    def api_url(self, number: int = 0, *, host: str = "") -> str:
        return self.settings["joined"]["server"]


class JoinedControlPlaneSpec(JoinedNodeSpec):
    """The cluster spec on a joined control plane host.

    The host runs its own etcd member, API server, scheduler and controller manager, and its node uses that API
    server.
    """

    @property
    def members(self) -> list[str]:
        return [f"etcd-{name}" for name in self.node_names]

    @property
    def host_address(self) -> str:
        return self.settings["joined"]["address"]

    def api_url(self, number: int = 0, *, host: str = "127.0.0.1") -> str:
        return Spec.api_url(self, number, host=host)


def is_control_plane(spec: Spec) -> bool:
    return "members" in spec.settings["joined"]


def local_view(spec: Spec) -> JoinedNodeSpec:
    """Convert ``spec`` to a JoinedNodeSpec or JoinedControlPlaneSpec, whose addresses are those that this joined host
    uses.
    """
    fields = spec.as_dict()
    fields["bridged"] = True
    return (JoinedControlPlaneSpec if is_control_plane(spec) else JoinedNodeSpec)(**fields)


def plan(spec: Spec, home: Home) -> Plan:
    """Return the processes, certificates and kubeconfigs that a joined host needs.

    A worker gets these certificates by CSR (:mod:`.csr`); a control plane signs its own.
    """
    view = local_view(spec)
    settings = spec.settings["joined"]
    if isinstance(view, JoinedControlPlaneSpec):
        from minik8s.cluster.machines import store

        host_plan = cluster_plan(view, home)
        store.expose_members(host_plan, view, settings["address"], settings["members"])
        _add_flags(host_plan, JOINABLE)
    else:
        [node] = spec.node_names
        host_plan = Plan()
        add_node(host_plan, view, home, 0, node)
    if "wireguard" in settings:  # so that a deleted Node is recreated with the same CIDR
        _add_flags(host_plan, {"minik8s.kubelet": flags_of(pod_cidr=settings["wireguard"]["network"])})
    host_plan.processes.append(agent_process(home, spec.port("keeper")))
    return host_plan


def _add_flags(host_plan: Plan, by_module: Mapping[str, tuple[str, ...]]) -> None:
    for index, process in enumerate(host_plan.processes):
        host_plan.processes[index] = replace(process, flags=(*process.flags, *by_module.get(process.module, ())))


def ports(node: str) -> dict[str, int]:
    """Return the preferred port of each endpoint on a joined worker."""
    return {
        f"kubelet-{node}": 10250,
        f"proxy-{node}/health": 10256,
        f"proxy-{node}/metrics": 10249,
        "keeper": _AGENT_PORT,
    }


def control_ports(node: str) -> dict[str, int]:
    """Return the preferred ports of a joined control plane, except the API server's, which is the same on all hosts."""
    kinds = {"client": 2379, "peer": 2380, "metrics": 2381}
    return {**{f"etcd-{node}/{kind}": port for kind, port in kinds.items()}, "scheduler": 10259, "controllers": 10257}


def agent_process(home: Home, port: int) -> Process:
    flags = flags_of(home=home.path, secure_port=port)
    return Process("keeper", "minik8s.cluster.machines", flags, REST, f"http://127.0.0.1:{port}/readyz")


def peer_url(spec: Spec) -> str:
    """Return the peer URL of this control plane host's etcd member."""
    return f"https://{spec.settings['joined']['address']}:{spec.port(f'etcd-{spec.node_names[0]}/peer')}"


def ensure_certificates(spec: Spec, home: Home) -> list[str]:
    """Issue or renew a joined control plane's certificates with its copy of the CA keys. Return the names of the new
    ones.
    """
    from minik8s.cluster.certs.certificates import Pki

    pki = Pki(home.pki)
    for name in ("ca", "etcd/ca", "front-proxy-ca"):
        pki.authority(name, name)
    for request in plan(spec, home).certificates:
        pki.ensure(request)
    return pki.made


def repair_credentials(spec: Spec, home: Home) -> None:
    """Write a worker's kubeconfigs again from its certificates. Raises ClusterError for damage that needs the user.

    A joined host must never make a CA of its own. The host agent requests a worker's damaged certificates again.
    """
    from minik8s.cluster.certs import keyfiles

    has_keys = is_control_plane(spec)
    authorities = keyfiles.AUTHORITIES if has_keys else ("ca",)
    keys = [home.pki / f"{name}.key" for name in (*authorities, "sa")] if has_keys else []
    certificates = [home.pki / f"{name}.crt" for name in authorities]
    damaged = [file for file in keys if keyfiles.read_key(file) is None]
    damaged += [file for file in certificates if keyfiles.read_certificate(file) is None]
    if damaged:
        raise ClusterError(
            f"{', '.join(map(str, damaged))}: missing or damaged. Copy the same from the pki folder of the cluster's "
            f"first machine, then run: mk8s up --name {home.name}"
        )
    if has_keys:
        return
    unusable = [
        request.name for request in plan(spec, home).certificates if not keyfiles.is_pair(home.pki, request.name)
    ]
    if not unusable:
        write_kubeconfigs(spec, home)
    elif not _is_readable(home.own_kubeconfig):
        raise ClusterError(
            f"{home.own_kubeconfig} and {home.pki / unusable[0]}.crt or its key are damaged, so this node cannot "
            f"authenticate. Save what you need from its volumes, run 'mk8s down --name {home.name}', and join again"
        )


def _is_readable(kubeconfig: Path) -> bool:
    from minik8s.componentbase.auth import kubeconfigfile

    try:
        return bool(kubeconfigfile.read(str(kubeconfig)).get("users"))
    except kubeconfigfile.ConfigError:
        return False


def write_kubeconfigs(spec: Spec, home: Home) -> None:
    """Write a joined host's kubeconfigs. The user's has the node's identity, or on a control plane the admin's."""
    from minik8s.cluster.certs import kubeconfig
    from minik8s.cluster.certs.certificates import Pki

    pki = Pki(home.pki)
    identities = plan(spec, home).identities
    for identity in identities:
        access = kubeconfig.Access(spec.name, identity.server, identity.user, identity.certificate)
        kubeconfig.save(home.kubeconfigs / identity.file, kubeconfig.render(access, pki))
    if is_control_plane(spec):
        admin = kubeconfig.Access(spec.name, local_view(spec).api_url(), "admin", "admin")
    else:
        kubelet = identities[0]
        admin = kubeconfig.Access(spec.name, kubelet.server, kubelet.user, kubelet.certificate)
    kubeconfig.renew(home, kubeconfig.render(admin, pki))


def clean_up(spec: Spec, home: Home) -> list[str]:
    """Remove the rules, routes and links that the stopped processes left in the host's network. Return any errors."""
    from minik8s.cluster.machines import routing
    from minik8s.cluster.processes import control

    [proxy] = [process for process in plan(spec, home).processes if process.module == "minik8s.proxy"]
    command = [sys.executable, "-P", "-m", proxy.module, *proxy.flags, "--cleanup"]
    environment = control.environment()
    cleanup = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60, env=environment)
    problems = [f"the proxy's rules: {cleanup.stderr.strip()}"] if cleanup.returncode else []
    try:
        routing.remove(spec, joined=True)
    except ClusterError as error:
        problems.append(str(error))
    return problems
