"""Finds what exists only on one node of this machine, and would be deleted with it."""

import os
from collections.abc import Iterator
from pathlib import Path

from minik8s.api.pod import is_terminal
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.cluster.host import filesystem
from minik8s.cluster.providers import usage
from minik8s.cluster.providers.registry import provider_of
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.inventory import Inventory, Kind


def losses(home: Home, node: str, pods: list[Object], volumes: list[Object]) -> list[str]:
    """Describe each thing that is lost with a node. ``pods`` are those that a drain evicts; ``volumes`` are all."""
    pinned = [volume for volume in volumes if _is_pinned_to(volume, node)]
    named = set(map(meta.name, pinned))
    directories = [path for path in _directories(home, node, pods, volumes) if path.name not in named]
    return [
        *sorted(f"the data of {_claim(volume)}" for volume in pinned),
        *(f"the files in {path}" for path in dict.fromkeys(directories)),
        *filter(None, map(_loss_of, pods)),
    ]


def _loss_of(pod: Object) -> str:
    """Describe what evicting a pod loses, by the rules of ``kubectl drain``; empty if nothing."""
    name = f"{pod['metadata']['namespace']}/{meta.name(pod)}"
    if is_terminal(pod):
        return ""
    if not meta.controller_of(pod):
        return f"the pod {name}, which has no controller"
    has_empty_dir = any("emptyDir" in volume for volume in pod["spec"].get("volumes") or ())
    return f"the emptyDir of the pod {name}" if has_empty_dir else ""


def _directories(home: Home, node: str, pods: list[Object], volumes: list[Object]) -> Iterator[Path]:
    """Yield the node's directories with files that pods or the user wrote, also those that no object names any more."""
    if elsewhere := provider_of(home).data.usage_elsewhere():
        found = (path for use in elsewhere.uses if use.kind is usage.Kind.VOLUME for path in use.paths)
        yield from (path for path in found if path.parents[1].name == node)
        return
    entries = Inventory(home).entries.items()
    paths = [home.path / name for name, kind in entries if kind is Kind.VOLUME and name.startswith(f"nodes/{node}/")]
    paths.append(home.manifests(node))
    sources = [volume["spec"] for volume in volumes] + [
        each for pod in pods for each in pod["spec"].get("volumes") or ()
    ]
    for source in sources:
        if path := (source.get("hostPath") or source.get("local") or {}).get("path"):
            paths.append(filesystem.own_path(home, node, path))
    yield from filter(_has_files, paths)


def _has_files(path: Path) -> bool:
    """Return whether there is more than directories at a path. One that we may not read counts as data."""
    unreadable: list[OSError] = []
    if os.path.isfile(path) or any(files for _, _, files in os.walk(path, onerror=unreadable.append)):
        return True
    return any(isinstance(error, PermissionError) for error in unreadable)


def _is_pinned_to(volume: Object, node: str) -> bool:
    required = (volume["spec"].get("nodeAffinity") or {}).get("required") or {}
    for term in required.get("nodeSelectorTerms") or ():
        for expression in term.get("matchExpressions") or ():
            if expression["key"] == "kubernetes.io/hostname" and expression.get("values") == [node]:
                return True
    return False


def _claim(volume: Object) -> str:
    claim = volume["spec"].get("claimRef") or {}
    return f"{claim['namespace']}/{claim['name']}" if claim else str(volume["metadata"]["name"])
