"""Mirrors, authorities and logins from the files that containerd and Docker have."""

import base64
import json
from pathlib import Path

import pytest

from minik8s.kubelet.cri.api import RuntimeServiceError
from minik8s.kubelet.images import hosts
from minik8s.kubelet.images.reference import parse

HOSTS = """
server = "https://registry.example"
ca = "own.crt"

[host."https://mirror.example:5000"]
  capabilities = ["pull", "resolve"]
  ca = ["/etc/ca.crt", "near.crt"]
  client = [["a.cert", "a.key"]]
  [host."https://mirror.example:5000".header]
    x-team = ["shop"]

[host."http://other.example/api"]
  override_path = true
  skip_verify = true

[host."https://push.example"]
  capabilities = ["push"]
"""


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(hosts, "CERTIFICATES", (str(tmp_path),))
    monkeypatch.setattr(hosts, "LOGINS", (str(tmp_path / "config.json"),))
    return tmp_path


def test_mirrors_come_in_the_order_of_the_file_and_the_registry_last(folder: Path) -> None:
    (folder / "registry.example").mkdir()
    (folder / "registry.example" / "hosts.toml").write_text(HOSTS)
    (first, second), own = hosts.servers(parse("registry.example/app"))
    assert (first.url, second.url) == ("https://mirror.example:5000/v2", "http://other.example/api")
    place = folder / "registry.example"
    assert first.authorities == ("/etc/ca.crt", str(place / "near.crt"))
    assert first.client == ((str(place / "a.cert"), str(place / "a.key")),)
    assert (first.headers, first.verify, second.verify) == ({"x-team": "shop"}, True, False)
    assert own is not None
    assert (own.url, own.mirror, own.authorities) == ("https://registry.example/v2", False, (str(place / "own.crt"),))


@pytest.mark.parametrize("name", ["registry.example:5000", "registry.example_5000_", "_default"])
def test_certificate_directory_works_without_hosts_toml(folder: Path, name: str) -> None:
    (folder / name).mkdir()
    for file in ("ca.crt", "client.cert", "client.key"):
        (folder / name / file).touch()
    mirrors, own = hosts.servers(parse("registry.example:5000/app"))
    assert mirrors == []
    assert own is not None
    assert own.url == "https://registry.example:5000/v2"
    assert own.authorities == (str(folder / name / "ca.crt"),)
    assert own.client == ((str(folder / name / "client.cert"), str(folder / name / "client.key")),)
    with pytest.raises(RuntimeServiceError, match=r"certificates for https://registry.example:5000/v2 cannot be used"):
        own.tls()


def test_unconfigured_registry_has_no_mirrors(folder: Path) -> None:
    assert hosts.servers(parse("registry.example/app")) == ([], None)
    assert hosts.login("registry.example") is None


@pytest.mark.parametrize("text", ["[", "host = 1", '[host."https://a"]\nca = 1'])
def test_error_names_an_invalid_hosts_toml(folder: Path, text: str) -> None:
    (folder / "docker.io").mkdir()
    (folder / "docker.io" / "hosts.toml").write_text(text)
    with pytest.raises(RuntimeServiceError, match=r"docker.io/hosts.toml cannot be used"):
        hosts.servers(parse("nginx"))


def test_credentials_are_read_from_the_docker_config(folder: Path) -> None:
    entry = {"auth": base64.b64encode(b"me:pa:ss").decode()}
    auths = {"https://index.docker.io/v1/": entry, "registry.example:5000": entry, "helped.example": {}}
    (folder / "config.json").write_text(json.dumps({"auths": auths, "credsStore": "desktop"}))
    wanted = {"username": "me", "password": "pa:ss"}
    assert hosts.login("docker.io") == hosts.login("registry.example:5000") == wanted
    assert hosts.login("helped.example") is None
    (folder / "config.json").write_text('{"auths": [1]}')
    assert hosts.login("docker.io") is None
