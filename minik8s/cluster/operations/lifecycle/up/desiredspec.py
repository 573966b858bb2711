"""Computes the spec that ``mk8s up`` aims for, from its options and the stored spec. It changes neither."""

import copy

from minik8s.cluster import ClusterError, unsupported
from minik8s.cluster.operations.nodes import membership
from minik8s.cluster.planning import hollow, machine
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.planning.overrides import MODULES
from minik8s.cluster.planning.upstream import checks, selection
from minik8s.cluster.providers import placement
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.spec import RUNTIMES, Spec
from minik8s.cluster.state.variants import Bridged, ExternalStore, Joined, SharedNetwork, Worker, best_network
from minik8s.util.host import system
from minik8s.util.linux.privileges import has_root


def desired_spec(name: str, options: UpOptions, stored: Spec | None) -> Spec:
    """Return the spec of a new cluster, or ``stored`` as the options change it.

    A new cluster's nodes have networks of their own; see :func:`with_possible_network`. Raise ClusterError for a
    change that an existing cluster does not allow.
    """
    if stored and isinstance(stored.role, Joined):
        return _joined_spec(options, stored)
    config = options.config | _hollow_settings(options, stored)
    nodes = _node_count(options, config, stored)
    if layout := _layout(name, options, stored):
        config.layout = layout
    members = None if layout else options.etcd  # that store runs in a pod
    if stored is None:
        spec = _new_spec(name, options, config, nodes, members)
    else:
        _check_changes(name, options, members, stored)
        spec = _grown_spec(options, config, nodes, stored)
    _merge_upstream(spec, options.upstream)
    return spec


def with_possible_network(spec: Spec, netns_error: str, *, is_new: bool) -> Spec:
    """Return ``spec``, with nodes that share this machine's network if ``netns_error`` says why they must.

    Only the attempt to enter a user namespace shows that. Raise ClusterError if the cluster needs more.
    """
    if not netns_error or not isinstance(spec.network, Bridged):
        return spec
    if not is_new:
        raise ClusterError(f"the nodes of cluster {spec.name} have networks of their own, and now {netns_error}")
    if spec.dual:
        raise ClusterError(f"networking.ipFamily: dual needs nodes with networks of their own, and {netns_error}")
    return spec.with_network(SharedNetwork())


def following(spec: Spec, before: Spec, after: Spec, requested: ClusterConfig) -> Spec:
    """Return ``spec`` with what a claim or a migration has changed in the stored spec, unless that is ``requested``.

    They run after the spec is resolved, so that a refusal leaves a copied or moved directory as it is.
    """
    keys = (before.config | after.config).save().keys() - requested.save().keys()
    old = before.config.select(keys)
    config = spec.config.copy()
    config.assign({key: value for key, value in after.config.select(keys).items() if value != old[key]})
    given_up = before.ports.keys() - after.ports.keys()
    ports = {endpoint: port for endpoint, port in spec.ports.items() if endpoint not in given_up}
    return spec.with_config(config, name=after.name, ports=ports)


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
        spec.config.flags = own | {group: flags for group, flags in spec.config.flags.items() if group in MODULES}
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


def _hollow_settings(options: UpOptions, stored: Spec | None) -> ClusterConfig:
    if options.hollow_nodes is None and not options.config.uses_hollow_nodes:
        return ClusterConfig()
    previous = stored.config.hollow if stored else {}
    return ClusterConfig(hollow=hollow.merged(previous, options.config.hollow, options.hollow_nodes))


def _node_count(options: UpOptions, config: ClusterConfig, stored: Spec | None) -> int:
    """Raise ClusterError if real nodes are wanted where no container can run. Hollow nodes replace the default node."""
    present = len(stored.node_names) if stored else 0
    if options.nodes is not None:
        count = options.nodes
    elif stored:
        count = present
    else:
        count = 0 if config.uses_hollow_nodes and not system.LINUX else 1
    if not system.LINUX and (count or present or options.runtime not in (None, "native") or options.endpoint):
        raise ClusterError(system.NO_CONTAINERS)
    return count


def _layout(name: str, options: UpOptions, stored: Spec | None) -> str | None:
    if options.layout not in (None, "kubeadm"):
        raise ClusterError(f"--layout {options.layout}: use kubeadm, or leave it out")
    layout = stored.config.layout if stored else options.layout
    if options.layout not in (None, layout):
        raise ClusterError(
            f"cluster {name} was made without --layout; choose another --name, or take it down with its data: "
            f"mk8s down --name {name} --purge"
        )
    if layout and options.etcd not in (None, 1):
        raise ClusterError("--layout kubeadm has one control-plane node, with one store member in a pod")
    return layout


def _new_spec(name: str, options: UpOptions, config: ClusterConfig, nodes: int, members: int | None) -> Spec:
    if options.runtime == "docker" and nodes != 0 and not has_root():
        unsupported.refuse([unsupported.Unapplied(placement.DOCKER_WITHOUT_ROOT)])
    default_members = 0 if config.layout else 1
    return Spec(
        name,
        nodes=nodes,
        etcd=default_members if members is None else members,
        apiservers=1 if options.apiservers is None else options.apiservers,
        runtime=options.runtime or "native",
        endpoint=options.endpoint or "",
        network=best_network(has_namespaces=True, has_root=has_root()),
        config=copy.deepcopy(config),
    )


def _check_changes(name: str, options: UpOptions, members: int | None, stored: Spec) -> None:
    """Raise ClusterError if the options would change what is fixed when a cluster is created."""
    purge = f"take it down with its data: mk8s down --name {name} --purge"
    has_default_engine = stored.runtime == "docker" and not stored.endpoint
    endpoint = RUNTIMES["docker"] if has_default_engine and options.endpoint else stored.endpoint
    for flag, requested, current in (
        ("--etcd", members, stored.etcd),
        ("--runtime", options.runtime, stored.runtime),
        ("--container-runtime-endpoint", options.endpoint, endpoint),
    ):
        if requested is not None and requested != current:
            raise ClusterError(f"cluster {name} was made with {flag} {current or 'none'}; to change that {purge}")
    if (stored.config | options.config).dual != stored.dual:
        families = "IPv4 and IPv6" if stored.dual else "IPv4 alone"
        raise ClusterError(f"cluster {name} was made with {families}; to change networking.ipFamily {purge}")
    node_count = len(stored.node_names)
    if options.nodes is not None and options.nodes < node_count:
        raise ClusterError(
            f"cluster {name} has {node_count} nodes; up cannot remove nodes, use: "
            f"mk8s node remove {stored.node_names[-1]} --name {name}"
        )


def _grown_spec(options: UpOptions, config: ClusterConfig, node_count: int, stored: Spec) -> Spec:
    nodes, membership_settings = membership.scale_up(stored, node_count)
    apiservers = stored.apiservers if options.apiservers is None else options.apiservers
    if apiservers > 0:  # up only adds; Spec refuses what is out of range
        apiservers = max(apiservers, stored.apiservers)
    return stored.with_config(stored.config | membership_settings | config, nodes=nodes, apiservers=apiservers)
