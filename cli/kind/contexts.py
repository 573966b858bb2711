"""Keeps the cluster, user and context ``kind-NAME`` in the user's kubeconfig.

A real kind uses the same names. Our cluster entry has an extension, and entries without it are never changed.
"""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from minik8s.cluster import ClusterError
from minik8s.cluster.state import target
from minik8s.cluster.state.home import Home, root
from minik8s.cluster.state.spec import Spec
from minik8s.cluster.state.variants import Compose
from minik8s.kubeclient.config import kubeconfigfile
from minik8s.kubeclient.config.environment import kubeconfig_of
from minik8s.util.formats import yamlwriter
from minik8s.util.host import userfile


def render(name: str, home: Home, *, internal: bool = False) -> dict[str, Any]:
    """Return the administrator's kubeconfig, with kind's names."""
    target.require_own_server(str(home.path))
    key = f"kind-{name}"
    own = kubeconfigfile.read(str(home.own_kubeconfig))
    cluster = own["clusters"][0]["cluster"] | {"extensions": [_extension()]}
    if internal:
        spec = Spec.load(home)
        if isinstance(spec.layout, Compose):
            raise ClusterError("--internal does not go with Compose: pods use https://kubernetes.default.svc")
        of_a_node = kubeconfigfile.read(str(home.kubeconfigs / f"proxy-{spec.node_names[0]}"))
        cluster["server"] = of_a_node["clusters"][0]["cluster"]["server"]
    return own | kubeconfig_of(key, cluster, own["users"][0]["user"])


def check_free(name: str, explicit: str) -> None:
    """Raise ClusterError if a kubeconfig has another cluster's entries of this name."""
    key = f"kind-{name}"
    for path in _paths(explicit):
        document = _read(path)
        names = [entry["name"] for section in kubeconfigfile.SECTIONS for entry in document.get(section) or []]
        if key in names and not _is_ours(document, key):
            raise ClusterError(
                f'"{key}" in {path} belongs to another cluster, such as a real kind\'s: '
                "delete that one, or choose another --name or --kubeconfig"
            )


def export(name: str, home: Home, explicit: str, *, internal: bool = False) -> None:
    """Merge the entries into the first kubeconfig that exists, else the last, and select the context."""
    content = render(name, home, internal=internal)
    key = content["current-context"]
    paths = _paths(explicit)
    with _editing(next(filter(os.path.isfile, paths), paths[-1])) as document:
        check_free(name, explicit)
        _drop(document, key)
        for section in kubeconfigfile.SECTIONS:
            document[section] += content[section]
        document.update({"apiVersion": "v1", "kind": "Config", "current-context": key})
    print(f'Set kubectl context to "{key}"')


def remove(name: str, explicit: str) -> None:
    key = f"kind-{name}"
    for path in filter(os.path.isfile, _paths(explicit)):
        if _is_ours(_read(path), key):
            with _editing(path) as document:
                _drop(document, key)


def _extension() -> dict[str, Any]:
    return {"name": "minik8s", "extension": {"home": str(root())}}


def _is_ours(document: dict[str, Any], key: str) -> bool:
    clusters = [entry["cluster"] for entry in document.get("clusters") or [] if entry["name"] == key]
    return any(_extension() in (cluster.get("extensions") or []) for cluster in clusters)


def _drop(document: dict[str, Any], key: str) -> None:
    for section in kubeconfigfile.SECTIONS:
        document[section] = [entry for entry in document.get(section) or [] if entry["name"] != key]
    if document.get("current-context") == key:
        document["current-context"] = ""


def _paths(explicit: str) -> list[Path]:
    listed = [explicit] if explicit else os.environ.get("KUBECONFIG", "").split(os.pathsep)
    return [Path(path) for path in listed if path] or [Path.home() / ".kube" / "config"]


def _read(path: Path) -> dict[str, Any]:
    if not path.exists():
        return {}
    if not path.is_file():
        raise ClusterError(f"the kubeconfig {path} is not a regular file")
    return kubeconfigfile.read(str(path))


@contextlib.contextmanager
def _editing(path: Path) -> Iterator[dict[str, Any]]:
    """Yield a kubeconfig and write it back, holding the lock file that kubectl and kind use."""
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    try:
        with userfile.locked(path):
            document = _read(path)
            yield document
            userfile.write(path, yamlwriter.dump(document).encode())
    except userfile.EditError as error:
        raise ClusterError(str(error)) from None
