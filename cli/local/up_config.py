"""Handles the ``--config``, ``--upstream``, ``--listen`` and ``--boot`` flags of ``mk8s up``."""

from typing import TYPE_CHECKING

from minik8s.cli.local.clusterflags import ClusterFlags
from minik8s.cluster.certs import remote_access
from minik8s.cluster.planning import listen
from minik8s.cluster.planning.config.upstreamflag import parse
from minik8s.cluster.processes import boot
from minik8s.cluster.state import selection
from minik8s.cluster.state.config import ClusterConfig
from minik8s.cluster.state.variants import Compose

if TYPE_CHECKING:
    from minik8s.cluster.operations.lifecycle.up import Result
    from minik8s.cluster.operations.lifecycle.up.configfile import ClusterConfigFile
    from minik8s.cluster.progress import Progress


def read(options: ClusterFlags) -> ClusterConfigFile | None:
    """Check ``--boot``, and return the file of ``--config``.

    The config file's cluster name and manifests are merged into ``options``. Raises ClusterError if the file or a
    flag is invalid.
    """
    if options.boot:
        boot.possible()
    configured = None
    if options.config is not None:
        from minik8s.cluster.operations.lifecycle.up.configfile import ClusterConfigFile  # noqa: PLC0415

        configured = ClusterConfigFile(options.config, upstream(options), options.kubernetes_version)
        if options.name is None and configured.name:
            options.name = configured.name
        options.filename = [*configured.manifests, *options.filename]
    if options.name is None:
        options.name = selection.for_up()
    return configured


def settings(options: ClusterFlags) -> ClusterConfig:
    """Return the settings that ``--listen``, ``--publish-services`` and the registry's flags give."""
    config = ClusterConfig()
    if options.listen:
        config.hosts = listen.names(list(options.listen))
    if options.registry is not None:
        config.registry = options.registry
    if options.open_registry is not None:
        config.open_registry = options.open_registry
    if (is_published := options.publish_services) is not None:
        config.publish_services = is_published
    if is_published:
        config.machines = True  # the host agent writes the rules
    return config


def changes_cluster_settings(options: ClusterFlags) -> bool:
    """Return whether ``up`` has flags for the settings of the whole cluster, and none that shape a machine."""
    is_url = isinstance(options.etcd, str)
    shape = (options.nodes, None if is_url else options.etcd, options.apiservers, options.runtime, options.api_port)
    shapes_machine = any(value is not None for value in shape) or bool(upstream(options))
    sets_publishing = options.publish_services is not None
    return bool(options.config or options.listen or is_url or sets_publishing) and not shapes_machine


def upstream(options: ClusterFlags) -> dict[str, str]:
    """Return the binaries that ``--upstream`` names, by component. Raises ClusterError."""
    return parse(options.upstream) if options.upstream else {}


def finish(options: ClusterFlags, result: Result, progress: Progress) -> None:
    """Once the cluster is up, say how to reach it and its registry, and install the boot unit, if requested."""
    if address := result.spec.registry_address:
        users = "every account of this machine" if result.spec.config.open_registry else "you"
        progress.done(f"the registry answers at {address}, to {users} and to every pod, whatever a NetworkPolicy says")
    if result.spec.config.hosts:
        progress.done(f"other machines reach it with {remote_access.kubeconfig(result.home, result.spec)}")
    if options.boot and isinstance(result.spec.layout, Compose):
        progress.note("--boot installs no unit: this cluster starts whenever Docker does")
    elif options.boot:
        enabled = boot.enable(result.home)
        boot.start(result.home)
        progress.done(enabled)
