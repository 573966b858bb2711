"""The host ports that ``up`` chooses for port mappings end up in the settings."""

import pytest

from minik8s.cluster.host.networking import ports
from minik8s.cluster.operations.lifecycle import launcher, relocation
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.config import ClusterConfig, PortMapping
from tests.cluster.specs import stored_spec


@pytest.fixture(autouse=True)
def all_ports_are_free(monkeypatch):
    monkeypatch.setattr(ports, "choose", lambda preferred, taken: preferred + (preferred in taken))


def test_a_mapping_without_a_host_port_keeps_the_one_that_it_had():
    options = UpOptions(config=ClusterConfig.load({"published": [["tcp", "127.0.0.1", -1, "node-1", 80]]}))
    stored = [
        PortMapping("tcp", "127.0.0.1", 40001, "node-1", 81),
        PortMapping("tcp", "127.0.0.1", 40002, "node-1", 80),
    ]

    notes = launcher._choose_free_ports(options, stored, is_publishing=True)

    assert options.config.save() == {"published": [["tcp", "127.0.0.1", 40002, "node-1", 80]]}
    assert notes == ["port 80/tcp of node-1 is published at 127.0.0.1:40002"]


def test_a_copy_leaves_the_host_ports_to_its_original():
    spec = stored_spec("copy", settings={"published": [["tcp", "127.0.0.1", 8080, "node-1", 80]]})
    relocation._republish(spec, Progress(quiet=True))
    assert spec.config.save() == {"published": [["tcp", "127.0.0.1", 8081, "node-1", 80]]}
