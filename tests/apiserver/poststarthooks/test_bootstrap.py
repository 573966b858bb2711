"""The objects that API servers create at their start, such as the authentication ConfigMap."""

import datetime
from pathlib import Path
from unittest import mock

import pytest

from minik8s.apimachinery import errors, resources
from minik8s.apiserver.endpoint import Endpoint
from minik8s.apiserver.handlers import commit
from minik8s.apiserver.handlers.ensure import ensure
from minik8s.apiserver.poststarthooks.bootstrap import authorities, names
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


async def test_taken_address_is_an_error_unless_another_server_created_the_same_service(monkeypatch) -> None:
    service = {"metadata": {"name": "kubernetes", "namespace": "default"}}
    taken = errors.invalid_value("spec.clusterIPs", ["10.96.0.1"], "provided IP is already allocated")
    refusal = errors.invalid(resources.lookup("", "v1", "services"), "kubernetes", [taken])
    monkeypatch.setattr(commit, "create", mock.AsyncMock(side_effect=refusal))
    endpoint = mock.Mock(Endpoint, cache=mock.Mock(get=lambda key: None), strategy=mock.Mock())

    endpoint.read_from_store.return_value = (service, 2)
    await ensure(endpoint, service)

    endpoint.read_from_store.return_value = None
    with pytest.raises(errors.StatusError, match="already allocated"):
        await ensure(endpoint, service)
