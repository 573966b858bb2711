"""The authentication ConfigMap that the API server publishes for other servers."""

import datetime
from pathlib import Path

import pytest

from minik8s.apiserver.bootstrap import authorities, names
from tests.apiserver.conftest import Api
from tests.apiserver.harness import ApiServer, Pki


async def test_client_cas_are_published_for_extension_api_servers(api: Api, server: ApiServer, proxy_pki: Pki) -> None:
    """Upstream's components read it with ``--authentication-kubeconfig``."""
    published = await api.get("/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication")
    assert published["data"] == {
        "client-ca-file": server.pki.ca.read_text(),
        "requestheader-client-ca-file": proxy_pki.ca.read_text(),
        "requestheader-allowed-names": '["front-proxy-client"]',
        "requestheader-username-headers": '["X-Remote-User"]',
        "requestheader-uid-headers": '["X-Remote-Uid"]',
        "requestheader-group-headers": '["X-Remote-Group"]',
        "requestheader-extra-headers-prefix": '["X-Remote-Extra-"]',
    }


def test_front_proxy_names_of_several_servers_are_merged() -> None:
    assert names('["a", "b"]', '["b","c"]') == '["a","b","c"]'
    for rubbish in ("", "{", "{}", "[1]"):
        assert names(rubbish, '["b"]') == '["b"]'


def test_cas_of_several_servers_are_merged_until_they_expire(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    ours, theirs = (Pki(tmp_path / name).ca.read_text() for name in ("ours", "theirs"))
    monkeypatch.setattr(Pki, "lifetime", datetime.timedelta(minutes=-1))
    old = Pki(tmp_path / "old").ca.read_text()
    assert authorities("", ours) == ours
    assert authorities(ours, ours) == ours
    assert authorities(old + ours + theirs, ours) == theirs + ours
