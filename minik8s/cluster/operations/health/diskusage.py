"""Measures what a cluster keeps on its disk. This needs neither a running process nor a free byte."""

import asyncio
import contextlib
import os
from pathlib import Path

from minik8s.cluster.operations.podowners import with_pod_owners
from minik8s.cluster.providers.registry import provider_for
from minik8s.cluster.providers.usage import Kind, Use
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Rootless
from minik8s.images import imagecache, layerholds, layout
from minik8s.util.host import diskspace, du


def measure(home: Home, spec: Spec) -> list[Use]:
    """Return what takes room on the disk of the cluster's folder. Raises OSError."""
    return with_pod_owners(home, lambda: _measure(home, spec), is_rootless=isinstance(spec.network, Rootless))


def _measure(home: Home, spec: Spec) -> list[Use]:
    nodes = [home.node(name) for name in spec.node_names]
    layers = home.path / layout.CLUSTER_LAYERS
    uses = [
        *(Use(Kind.VOLUME, [volume], node.name) for node in nodes for volume in node.glob("local-volumes/*")),
        Use(Kind.IMAGES, [layers.parent, home.path / "containerd", *layerholds.links(layers).values()]),
        Use(Kind.UNNEEDED_LAYERS, _unneeded_layers()),
        Use(Kind.LOGS, [home.logs, *(node / "logs" for node in nodes)]),
        Use(Kind.PODS, [node / name for node in nodes for name in ("pods", "native")]),
        Use(Kind.STORE, [member.directory for member in provider_for(home, spec).data.members().values()]),
    ]
    for use in uses:
        use.paths = [path for path in use.paths if os.path.isdir(path) and diskspace.is_same_disk(path, home.path)]
    sizes = asyncio.run(du.used([path.resolve() for use in uses for path in use.paths]))
    for use in uses:
        use.size = sum(sizes.get(path.resolve(), 0) for path in set(use.paths))
    return uses


def _unneeded_layers() -> list[Path]:
    entries = []
    with contextlib.suppress(imagecache.CacheError):
        for directory in imagecache.existing_directories():
            needed = layerholds.needed(directory)
            entries += [entry for entry in directory.glob("layers/*") if entry.name not in needed]
    return entries
