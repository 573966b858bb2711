"""Implements ``mk8s up`` on a machine that joined a remote cluster with ``mk8s join``: it restarts the node."""

from minik8s.cli.local import up_config
from minik8s.cli.local.clusterflags import ClusterFlags
from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import overlaps
from minik8s.cluster.processes import boot as systemd
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Joined

#: The default wait for the node, in seconds. It is long because the control plane's machine may be booting too.
_JOINED_TIMEOUT = 300.0


def has_joined(home: Home) -> bool:
    return home.exists() and isinstance(Spec.load(home).role, Joined)


def resume(home: Home, progress: Progress, timeout: float, *, boot: bool, dry_run: bool = False) -> int:
    """Start the joined node's processes that are not running. With ``boot``, also start them at every system boot."""
    from minik8s.cluster.operations.lifecycle import up as starting  # noqa: PLC0415

    starting.up(starting.UpOptions(home.name, timeout=timeout, dry_run=dry_run), progress)
    overlaps.report(Spec.load(home), progress)
    if boot and not dry_run:
        enabled = systemd.enable(home)
        systemd.start(home)
        progress.done(enabled)
    return 0


def up(options: ClusterFlags, progress: Progress) -> int:
    """Resume the joined node. Flags that add nodes or processes are rejected."""
    values = (options.nodes, options.etcd, options.apiservers, options.runtime, options.api_port, options.config)
    switches = (options.filename, options.listen, options.merge_kubeconfig, up_config.upstream(options))
    nodes = (options.hollow_nodes, options.container_runtime_endpoint, options.layout, options.kubernetes_version)
    shapes_cluster = any(value is not None for value in (*values, *nodes, options.subnet, options.service_cidr))
    shapes_cluster |= any(
        value is not None for value in (options.registry, options.registry_port, options.open_registry)
    )
    wants_compose = options.provider == "compose"
    if options.hollow_behavior() or any(switches) or shapes_cluster or wants_compose:
        raise ClusterError(
            "this machine is a node of a cluster on another one: up resumes it, and takes only --boot, "
            "or on a control plane --config and --listen"
        )
    timeout = options.timeout or _JOINED_TIMEOUT
    return resume(Home(options.name), progress, timeout, boot=options.boot, dry_run=options.dry_run)
