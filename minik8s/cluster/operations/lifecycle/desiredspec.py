"""Computes the spec that ``mk8s up`` aims for, from its options and the stored spec."""

from pathlib import Path

from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.host import dockerhost
from minik8s.cluster.host.networking import ipv6
from minik8s.cluster.operations.nodes import membership
from minik8s.cluster.planning import hollow, machine
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.planning.overrides import MODULES
from minik8s.cluster.planning.upstream import checks, selection
from minik8s.cluster.providers import placement
from minik8s.cluster.state.spec import RUNTIMES, Spec
from minik8s.cluster.state.variants import Bridged, ExternalStore, Joined, Worker, best_network
from minik8s.util.host import system
from minik8s.util.linux.privileges import has_root


def desired_spec(name: str, options: UpOptions, stored: Spec | None, netns_error: str) -> Spec:
    """Return the spec of a new cluster, or ``stored`` as the options change it.

    ``netns_error`` says why nodes cannot have network namespaces; it is empty if they can. Raise ClusterError for a
    change that an existing cluster does not allow.
    """
    if stored and isinstance(stored.role, Joined):
        return _joined_spec(options, stored)
    _merge_hollow_settings(options, stored)
    _check_system(options, stored)
    _resolve_layout(name, options, stored)
    if stored is None:
        _resolve_runtime(options)
        _check_dual_stack(options, netns_error)
        spec = _new_spec(name, options, netns_error)
    else:
        _check_changes(name, options, stored, netns_error)
        spec = _grown_spec(options, stored)
    _merge_upstream(spec, options.upstream)
    return spec


def _joined_spec(options: UpOptions, stored: Spec) -> Spec:
    """Return the spec of a machine that joined. It takes only the settings of the whole cluster."""
    name = stored.name
    if options.nodes is not None or options.apiservers is not None or options.upstream:
        raise ClusterError(f"this machine is a node of a cluster on another one: mk8s up --name {name} resumes it")
    if options.config and isinstance(stored.role, Worker):
        raise ClusterError("this machine is a worker: change the cluster's settings on a control plane")
    if options.config.external_etcd and not isinstance(stored.store, ExternalStore):
        raise ClusterError(f"cluster {name} was made with its own store, and cannot move to an external etcd")
    requested = options.config
    spec = stored.with_config(stored.config | requested.only(machine.CLUSTER_SETTINGS))
    if requested.gives_flags:
        own = {group: flags for group, flags in stored.config.flags.items() if group not in MODULES}
        spec.config.flags = own | {group: flags for group, flags in requested.flags.items() if group in MODULES}
    return spec


def _merge_upstream(spec: Spec, requested: dict[str, str]) -> None:
    """Apply ``--upstream`` to the spec, which has the setting only while a component is upstream's."""
    binaries = dict(spec.config.upstream)
    del spec.config.upstream
    if requested:
        checks.check_names(spec, list(requested))
        binaries = selection.merged(binaries, requested)
    if binaries:
        spec.config.upstream = binaries


def _merge_hollow_settings(options: UpOptions, stored: Spec | None) -> None:
    if options.hollow_nodes is None and not options.config.uses_hollow_nodes:
        return
    previous = stored.config.hollow if stored else {}
    options.config.hollow = hollow.merged(previous, options.config.hollow, options.hollow_nodes)


def _check_system(options: UpOptions, stored: Spec | None) -> None:
    """Raise ClusterError if real nodes are wanted where no container can run. Hollow nodes replace the default node."""
    if system.LINUX:
        return
    has_default_node = stored is None and options.nodes is None
    if has_default_node and options.config.uses_hollow_nodes:
        options.nodes = 0
    elif has_default_node or options.nodes or (stored and stored.node_names):
        raise ClusterError(system.NO_CONTAINERS)
    if options.runtime not in (None, "native") or options.endpoint:
        raise ClusterError(system.NO_CONTAINERS)


def _resolve_layout(name: str, options: UpOptions, stored: Spec | None) -> None:
    """Store the layout in the settings. Its store runs in a pod, so the cluster has no member of its own."""
    if options.layout not in (None, "kubeadm"):
        raise ClusterError(f"--layout {options.layout}: use kubeadm, or leave it out")
    layout = stored.config.layout if stored else options.layout
    if options.layout not in (None, layout):
        raise ClusterError(
            f"cluster {name} was made without --layout; choose another --name, or take it down with its data: "
            f"mk8s down --name {name} --purge"
        )
    if not layout:
        return
    if options.etcd not in (None, 1):
        raise ClusterError("--layout kubeadm has one control-plane node, with one store member in a pod")
    options.config.layout = layout
    options.etcd = None


def _resolve_runtime(options: UpOptions) -> None:
    """Derive the runtime from its endpoint, or Docker's endpoint from the environment, and check the pair."""
    if options.runtime == "docker":
        options.endpoint = dockerhost.resolve(options.endpoint or "") or None
        return
    endpoint = options.endpoint
    if not endpoint:
        return
    options.runtime = options.runtime or "containerd"
    if options.runtime != "containerd":
        raise ClusterError(f"--container-runtime-endpoint is for --runtime containerd or docker, not {options.runtime}")
    if not endpoint.startswith("unix:///") or not Path(endpoint.removeprefix("unix://")).is_socket():
        raise ClusterError(f"--container-runtime-endpoint {endpoint}: want unix:// and the path of a socket")


def _check_dual_stack(options: UpOptions, netns_error: str) -> None:
    if not options.config.dual:
        return
    if netns_error:
        raise ClusterError(f"networking.ipFamily: dual needs nodes with networks of their own, and {netns_error}")
    if missing := ipv6.missing():
        raise ClusterError(f"networking.ipFamily: dual is impossible here: {missing}")


def _new_spec(name: str, options: UpOptions, netns_error: str) -> Spec:
    if options.runtime == "docker" and options.nodes != 0 and not has_root():
        unsupported.refuse([unsupported.Unapplied(placement.DOCKER_WITHOUT_ROOT)])
    default_members = 0 if options.config.layout else 1
    return Spec.create(
        name,
        best_network(has_namespaces=not netns_error, has_root=has_root()),
        options.config,
        nodes=1 if options.nodes is None else options.nodes,
        etcd=default_members if options.etcd is None else options.etcd,
        apiservers=1 if options.apiservers is None else options.apiservers,
        runtime=options.runtime or "native",
        endpoint=options.endpoint or "",
    )


def _check_changes(name: str, options: UpOptions, stored: Spec, netns_error: str) -> None:
    """Raise ClusterError if the options, or this host, would change what is fixed when a cluster is created."""
    purge = f"take it down with its data: mk8s down --name {name} --purge"
    has_default_engine = stored.runtime == "docker" and not stored.endpoint
    endpoint = RUNTIMES["docker"] if has_default_engine and options.endpoint else stored.endpoint
    for flag, requested, current in (
        ("--etcd", options.etcd, stored.etcd),
        ("--runtime", options.runtime, stored.runtime),
        ("--container-runtime-endpoint", options.endpoint, endpoint),
    ):
        if requested is not None and requested != current:
            raise ClusterError(f"cluster {name} was made with {flag} {current or 'none'}; to change that {purge}")
    if (stored.config | options.config).dual != stored.dual:
        families = "IPv4 and IPv6" if stored.dual else "IPv4 alone"
        raise ClusterError(f"cluster {name} was made with {families}; to change networking.ipFamily {purge}")
    if isinstance(stored.network, Bridged) and netns_error:
        raise ClusterError(f"the nodes of cluster {name} have networks of their own, and now {netns_error}")
    node_count = len(stored.node_names)
    if options.nodes is not None and options.nodes < node_count:
        raise ClusterError(
            f"cluster {name} has {node_count} nodes; up cannot remove nodes, use: "
            f"mk8s node remove {stored.node_names[-1]} --name {name}"
        )


def _grown_spec(options: UpOptions, stored: Spec) -> Spec:
    node_count = len(stored.node_names) if options.nodes is None else options.nodes
    nodes, membership_settings = membership.scale_up(stored, node_count)
    apiservers = stored.apiservers if options.apiservers is None else options.apiservers
    if apiservers > 0:  # up only adds; Spec refuses what is out of range
        apiservers = max(apiservers, stored.apiservers)
    config = stored.config | membership_settings | options.config
    return stored.with_config(config, nodes=nodes, apiservers=apiservers)
