"""The typed model of a cluster's settings, and its stored form."""

import pytest

from minik8s.cluster.state.config import ClusterConfig, PortMapping
from minik8s.cluster.state.spec import Spec

JOINED = {"server": "https://192.0.2.1:6443", "first": "192.0.2.1", "address": "192.0.2.2", "pods": "", "dns": ""}
TUNNEL = {"key": "k", "port": 51820, "network": "10.64.129.0/24", "address": "10.64.129.1"}
#: Every key that 0.7.0 reads.
STORED = {
    "names": ["a"], "removed": ["b"], "nodes": {"a": {"labels": {}}}, "fault-injection": True, "flags": {},
    "file-versions": {"--f=/a": "1"}, "replaced-flags": ["v"], "published": [["tcp", "127.0.0.1", 8080, "a", 80]],
    "proxy": "nftables", "hosts": ["h"], "validity": 60, "snapshots": {"keep": 2}, "subnet": "172.30.0.0/16",
    "pod-subnet": "10.244.0.0/16", "service-subnet": "10.96.0.0/16", "service-subnet6": "fd00::/112", "own-cni": True,
    "dual": False, "ingress-stand-in": False, "ingress-trusted-proxies": ["10.0.0.0/8"], "publish-services": True,
    "disabled-addons": ["dns"], "machines": True, "wireguard": True, "store": "192.0.2.1", "synced": {},
    "store-elsewhere": {"etcd_servers": "x"}, "hollow": {}, "upstream": {"apiserver": "/a"}, "layout": "kubeadm",
    "addon-pods": True, "kind": {"name": "k"}, "compose": {"A": "b"}, "joined": JOINED,
}  # fmt: skip


def test_every_stored_key_has_one_attribute():
    later = {"registry": True, "registry-host": "kind-registry", "registry-program": "/bin/registry"}
    later |= {"registry-refuses-deletion": True, "open-registry": True}
    config = ClusterConfig.load(STORED | later)
    assert config.given() == set(ClusterConfig.__annotations__) - {"unknown"}
    assert config.published == [PortMapping("tcp", "127.0.0.1", 8080, "a", 80)]
    assert (config.node_names, config.store_address, config.joined.seed_address) == (["a"], "192.0.2.1", "192.0.2.1")


@pytest.mark.parametrize(
    "settings",
    [
        {},
        STORED,
        {"joined": JOINED | {"members": ""}},
        {"joined": JOINED | {"members": "a=b", "store": "https://192.0.2.1:2379", "votes": True, "wireguard": TUNNEL}},
        {"of-a-later-release": 1, "unknown": 2, "joined": JOINED | {"of-a-later-release": 3}},
    ],
)
def test_a_spec_is_saved_as_it_was_loaded(settings):
    stored = {
        "name": "a", "nodes": 1, "etcd": 1, "apiservers": 1, "runtime": "native", "endpoint": "", "bridged": False,
        "slot": 0, "ports": {}, "settings": settings, "rootless": False, "iptables": True, "nftables": False,
        "of-a-later-release": 4,
    }  # fmt: skip
    assert Spec.from_dict(stored).as_dict() == stored


def test_the_further_nodes_of_a_port_are_stored_apart_and_go_with_it():
    config = ClusterConfig(published=[PortMapping("tcp", "127.0.0.1", 8080, node, 80) for node in "ab"])
    stored = config.save()
    assert stored["published"] == STORED["published"]  # which is all that 0.7.0 reads
    assert ClusterConfig.load(stored) == config
    changed = {"published": [["tcp", "127.0.0.1", 8081, "a", 80]]}
    assert ClusterConfig.load(stored | changed).save() == changed


def test_a_default_is_not_stored():
    config = ClusterConfig(subnet="10.1.0.0/16")
    del config.subnet
    del config.pod_subnet
    defaults = {name: value for name in ClusterConfig.__annotations__ if (value := getattr(config, name))}
    assert defaults == {
        "proxy_mode": "iptables",
        "validity": 365 * 86_400,
        "ingress_stand_in": True,
        "registry_host": "localhost",
    }
    assert config.save() == {}


def test_a_misspelt_setting_is_an_error():
    with pytest.raises(AttributeError, match="host"):
        ClusterConfig(host=["a"])


def test_a_selection_puts_changed_and_added_settings_back():
    before = ClusterConfig(hosts=["a"], dual=True)
    config = before | ClusterConfig(hosts=[], flags={})
    assert (config.hosts, config.gives_flags, before.gives_flags) == ([], True, False)
    config.assign(before.select(config.save()))
    assert config == before
