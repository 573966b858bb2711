"""What runs on a machine that has joined: a kubelet and a proxy, as on the first one, in the machine's own network.

``Spec.settings["joined"]`` says where: ``server`` and ``first`` (URL and address of the API server), ``address`` (ours), ``pods``
and ``dns`` (the cluster's). With :mod:`.wireguard` also ``wireguard``: the first machine's ``key`` and ``port``, the ``network``
that was granted to our node, and the ``address`` that it has in there.
"""

import subprocess
import sys
from dataclasses import replace

from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home, write
from minik8s.cluster.parts import REST, Plan, Process
from minik8s.cluster.plan import add_node, flags_of
from minik8s.cluster.plan import plan as whole
from minik8s.cluster.spec import Spec

_AGENT_PORT = 10253
#: What a cluster needs that other machines reach, should one of them want to join.
JOINABLE = {
    "minik8s.apiserver": ("--enable-bootstrap-token-auth=true",),
    "minik8s.controllers": ("--controllers=*,bootstrapsigner,tokencleaner",),
}


class JoinedNodeSpec(Spec):
    """The cluster as its node here sees it."""

    @property
    def cluster_cidr(self) -> str:
        return str(self.settings["joined"]["pods"])

    @property
    def dns_address(self) -> str:
        return str(self.settings["joined"]["dns"])

    def node_address(self, node: str) -> str:
        here = self.settings["joined"]
        return str(here.get("wireguard", here)["address"])

    def namespace(self, node: str) -> str:
        return ""

    def api_url(self, number: int = 0, *, host: str = "") -> str:
        return str(self.settings["joined"]["server"])


class JoinedControlPlaneSpec(JoinedNodeSpec):
    """With a store's member, API server, scheduler and controller manager of its own, to which its node talks."""

    @property
    def members(self) -> list[str]:
        return [f"etcd-{name}" for name in self.node_names]

    @property
    def host_address(self) -> str:
        return str(self.settings["joined"]["address"])

    def api_url(self, number: int = 0, *, host: str = "127.0.0.1") -> str:
        return Spec.api_url(self, number, host=host)


def is_control_plane(spec: Spec) -> bool:
    return "members" in spec.settings["joined"]


def local_view(spec: Spec) -> JoinedNodeSpec:
    """The cluster as this machine has to see it."""
    fields = spec.as_dict()
    fields["bridged"] = True
    return (JoinedControlPlaneSpec if is_control_plane(spec) else JoinedNodeSpec)(**fields)


def plan(spec: Spec, home: Home) -> Plan:
    """A node's certificates are asked for, not made (:mod:`.csr`); a control plane has the authorities."""
    here, result = local_view(spec), Plan()
    if isinstance(here, JoinedControlPlaneSpec):
        from minik8s.cluster.machines import store

        result, about = whole(here, home), spec.settings["joined"]
        store.expose_members(result, here, about["address"], about["members"])
        result.processes = [replace(p, flags=(*p.flags, *JOINABLE.get(p.module, ()))) for p in result.processes]
    else:
        [node] = spec.node_names
        add_node(result, here, home, 0, node)
    if "wireguard" in spec.settings["joined"]:  # a Node that somebody deletes comes back as it was
        own = flags_of(pod_cidr=spec.settings["joined"]["wireguard"]["network"])
        result.processes = [
            replace(p, flags=(*p.flags, *own)) if p.module == "minik8s.kubelet" else p for p in result.processes
        ]
    result.processes.append(agent_process(home, spec.port("keeper")))
    return result


def ports(node: str) -> dict[str, int]:
    """What listens in the machine's own network, and where if nobody else does."""
    return {
        f"kubelet-{node}": 10250,
        f"proxy-{node}/health": 10256,
        f"proxy-{node}/metrics": 10249,
        "keeper": _AGENT_PORT,
    }


def control_ports(node: str) -> dict[str, int]:
    """The same for a control plane; the API server has one port on all machines."""
    kinds = {"client": 2379, "peer": 2380, "metrics": 2381}
    return {**{f"etcd-{node}/{kind}": port for kind, port in kinds.items()}, "scheduler": 10259, "controllers": 10257}


def agent_process(home: Home, port: int) -> Process:
    flags = flags_of(home=home.path, secure_port=port)
    return Process("keeper", "minik8s.cluster.machines", flags, REST, f"http://127.0.0.1:{port}/readyz")


def peer_url(spec: Spec) -> str:
    """Of the store's member on a control plane."""
    return f"https://{spec.settings['joined']['address']}:{spec.port(f'etcd-{spec.node_names[0]}/peer')}"


def ensure_certificates(spec: Spec, home: Home) -> list[str]:
    """Make a control plane's certificates, or renew them: it has the authorities' keys. Returns what was made."""
    from minik8s.cluster.certs.certificates import Pki

    pki = Pki(home.pki)
    for name in ("ca", "etcd/ca", "front-proxy-ca"):
        pki.authority(name, name)
    for request in plan(spec, home).certificates:
        pki.ensure(request)
    return pki.made


def write_kubeconfigs(spec: Spec, home: Home) -> None:
    """With the certificates that are there now. Whoever works on this machine is its node, or with a control plane the administrator."""
    from minik8s.cluster.certs import kubeconfig
    from minik8s.cluster.certs.certificates import Pki

    pki, identities = Pki(home.pki), plan(spec, home).identities
    for identity in identities:
        access = kubeconfig.Access(spec.name, identity.server, identity.user, identity.certificate)
        kubeconfig.save(home.kubeconfigs / identity.file, kubeconfig.render(access, pki))
    if is_control_plane(spec):
        admin = kubeconfig.Access(spec.name, local_view(spec).api_url(), "admin", "admin")
        kubeconfig.save(home.kubeconfig, kubeconfig.render(admin, pki))
    else:
        write(home.kubeconfig, (home.kubeconfigs / identities[0].file).read_bytes())


def clean_up(spec: Spec, home: Home) -> list[str]:
    """After its processes have ended: what they left in the machine's own network. Returns what could not be removed."""
    from minik8s.cluster.machines import routing
    from minik8s.cluster.processes import control

    [proxy] = [process for process in plan(spec, home).processes if process.module == "minik8s.proxy"]
    command = [sys.executable, "-P", "-m", proxy.module, *proxy.flags, "--cleanup"]
    environment = control.environment()
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60, env=environment)
    problems = [f"the proxy's rules: {done.stderr.strip()}"] if done.returncode else []
    try:
        routing.remove(spec, joined=True)
    except ClusterError as error:
        problems.append(str(error))
    return problems
