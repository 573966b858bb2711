"""Validates a configuration's component flags before anything starts."""

from functools import partial
from typing import get_args

from minik8s.cluster.planning.config import componentpatches, kindfields
from minik8s.cluster.planning.config.schema import Cluster, Component, Node
from minik8s.cluster.processes import flagcheck


def check(config: Cluster, notes: list[str], upstream: dict[str, str] | None = None) -> None:
    """Raise ClusterError if the configuration passes a component a flag that it does not have.

    An unknown or unsupported flag that came from a kubeadm patch is instead removed from ``config``, and added to
    ``notes`` as unapplied, unless it restricts access. Upstream's binaries, named in ``config`` or by ``upstream``
    (``--upstream``), check their own flags later.
    """
    upstream = upstream or {}
    replaced = [*config.upstream, *(name.partition("-")[0] for name, path in upstream.items() if path)]
    replaced += [name for node in config.nodes or [] for name in node.upstream]
    componentpatches.apply(config, notes, replaced)
    flagcheck.check(_flags_of_ours(config, upstream), config.foreign, notes)
    nodes = config.nodes or [Node()]
    ours = [name for name in get_args(Component) if any(_is_ours(name, node, config, upstream) for node in nodes)]
    notes += kindfields.notes(config, ours)
    if config.runtimeConfig and "apiserver" in ours:
        switches = ",".join(f"{name}={str(value).lower()}" for name, value in config.runtimeConfig.items())
        flagcheck.check([("apiserver", {"runtime-config": switches})], {"runtime-config"}, notes)
    notes[:] = dict.fromkeys(notes)  # nodes often have the same flags


def _is_ours(component: str, node: Node, config: Cluster, upstream: dict[str, str]) -> bool:
    binaries = dict[str, str]([*config.upstream.items(), *node.upstream.items(), *upstream.items()])
    return not upstream.get(f"{component}-{node.name}", binaries.get(component))


def _flags_of_ours(config: Cluster, upstream: dict[str, str]) -> flagcheck.FlagSets:
    """List the configuration's sets of flags, except those that only upstream's binaries get."""
    is_ours = partial(_is_ours, config=config, upstream=upstream)
    nodes = config.nodes or [Node()]
    flag_sets: flagcheck.FlagSets = [
        (name, flags) for name, flags in config.flags.items() if any(is_ours(name, node) for node in nodes)
    ]
    for node in nodes:
        flag_sets += [(name, flags) for name, flags in node.flags.items() if is_ours(name, node)]
    return flag_sets
