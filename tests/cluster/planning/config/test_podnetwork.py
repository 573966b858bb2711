"""``networking.podSubnet`` and ``disableDefaultCNI``, from the file to the plan and the check for a free range."""

from ipaddress import ip_network

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.host.networking import network, podsubnet
from minik8s.cluster.planning.config import podnetwork
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from minik8s.util.linux.rtnetlink import BOOT, Route
from tests.cluster.planning.config.files import read
from tests.cluster.specs import stored_spec


def converted(folder, text, stored=None):
    notes = []
    return podnetwork.settings(read(folder, text)[0], stored, notes.append).save(), notes


@pytest.mark.parametrize(
    ("networking", "expected"),
    [
        ("", {}),
        ("podSubnet: 10.9.1.0/16", {"pod-subnet": "10.9.0.0/16"}),
        ("podSubnet: 'fd00::/56,10.9.0.0/16'", {"pod-subnet": "10.9.0.0/16"}),
        ("disableDefaultCNI: true", {"pod-subnet": "10.244.0.0/16", "own-cni": True}),
    ],
)
def test_new_cluster_gets_the_files_pod_network(tmp_path, networking, expected):
    assert converted(tmp_path, f"networking: {{{networking}}}")[0] == expected


def test_existing_cluster_keeps_its_pod_network_and_says_so(tmp_path):
    text = "networking: {podSubnet: 10.9.0.0/16, disableDefaultCNI: true}"
    settings, (about_range, about_plugin) = converted(tmp_path, text, Spec("old"))
    assert settings == {}
    assert "created with 10.64.128.0/17" in about_range
    assert "disableDefaultCNI cannot change" in about_plugin
    assert converted(tmp_path, text, stored_spec("same", settings=converted(tmp_path, text)[0])) == ({}, [])


@pytest.mark.parametrize(
    ("cidr", "error"),
    [
        ("pods", "does not appear to be"),
        ("fd00::/56", "give one IPv4 range"),
        ("10.9.0.0/25", "from 8 to 24"),
        ("127.0.0.0/16", "no addresses that pods can use"),
        ("10.9.0.0/24", "too small for 2 nodes"),
    ],
)
def test_unusable_range_is_refused(tmp_path, cidr, error):
    with pytest.raises(ClusterError, match=error):
        converted(tmp_path, f"{{networking: {{podSubnet: '{cidr}'}}, nodes: [{{}}, {{}}]}}")


@pytest.mark.parametrize(
    ("cidr", "error"),
    [
        ("10.244.8.0/22", "in use by cluster first in "),
        ("10.65.0.0/16", "in use by cluster first in "),
        ("192.168.0.0/16", "overlaps the route to 192.168.1.0/24 on wlan0"),
        ("10.64.0.0/16", "which has the nodes"),
    ],
)
def test_range_in_use_is_refused_with_its_user(tmp_path, monkeypatch, cidr, error):
    first = Home("first", tmp_path)
    first.create()
    stored_spec("first", slot=1, settings={"pod-subnet": "10.244.0.0/16"}).save(first)
    lan = Route(ip_network("192.168.1.0/24"), None, 2, BOOT)
    monkeypatch.setattr(network, "all_links", lambda: {"mk8s1": {"ifalias": str(first.path)}, "wlan0": {}})
    monkeypatch.setattr(network, "foreign_routes", lambda owner: [(lan, "wlan0")])
    with pytest.raises(ClusterError, match=error):
        podsubnet.check_free(stored_spec("second", settings={"pod-subnet": cidr}), "/second")
    podsubnet.check_free(stored_spec("second", rootless=True, settings={"pod-subnet": "10.244.0.0/16"}), "/second")
