"""The patch that the dashboard's editor sends."""

from minik8s.cli.dashboard.editing import _patch
from minik8s.cli.resource import patching


def service(*ports):
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "dns"}, "spec": {"ports": list(ports)}}


def test_a_port_is_added_changed_or_removed_beside_its_twin():
    tcp = {"port": 53, "protocol": "TCP"}
    udp = {"port": 53, "protocol": "UDP"}
    both = service(tcp, udp)
    for opened, edited in [(service(tcp), both), (both, service(tcp, {**udp, "targetPort": 1})), (both, service(tcp))]:
        assert patching.apply(opened, *_patch(opened, edited)) == edited
