"""Copies one context of the user's kubeconfig to its own file, so that every client finds only that cluster."""

import os
from pathlib import Path

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import write
from minik8s.componentbase.auth.kubeconfig import merged


def kubeconfig(context: str, folder: Path) -> Path:
    """Write a kubeconfig with only this context into ``folder`` and return its path. Raises ClusterError if the context
    is unknown.
    """
    paths = [path for path in os.environ.get("KUBECONFIG", "").split(os.pathsep) if path]
    paths = paths or [os.path.expanduser("~/.kube/config")]
    config = merged([path for path in paths if os.path.exists(path)])
    contexts = {entry["name"]: entry for entry in config["contexts"]}
    if context not in contexts:
        raise ClusterError(f"your kubeconfig has no context {context!r} (it has: {', '.join(contexts) or 'none'})")
    selected = contexts[context]["context"]
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": context,
        "contexts": [contexts[context]],
        "clusters": [entry for entry in config["clusters"] if entry["name"] == selected["cluster"]],
        "users": [entry for entry in config["users"] if entry["name"] == selected.get("user")],
    }
    target = folder / "kubeconfig"
    write(target, orjson.dumps(document))
    return target
