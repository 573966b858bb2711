"""Completes :mod:`.plan` with the cluster's settings, its add-ons and rootless mode."""

from dataclasses import replace

from minik8s.cluster.planning import addons, apibalancer, federation, joined, localregistry
from minik8s.cluster.planning.configured import configured_plan
from minik8s.cluster.planning.parts import API, REST, Identity, Plan, Process
from minik8s.cluster.planning.plan import flags_of
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import LOAD_BALANCER, Spec
from minik8s.cluster.state.variants import ExternalStore, HostBridge, Joined, Kubeadm, Rootless

#: The network namespace that stands in for the host.
HOST = "host"
HOST_PATH = f"/run/netns/{HOST}"
#: The port of the relay that carries outgoing TCP and UDP to the machine's network.
EGRESS_PORT = 10253
_BIND = "--bind-address="


def full_plan(spec: Spec, home: Home) -> Plan:
    """Return all of a cluster's processes, certificates and kubeconfigs.

    This is :func:`planning.plan.plan` with the cluster's settings applied, plus the ingress controller and the cloud
    provider, which start on demand, and the federation add-on of a hub.
    """
    match spec.role, spec.layout:
        case Joined(), _:
            return joined.plan(spec, home)
        case _, Kubeadm():
            from minik8s.cluster.planning import kubeadm  # noqa: PLC0415

            cluster_plan = _with_gateway(kubeadm.plan(spec, home), spec, home)
            kubeadm.redirect_clients(cluster_plan, spec)
        case _:
            cluster_plan = _with_gateway(_process_plan(spec, home), spec, home)
    federation.add_to_plan(cluster_plan, spec, home)
    localregistry.add_to_plan(cluster_plan, spec, home)
    apibalancer.add_to_plan(cluster_plan, spec, home)
    return cluster_plan


def _with_gateway(cluster_plan: Plan, spec: Spec, home: Home) -> Plan:
    """Add the gateway's processes and, without root, the relay to the machine's network."""
    addons.add_to_plan(cluster_plan, spec, home)
    if isinstance(spec.network, Rootless):
        place(cluster_plan, spec, home)
    return cluster_plan


def _process_plan(spec: Spec, home: Home) -> Plan:
    cluster_plan = configured_plan(spec, home)
    if spec.has_load_balancer:
        _add_load_balancer(cluster_plan, spec)
    if isinstance(spec.network, HostBridge):
        _confine_api(cluster_plan, spec)
    return cluster_plan


def _add_load_balancer(cluster_plan: Plan, spec: Spec) -> None:
    """Insert the load balancer after the API servers. It binds the address that they are configured to bind."""
    servers = [process for process in cluster_plan.processes if process.name in spec.api_names]
    *_, bind_flag = (flag for flag in servers[0].flags if flag.startswith(_BIND))
    backends = ",".join(f"127.0.0.1:{spec.api_port_of(name)}" for name in spec.api_names)
    flags = (bind_flag, *flags_of(port=spec.api_port_of(LOAD_BALANCER), servers=backends))
    balancer = Process(LOAD_BALANCER, "minik8s.componentbase.loadbalancer", flags, API, spec.api_url() + "/readyz")
    cluster_plan.processes.insert(cluster_plan.processes.index(servers[-1]) + 1, balancer)


def _confine_api(cluster_plan: Plan, spec: Spec) -> None:
    """Have the API listen only on loopback and on the cluster's bridge, unless a setting names another address.

    Upstream's API server takes one address, so ``published`` relays the bridge's to it.
    """
    processes = {process.name: process for process in cluster_plan.processes}
    bind_flags = [flag for name in spec.api_names for flag in processes[name].flags if flag.startswith(_BIND)]
    if len(bind_flags) > len(spec.api_names):  # --listen has added one, or the user has
        return
    relayed = []
    for name in {*spec.api_names, LOAD_BALANCER} & processes.keys():
        server = processes[name]
        addresses = "127.0.0.1" if server.program else f"127.0.0.1,{spec.host_address}"
        flags = tuple(_BIND + addresses if flag.startswith(_BIND) else flag for flag in server.flags)
        processes[name] = replace(server, flags=flags)
        if server.program:
            relayed.append(spec.api_port_of(name))
    if relayed:
        forwards = [f"tcp:{spec.host_address}:{port}:127.0.0.1:{port}" for port in sorted(relayed)]
        processes["published"] = _with_forwards(processes.get("published"), spec, forwards)
    cluster_plan.processes = list(processes.values())


def _with_forwards(publisher: Process | None, spec: Spec, forwards: list[str]) -> Process:
    """Return the ``published`` process with further port mappings, in the tier of the API servers."""
    health = spec.port("published")
    configured = publisher.flags[0].removeprefix("--publish=") if publisher else ""
    flags = flags_of(publish=",".join(filter(None, [configured, *forwards])), secure_port=health)
    return Process("published", "minik8s.proxy.published", flags, API, f"http://127.0.0.1:{health}/readyz")


def place(plan: Plan, spec: Spec, home: Home) -> None:
    """Adapt the processes in ``plan`` to rootless mode, in place.

    Those that would use the host's network move to the cluster's ``host`` network namespace. The ``published``
    process is added, which relays connections between that namespace and the machine's real network.
    """
    address = "0.0.0.0" if spec.config.hosts else "127.0.0.1"
    health = spec.port("published")
    forwards = [
        f"tcp:127.0.0.1:{port}:{spec.node_address('gateway-0')}:{port}"
        for port in (spec.port("ingress/http"), spec.port("ingress/https"))
    ]
    for member in spec.members:
        port = spec.port(f"{member}/client")
        forwards.append(f"tcp:127.0.0.1:{port}:127.0.0.1:{port}")
    # Upstream's API server takes no socket from the supervisor.
    relayed = [process.name for process in plan.processes if process.program and process.name in spec.api_names]
    forwards += [f"tcp:{address}:{port}:127.0.0.1:{port}" for port in map(spec.api_port_of, relayed)]
    flags = flags_of(secure_port=health, network=HOST_PATH, way_out=EGRESS_PORT)
    if spec.nodes:
        plan.identities.append(Identity("published", "system:kube-proxy", "proxy", spec.api_url()))
        nodes = "|".join(spec.node_address(node) for node in spec.node_names)
        flags += flags_of(kubeconfig=home.kubeconfigs / "published", nodes=nodes)
    for number, process in enumerate(plan.processes):
        if process.name == "published":  # keep the configured port mappings
            publish_flag = next(flag for flag in process.flags if flag.startswith("--publish="))
            forwards.insert(0, publish_flag.removeprefix("--publish="))
        serves_api = process.name in (*spec.api_names, LOAD_BALANCER) and process.name not in relayed
        listens = f"{address}:{spec.api_port_of(process.name)}" if serves_api else ""
        plan.processes[number] = replace(process, namespace=process.namespace or HOST, listens=listens)
    flags += flags_of(publish=",".join(filter(None, forwards)))
    readyz = f"http://127.0.0.1:{health}/readyz"
    plan.processes = [process for process in plan.processes if process.name != "published"]
    # The API server reaches an external etcd through this process, so it cannot wait for the API server.
    tier = API if relayed or isinstance(spec.store, ExternalStore) else REST
    plan.processes.append(Process("published", "minik8s.proxy.published", flags, tier, readyz))
