"""Applies a cluster's configured settings to the list of processes to run (its :class:`Plan`).

It adds component flags, certificate names and published ports. The supervisor imports this module, so keep its
imports light.
"""

import hashlib
from collections.abc import Sequence
from dataclasses import replace

from minik8s.cluster.planning.parts import REST, STORE, Plan, Process
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.state.config import PortMapping
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Bridged

MODULES = {
    "etcd": "minik8s.etcd_raft",
    "apiserver": "minik8s.apiserver",
    "scheduler": "minik8s.scheduler",
    "controllers": "minik8s.controllers",
    "kubelet": "minik8s.kubelet",
    "proxy": "minik8s.proxy",
}
_COMPONENTS = {module: component for component, module in MODULES.items()}
#: The extra flags of a cluster that other hosts can reach, so that they can join.
JOINABLE = {
    "minik8s.apiserver": ("--enable-bootstrap-token-auth=true",),
    "minik8s.controllers": ("--controllers=*,bootstrapsigner,tokencleaner",),
}
#: The controller manager's default limit for the certificates that it signs, in seconds.
_SIGNING_DURATION = 365 * 86_400


def apply(plan: Plan, spec: Spec, home: Home) -> None:
    """Add the flags, certificates and processes that the cluster's settings call for to its plan."""
    flags = dict(spec.config.flags)
    is_reachable = spec.config.hosts or spec.role.admits_machines
    if is_reachable and any(process.name in spec.api_names for process in plan.processes):
        for module, needed in JOINABLE.items():
            flags[_COMPONENTS[module]] = [*needed, *flags.get(_COMPONENTS[module], [])]
        hosts = dict.fromkeys(filter(None, (*spec.config.hosts, spec.config.store_address)))
        flags["apiserver"] += _external_serving_flags(plan, list(hosts), home)
        if spec.validity > _SIGNING_DURATION:  # for the workers' certificates
            flags["controllers"].insert(0, f"--cluster-signing-duration={spec.validity:.0f}s")
    for number, process in enumerate(plan.processes):
        configured = (*flags.get(_COMPONENTS.get(process.module, ""), []), *flags.get(process.name, []))
        plan.processes[number] = replace(process, flags=with_defaults(configured, process.flags, spec))
    if published := spec.config.published:
        plan.processes.append(_publisher(spec, published))
    if spec.config.machines:
        plan.processes.append(agent_process(home, spec.port("keeper")))
    if address := spec.config.store_address:
        expose_members(plan, spec, address)


def with_defaults(flags: tuple[str, ...], defaults: tuple[str, ...], spec: Spec) -> tuple[str, ...]:
    """Put ``defaults`` before ``flags``, except those that the setting ``replaced-flags`` has them replace."""
    prefixes = [f"--{name}=" for name in spec.config.replaced_flags]
    replaced = tuple(prefix for prefix in prefixes if any(flag.startswith(prefix) for flag in flags))
    return (*(flag for flag in defaults if not flag.startswith(replaced)), *flags)


def agent_process(home: Home, port: int) -> Process:
    flags = flags_of(home=home.path, secure_port=port)
    return Process("keeper", "minik8s.cluster.machines", flags, REST, f"http://127.0.0.1:{port}/readyz")


def expose_members(plan: Plan, spec: Spec, address: str, known: str = "") -> None:
    """Change the flags of this host's etcd members in ``plan``, so that they listen on all addresses and advertise
    ``address``.

    ``known`` lists the existing members, in the form of ``--initial-cluster``.
    """
    initial_cluster = [known] if known else []
    initial_cluster += [f"{member}={member_peer_url(spec, address, member)}" for member in spec.members]
    for number, process in enumerate(plan.processes):
        if process.tier == STORE:
            client = spec.port(f"{process.name}/client")
            peer = spec.port(f"{process.name}/peer")
            flags = flags_of(
                listen_client_urls=f"https://0.0.0.0:{client}",
                advertise_client_urls=f"https://{address}:{client}",
                listen_peer_urls=f"https://0.0.0.0:{peer}",
                initial_advertise_peer_urls=f"https://{address}:{peer}",
                initial_cluster=",".join(initial_cluster),
                initial_cluster_state="existing" if known else "new",
            )
            plan.processes[number] = replace(process, flags=(*process.flags, *flags))
    plan.certificates = [
        replace(request, sans=(*request.sans, address)) if request.name.startswith("etcd/") else request
        for request in plan.certificates
    ]


def member_peer_url(spec: Spec, address: str, member: str) -> str:
    port = spec.port(f"{member}/peer")
    return f"https://{address}:{port}"


def _external_serving_flags(plan: Plan, hosts: list[str], home: Home) -> list[str]:
    """Request a serving certificate for ``hosts``, and return the flags that make the API server use it on all
    addresses.

    The file name includes a hash of the names, so changing them restarts the API server.
    """
    [default] = [request for request in plan.certificates if request.name == "apiserver"]
    digest = hashlib.sha256(",".join(hosts).encode()).hexdigest()
    name = f"apiserver-{digest[:8]}"
    plan.certificates.append(replace(default, name=name, sans=tuple(dict.fromkeys((*default.sans, *hosts)))))
    files = [f"--tls-cert-file={home.pki / name}.crt", f"--tls-private-key-file={home.pki / name}.key"]
    return ["--bind-address=0.0.0.0", *files]


def _publisher(spec: Spec, published: Sequence[PortMapping]) -> Process:
    """Return the process that forwards all published host ports to nodes."""
    by_listener: dict[tuple[str, str, int], list[PortMapping]] = {}
    for mapping in published:
        by_listener.setdefault(mapping.listener, []).append(mapping)
    forwards = []
    for (protocol, address, port), mappings in by_listener.items():
        target = mappings[0].node_port
        if isinstance(spec.network, Bridged) or port != target:  # otherwise the node's port already is the host's
            nodes = dict.fromkeys(f"{spec.node_address(mapping.node)}:{target}" for mapping in mappings)
            backends = ["+".join(nodes), *_ingress(spec, protocol, target)]
            forwards.append(f"{protocol}:{address}:{port}:{'|'.join(backends)}")
    health_port = spec.port("published")
    flags = (f"--publish={','.join(forwards)}", f"--secure-port={health_port}")
    return Process("published", "minik8s.proxy.published", flags, REST, f"http://127.0.0.1:{health_port}/readyz")


def _ingress(spec: Spec, protocol: str, port: int) -> list[str]:
    """Return the ingress controller's ``address:port`` as a one-item list for TCP ports 80 and 443, else an empty list.

    A published port falls back to it when no pod has that hostPort.
    """
    endpoint = {("tcp", 80): "ingress/http", ("tcp", 443): "ingress/https"}.get((protocol, port))
    return [f"{spec.node_address('gateway-0')}:{spec.ports.get(endpoint, port)}"] if endpoint else []
