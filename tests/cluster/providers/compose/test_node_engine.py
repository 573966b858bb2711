"""A node's container on an engine that is not Docker."""

from unittest.mock import Mock

import pytest

from minik8s.cluster.providers.compose import node
from minik8s.cluster.providers.compose.containers import SERVICE


def test_a_node_on_podman_says_in_one_line_that_compose_needs_docker(monkeypatch):
    monkeypatch.setattr(node, "services", lambda api, node: [{"Id": "1", "Labels": {SERVICE: "etcd-0"}}])
    api = Mock(version=lambda: {"Components": [{"Name": "Podman Engine"}]})
    with pytest.raises(SystemExit, match="Compose needs Docker, and this engine is Podman Engine"):
        node._rejoin(api, {"Id": "2", "Config": {"Labels": {SERVICE: "node-1"}}})
