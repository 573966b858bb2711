"""The part of a cluster file that Compose can run: its size, the nodes' labels and taints, and control-plane flags."""

from dataclasses import replace
from pathlib import Path

from minik8s.cluster import ClusterError
from minik8s.cluster.planning.config import settings
from minik8s.cluster.planning.config.schema import Cluster
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.planning.upstream.selection import CONTROL_PLANE
from minik8s.cluster.state.config import ClusterConfig

#: The patches have been merged into the other fields.
_FIELDS = {"apiVersion", "name", "nodes", "etcd", "apiservers", "flags", "manifests", "kubeadmConfigPatches"}
_NODE_FIELDS = {"role", "labels", "taints", "flags", "extraMounts", "kubeadmConfigPatches"}


def check(config: Cluster, *, has_image: bool = False) -> None:
    """Raise ClusterError if the file has anything else. A mount may only lead to a file that a flag names."""
    fields = set(config.model_dump(exclude_defaults=True)) - _FIELDS
    fields |= {f"flags.{name}" for name, flags in config.flags.items() if flags and name not in CONTROL_PLANE}
    values = [Path(value) for flags in config.flags.values() for value in flags.values()]
    for node in config.nodes or ():
        fields |= set(node.model_dump(exclude_defaults=True)) - _NODE_FIELDS
        fields |= {f"flags.{name}" for name, flags in node.flags.items() if flags}
        for mount in node.extraMounts:
            if not any(value.is_relative_to(mount.hostPath) for value in values):
                fields.add(f"the mount at {mount.containerPath}")
    if has_image:
        fields.add("image")
    if fields:
        raise ClusterError(
            "a cluster under Docker Compose takes only its nodes' roles, labels and taints, and the control plane's "
            f"flags: leave out {', '.join(sorted(fields))}, or use Linux with root or user namespaces "
            "(see: mk8s doctor)"
        )


def filled(options: UpOptions, config: Cluster, folder: Path) -> UpOptions:
    """Return ``options`` with the file's flags and, where they have none, its size."""
    wanted = settings.from_config(config, options.name, folder)
    flags = {name: each for name, each in wanted.flags.items() if name in CONTROL_PLANE}
    return replace(
        options,
        config=options.config | ClusterConfig(flags=flags, replaced_flags=wanted.replaced_flags),
        nodes=len(config.nodes) if options.nodes is None and config.nodes is not None else options.nodes,
        etcd=options.etcd or config.etcd,
        apiservers=options.apiservers or config.apiservers,
    )
