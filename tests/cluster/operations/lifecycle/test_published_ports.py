"""The host ports that ``up`` chooses for port mappings end up in the settings."""

from unittest.mock import AsyncMock, Mock

import pytest

from minik8s.cluster.host.networking import ports
from minik8s.cluster.operations.lifecycle import relocation
from minik8s.cluster.operations.lifecycle.up import configfile
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.config import PortMapping
from tests.cluster.specs import stored_spec


@pytest.fixture(autouse=True)
def all_ports_are_free(monkeypatch):
    monkeypatch.setattr(ports, "choose", lambda preferred, taken: preferred + (preferred in taken))


def test_a_mapping_without_a_host_port_keeps_the_one_that_it_had():
    wanted = [PortMapping("tcp", "127.0.0.1", -1, "node-1", 80)]
    stored = [
        PortMapping("tcp", "127.0.0.1", 40001, "node-1", 81),
        PortMapping("tcp", "127.0.0.1", 40002, "node-1", 80),
    ]
    assert configfile._with_free_ports(wanted, stored, is_publishing=True) == stored[1:]


def test_the_chosen_port_is_named_once_the_cluster_is_up(tmp_path, monkeypatch):
    (tmp_path / "cluster.yaml").write_text("nodes: [{extraPortMappings: [{containerPort: 80, hostPort: -1}]}]")
    monkeypatch.setattr(configfile.nodes, "sync_labels_and_taints", AsyncMock())
    file = configfile.ClusterConfigFile(str(tmp_path / "cluster.yaml"))
    progress = Mock()
    options = file.fill_in(UpOptions("demo", parent=tmp_path), None, progress)
    progress.note.assert_not_called()
    file.finish(options, None, stored_spec("demo"), progress)
    progress.note.assert_called_once_with(
        f"port 80/tcp of node-1 is published at {options.config.published[0].address}:20500"
    )


def test_a_copy_leaves_the_host_ports_to_its_original():
    spec = stored_spec("copy", nodes=2)
    spec.config.published = [PortMapping("tcp", "127.0.0.1", 8080, node, 80) for node in spec.node_names]
    relocation._republish(spec, Progress(quiet=True))
    assert spec.config.published == [PortMapping("tcp", "127.0.0.1", 8081, node, 80) for node in spec.node_names]
