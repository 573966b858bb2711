"""Builds network policies."""

from typing import Any

from tests.apiserver.registry.made import Object


def network_policy(**spec: Any) -> Object:
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "deny", "namespace": "default"},
        "spec": {"podSelector": {}, **spec},
    }
