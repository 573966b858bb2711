"""The typed view of the settings in ``cluster.json``."""

from minik8s.cluster.state.config import ClusterConfig, PortMapping, Setting
from minik8s.cluster.state.settings import Settings
from minik8s.cluster.state.spec import Spec

SETTINGS = {name: setting for name, setting in vars(ClusterConfig).items() if isinstance(setting, Setting)}


def test_every_stored_key_has_one_attribute():
    assert sorted(setting.key for setting in SETTINGS.values()) == sorted(Settings.__annotations__)


def test_reading_a_default_stores_nothing():
    spec = Spec("a")
    defaults = {name: value for name in SETTINGS if (value := getattr(spec.config, name))}
    assert defaults == {"proxy_mode": "iptables", "validity": 365 * 86_400, "ingress_stand_in": True}
    assert spec.as_dict()["settings"] == {}


def test_values_are_stored_under_the_keys_of_earlier_releases():
    spec = Spec("a", settings={"subnet": "10.1.0.0/16", "of-a-later-release": 1})
    mapping = PortMapping("tcp", "127.0.0.1", 8080, "node-1", 80)
    spec.config.published = [mapping]
    spec.config.ingress_stand_in = False
    del spec.config.subnet
    del spec.config.pod_subnet

    assert spec.config.published == [mapping]
    assert spec.as_dict()["settings"] == {
        "of-a-later-release": 1,
        "published": [["tcp", "127.0.0.1", 8080, "node-1", 80]],
        "ingress-stand-in": False,
    }


def test_a_selection_puts_changed_and_added_settings_back():
    before = ClusterConfig({"hosts": ["a"], "dual": True})
    config = before | ClusterConfig({"hosts": [], "flags": {}})
    assert (config.hosts, config.gives_flags, before.gives_flags) == ([], True, False)
    config.assign(before.select(config.keys()))
    assert config == before
