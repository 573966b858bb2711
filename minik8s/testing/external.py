"""Copies one context of the user's kubeconfig to its own file, so that every client finds only that cluster."""

import os
from pathlib import Path

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.home import write
from minik8s.componentbase.auth.kubeconfig import merged


def kubeconfig(context: str, folder: Path) -> Path:
    """Write a kubeconfig with only this context into ``folder`` and return its path. Raises ClusterError if the context
    is unknown.
    """
    paths = [path for path in os.environ.get("KUBECONFIG", "").split(os.pathsep) if path]
    whole = merged([path for path in paths or [os.path.expanduser("~/.kube/config")] if os.path.exists(path)])
    known = {entry["name"]: entry for entry in whole["contexts"]}
    if context not in known:
        raise ClusterError(f"your kubeconfig has no context {context!r} (it has: {', '.join(known) or 'none'})")
    chosen = known[context]["context"]
    document = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": context,
        "contexts": [known[context]],
        "clusters": [entry for entry in whole["clusters"] if entry["name"] == chosen["cluster"]],
        "users": [entry for entry in whole["users"] if entry["name"] == chosen.get("user")],
    }
    target = folder / "kubeconfig"
    write(target, orjson.dumps(document))
    return target
