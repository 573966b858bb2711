"""Port selection for rootless clusters. ``tests/e2e/test_rootless.py`` runs real ones."""

from minik8s.cluster.host.networking import rootless
from tests.cluster.specs import stored_spec


def test_internal_ports_avoid_the_ports_chosen_on_the_host() -> None:
    """Port 2379 was taken on the host, so the store's client port became 2380, the default peer port."""
    spec = stored_spec("demo", rootless=True, ports={"etcd-0/client": 2380})
    for endpoint, preferred in spec.preferred_ports().items():
        if not rootless.is_reached_outside(endpoint):
            rootless.choose_port(spec, endpoint, preferred)
    assert (spec.port("etcd-0/peer"), spec.port("etcd-0/metrics"), spec.port("scheduler")) == (2381, 2382, 10259)
    assert len(set(spec.ports.values())) == len(spec.ports)
    before = dict(spec.ports)
    rootless.choose_port(spec, "etcd-0/peer", 2380)
    assert spec.ports == before, "peers know each other by it"
