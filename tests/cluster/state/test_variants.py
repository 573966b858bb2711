"""The role, the store, the layout and the network that a stored ``cluster.json`` describes."""

import pytest

from minik8s.cluster.state import variants
from minik8s.cluster.state.spec import Spec

WORKER = {"server": "https://192.0.2.1:6443", "first": "192.0.2.1", "address": "192.0.2.2", "pods": "", "dns": ""}
CONTROL_PLANE = WORKER | {"members": "etcd-0=https://192.0.2.1:2380"}


def stored(settings) -> Spec:
    return Spec.from_dict({"name": "a", "settings": settings})


@pytest.mark.parametrize(
    ("settings", "role", "peer_host", "members"),
    [
        ({}, variants.Standalone, "127.0.0.1", ["etcd-0"]),
        ({"machines": True}, variants.Origin, "127.0.0.1", ["etcd-0"]),
        ({"machines": True, "store": "192.0.2.1"}, variants.Origin, "192.0.2.1", ["etcd-0"]),
        ({"joined": WORKER}, variants.Worker, "192.0.2.2", []),
        ({"joined": CONTROL_PLANE, "names": ["b"]}, variants.JoinedControlPlane, "192.0.2.2", ["etcd-b"]),
    ],
)
def test_the_role_decides_this_machines_store_members(settings, role, peer_host, members):
    spec = stored(settings)
    assert (type(spec.role), spec.role.peer_host, spec.store.members) == (role, peer_host, members)


def test_a_control_plane_with_an_external_etcd_has_no_member():
    store = stored({"joined": CONTROL_PLANE, "store-elsewhere": {"etcd_servers": "http://a,http://b"}}).store
    assert (type(store), store.members, store.external_urls) == (variants.ExternalStore, [], ["http://a", "http://b"])


@pytest.mark.parametrize(
    ("settings", "layout"),
    [({}, variants.Processes), ({"layout": "kubeadm"}, variants.Kubeadm), ({"compose": {}}, variants.Compose)],
)
def test_the_layout_follows_the_settings_and_is_not_stored(settings, layout):
    spec = stored({})
    assert type(spec.layout) is variants.Processes
    spec.config.assign(settings)
    assert type(spec.layout) is layout
    assert not {"role", "store", "layout"} & spec.as_dict().keys()


@pytest.mark.parametrize(
    ("fields", "network"),
    [
        ({}, variants.HostBridge),
        ({"rootless": True}, variants.Rootless),
        ({"bridged": False}, variants.SharedNetwork),
        ({"bridged": False, "settings": {"joined": WORKER}}, variants.MachineNetwork),
        ({"bridged": False, "settings": {"compose": {}}}, variants.ComposeNetwork),
    ],
)
def test_the_network_is_stored_in_the_fields_of_earlier_releases(fields, network):
    spec = Spec.from_dict({"name": "a", **fields})
    assert type(spec.network) is network
    assert Spec("a", network=network(), config=spec.config).as_dict() == spec.as_dict()


def test_a_joined_role_writes_to_the_spec():
    spec = stored({"joined": CONTROL_PLANE | {"store": "https://192.0.2.1:2379"}})
    assert spec.role.promoter_url == "https://192.0.2.1:2379"
    spec.config.part_from_others(keeps_address=True)
    spec.joined.address = "192.0.2.3"
    assert spec.config.save() == {"joined": CONTROL_PLANE | {"address": "192.0.2.3", "votes": True}}
