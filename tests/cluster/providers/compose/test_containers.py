import pytest
from docker.errors import NotFound

from minik8s.cluster.providers.compose import containers


def test_directory_in_place_of_the_socket_names_the_setting(tmp_path, monkeypatch):
    """Docker creates a missing bind source as a directory."""
    monkeypatch.setattr(containers, "ENGINE", f"unix://{tmp_path}")
    with pytest.raises(OSError, match="set MK8S_DOCKER_SOCKET"), containers.engine() as api:
        containers.host_path(api, "/pods")


class Engine:
    """Has containers by name, newest first, and counts the entries that it has listed."""

    def __init__(self, *names):
        self.names = list(names)
        self.status = "running"
        self.entries_listed = 0

    def containers(self, filters, **_):
        end = self.names.index(self.inspect_container(filters["since"])["Id"]) if "since" in filters else None
        self.entries_listed += len(self.names[:end])
        return [{"Id": name} for name in self.names[:end]]

    def inspect_container(self, name):
        if name not in self.names:
            raise NotFound(name)
        config = {"Labels": {containers.SERVICE: name.partition("-")[0]}}
        return {"Id": name, "Name": name, "Config": config, "State": {"Status": self.status}}

    def services(self):
        return {each["Id"]: each["State"]["Status"] for each in containers.inspect_services(self, "p").values()}


def test_services_are_current_but_listed_again_only_when_one_comes_or_goes(monkeypatch):
    monkeypatch.setattr(containers, "_lists", {})
    monkeypatch.setattr(containers, "_LIST_SECONDS", 3600)
    engine = Engine("b", "a")
    assert engine.services() == {"a": "running", "b": "running"}
    engine.status = "paused"
    assert engine.services() == {"a": "paused", "b": "paused"}
    assert engine.entries_listed == 2
    for names in ("cba", "ca", "a", ""):
        engine.names = list(names)
        assert engine.services().keys() == set(names)


@pytest.mark.parametrize("names", [("a", "a-dev"), ("a-dev", "a")])
def test_stand_in_hides_its_service_whichever_the_clock_calls_newer(names, monkeypatch):
    monkeypatch.setattr(containers, "_lists", {})
    assert list(Engine(*names).services()) == ["a-dev"]
