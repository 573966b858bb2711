"""One context of the user's kubeconfig in a file of its own, so that every program and library finds that cluster and no other."""

import os
from pathlib import Path

import orjson

from minik8s.cluster import ClusterError
from minik8s.cluster.home import write
from minik8s.componentbase.kubeconfig import merged


def kubeconfig(context: str, folder: Path) -> Path:
    """The file. ClusterError when no kubeconfig has the context."""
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
