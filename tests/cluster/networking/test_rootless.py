"""Choices for the cluster of a user without root; ``tests/e2e/test_rootless.py`` runs some."""

from minik8s.cluster.networking import rootless
from minik8s.cluster.spec import Spec


def test_ports_inside_avoid_those_that_the_machine_had_left() -> None:
    """Another cluster of the user has 2379 of the machine, so this one's store got the next, which its peers were to have."""
    spec = Spec("demo", rootless=True, ports={"etcd-0/client": 2380})
    for endpoint, preferred in spec.preferred_ports().items():
        if not rootless.is_reached_outside(endpoint):
            rootless.choose_port(spec, endpoint, preferred)
    assert (spec.port("etcd-0/peer"), spec.port("etcd-0/metrics"), spec.port("scheduler")) == (2381, 2382, 10259)
    assert len(set(spec.ports.values())) == len(spec.ports)
    before = dict(spec.ports)
    rootless.choose_port(spec, "etcd-0/peer", 2380)
    assert spec.ports == before, "peers know each other by it"
