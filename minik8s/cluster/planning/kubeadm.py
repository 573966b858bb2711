"""Derives this layout's processes and credentials from those of an ordinary cluster, as pure functions."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import PurePosixPath

from minik8s.cluster.planning import flagfiles
from minik8s.cluster.planning.configured import configured_plan
from minik8s.cluster.planning.parts import Plan, Process, Request
from minik8s.cluster.planning.upstream import selection
from minik8s.cluster.state.config import PortMapping
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless

#: Flags of the program that starts a node's kubelet. The second ends the mount that a node of 0.8.0 has.
USER_LOGINS = "--user-logins"
UNMOUNT_LOGINS = "--unmount-logins"  # stored by <= 0.8.0
API_PORT = 6443
CONTROL_PLANE_LABEL = "node-role.kubernetes.io/control-plane"
_IN_PODS = ("etcd", "apiserver", "scheduler", "controllers", "proxy")
#: Flags that upstream's components get more than once, and whose values add up.
_LISTS = ("enable-admission-plugins", "feature-gates", "runtime-config")

#: Flags by name, without the dashes.
type Flags = dict[str, str]


def control_plane(spec: Spec) -> str:
    """Return the node that runs the control plane: the one to which the cluster file gives that role, or the first."""
    configured = spec.config.registrations
    with_role = (name for name, node in configured.items() if CONTROL_PLANE_LABEL in node["labels"])
    return next(with_role, spec.all_node_names[0])


def unsupported_features(spec: Spec) -> list[str]:
    """List the features of ``spec`` that this layout does not have."""
    upstream_on_nodes = selection.nodes_with(spec, "kubelet") + selection.nodes_with(spec, "proxy")
    features = {
        "--nodes 0": not spec.node_names,
        f"--runtime {spec.runtime}": spec.runtime != "native",
        "more than one control-plane node or API server": spec.apiservers > 1,
        "hollow nodes": spec.config.uses_hollow_nodes,
        "--upstream for a kubelet or a proxy": bool(upstream_on_nodes),
        "--publish-services": spec.config.publish_services,
        "--listen, apiServerAddress or certSANs": bool(spec.config.hosts),
        "networking.ipFamily: dual": spec.dual,
    }
    return [feature for feature, is_requested in features.items() if is_requested]


def file_flags(spec: Spec) -> Iterator[tuple[str, str]]:
    """Yield each component that would run in a pod, with each of its flags that names a file of the machine."""
    for component, arguments in spec.config.flags.items():
        if component in _IN_PODS:
            yield from ((component, flag) for flag in arguments if flag.partition("=/")[0] in flagfiles.PATH_FLAGS)


def api_url(spec: Spec) -> str:
    """Return the API server's URL in the nodes' network."""
    return f"https://{spec.node_address(control_plane(spec))}:{API_PORT}"


def flags(spec: Spec, home: Home) -> dict[str, Flags]:
    """Return the flags that each process of an ordinary cluster would get, by process name. They name its files."""
    return {process.name: _by_name(process) for process in ordinary_plan(spec, home).processes}


def arguments(values: Flags) -> list[str]:
    """Format flags as a command line, sorted as kubeadm sorts them."""
    return [f"--{name}={value}" for name, value in sorted(values.items())]


def plan(spec: Spec, home: Home) -> Plan:
    """Return what the supervisor runs, and the credentials of all components."""
    base = ordinary_plan(spec, home)
    processes = {process.name: process for process in base.processes}
    result = Plan([processes["published"]])
    for node in spec.node_names:
        kubelet = processes[f"kubelet-{node}"]
        flags = [kubelet.namespace]
        if isinstance(spec.network, Rootless):  # it cannot return to the machine's network, and must keep it
            flags += [flag for flag in kubelet.flags if flag.startswith("--machine-registries=")]
        if spec.config.kind:  # its nodes pull with the user's logins in every layout
            flags.append(USER_LOGINS)
            mounts = _by_name(kubelet).get("node-mounts", "").split(",")
            if not any(PurePosixPath(mount.partition("=")[0]).is_relative_to("/root") for mount in mounts):
                flags.append(UNMOUNT_LOGINS)
        result.processes.append(replace(kubelet, module="minik8s.cluster.providers.kubeadm.kubelet", flags=(*flags,)))
        if isinstance(spec.network, Rootless):  # without subordinate ids, a pod may not change the node's rules
            proxy = processes[f"proxy-{node}"]
            result.processes.append(replace(proxy, flags=(*proxy.flags, "--cluster-dns=")))

    node = control_plane(spec)
    for request in base.certificates:
        if request.name == "apiserver" or request.authority == "etcd/ca":
            names = (*request.sans, node, spec.node_address(node)) if request.server else ()
            result.certificates.append(replace(request, sans=names))
        else:
            result.certificates.append(request)
    health = Request("etcd/healthcheck-client", "kube-etcd-healthcheck-client", client=True, authority="etcd/ca")
    result.certificates.append(health)
    result.identities = [replace(identity, embedded=True) for identity in base.identities]  # nodes get copies
    return result


def redirect_clients(cluster_plan: Plan, spec: Spec) -> None:
    """Point the kubeconfigs of ``cluster_plan`` at the control-plane node, in place."""
    cluster_plan.identities = [replace(identity, server=api_url(spec)) for identity in cluster_plan.identities]


def ordinary_plan(spec: Spec, home: Home) -> Plan:
    """Plan a cluster with one store member and the standard ports, whose API and store are published."""
    node = control_plane(spec)
    published = [PortMapping("tcp", "127.0.0.1", spec.port("apiserver-0"), node, API_PORT), *spec.config.published]
    if "etcd-0/client" in spec.ports:  # stored by <= 0.1.0 without one
        published.append(PortMapping("tcp", "127.0.0.1", spec.port("etcd-0/client"), node, 2379))
    inner = replace(spec, etcd=1)
    inner.config = spec.config.copy()
    inner.config.published = published
    inner.ports = inner.preferred_ports() | {"published": spec.port("published")}
    return configured_plan(inner, home)


def _by_name(process: Process) -> Flags:
    values: Flags = {}
    for flag in process.flags:
        name, _, value = flag.removeprefix("--").partition("=")
        adds_up = process.program and name in _LISTS and values.get(name)
        values[name] = f"{values[name]},{value}" if adds_up else value
    return values
