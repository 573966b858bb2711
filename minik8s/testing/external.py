"""Copies one context of the user's kubeconfig to its own file, so that every client finds only that cluster."""

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from minik8s.kubeclient.config.environment import ORIGINAL_KUBECONFIG
from minik8s.kubeclient.config.kubeconfigfile import merged
from minik8s.util.errors import ClusterError
from minik8s.util.host import statefile


def files(variables: Mapping[str, str] = os.environ) -> list[str]:
    """List the kubeconfig files that kubectl reads in an environment."""
    listed = [path for path in variables.get("KUBECONFIG", "").split(os.pathsep) if path]
    return listed or [os.path.expanduser("~/.kube/config")]


def load(paths: list[str]) -> dict[str, Any]:
    """Merge those of the kubeconfig files that exist."""
    return merged([path for path in paths if os.path.exists(path)])


def kubeconfig(context: str, folder: Path) -> Path:
    """Write a kubeconfig with only this context into ``folder`` and return its path. Raises ClusterError if the context
    is unknown.
    """
    config = load(files())
    is_defined = any(entry["name"] == context for entry in config["contexts"])
    if not is_defined and (original := os.environ.get(ORIGINAL_KUBECONFIG)):
        config = load(original.split(os.pathsep))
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
    statefile.write(target, json.dumps(document, default=str).encode(), mode=0o600, durable=False)
    return target
