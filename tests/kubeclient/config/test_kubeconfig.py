import base64
import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from minik8s.kubeclient import Client
from minik8s.kubeclient.config.kubeconfig import Config
from minik8s.kubeclient.config.kubeconfigfile import ConfigError


def kubeconfig(folder: Path, *, cluster: Any = None, user: Any = None, name: str = "config") -> str:
    document = {
        "current-context": "main",
        "contexts": [
            {"name": "main", "context": {"cluster": "c", "user": "u", "namespace": "shop"}},
            {"name": "other", "context": {"cluster": "missing", "user": "u"}},
        ],
        "clusters": [{"name": "c", "cluster": cluster or {"server": "https://127.0.0.1:6443/"}}],
        "users": [{"name": "u", "user": user or {}}],
    }
    path = folder / name
    path.write_text(yaml.safe_dump(document))
    return str(path)


def test_the_current_context_names_server_user_and_namespace(tmp_path: Path) -> None:
    user = {"token": "secret"}
    config = Config.load(kubeconfig(tmp_path, user=user))
    assert (config.server, config.namespace, config.bearer_token()) == ("https://127.0.0.1:6443", "shop", "secret")


def test_key_material_comes_inline_or_from_files_beside_the_kubeconfig(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_bytes(b"CA")
    cluster = {"server": "https://x", "certificate-authority": "ca.pem"}
    user = {
        "client-certificate-data": base64.b64encode(b"CERT").decode(),
        "client-key-data": base64.b64encode(b"KEY").decode(),
    }
    config = Config.load(kubeconfig(tmp_path, cluster=cluster, user=user))
    assert (config.ca, config.cert, config.key) == (b"CA", b"CERT", b"KEY")


def test_a_token_file_is_read_at_every_use(tmp_path: Path) -> None:
    token = tmp_path / "token"
    token.write_text("one\n")
    config = Config.load(kubeconfig(tmp_path, user={"tokenFile": "token"}))
    assert config.bearer_token() == "one"
    token.write_text("two\n")
    assert config.bearer_token() == "two"


def test_the_environment_variable_may_list_several_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path}/absent:{kubeconfig(tmp_path)}")
    assert Config.load().namespace == "shop"


def test_several_kubeconfig_files_are_merged(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "second").mkdir()
    (tmp_path / "second/token").write_text("secret")
    entries = {
        "clusters": [
            {"name": "far", "cluster": {"server": "https://far"}},
            {"name": "c", "cluster": {"server": "https://no"}},
        ],
        "users": [{"name": "me", "user": {"tokenFile": "token"}}],
        "contexts": [{"name": "far", "context": {"cluster": "far", "user": "me"}}],
    }
    (tmp_path / "second/config").write_text(json.dumps({**entries, "current-context": "far"}))
    first = kubeconfig(tmp_path)
    monkeypatch.setenv("KUBECONFIG", f"{first}:{tmp_path}/second/config")
    assert Config.load().server == Config.load(first).server
    config = Config.load(context="far")
    assert (config.server, config.bearer_token()) == ("https://far", "secret")
    assert Config.load(cluster="far").server == "https://far"


@pytest.mark.parametrize(
    ("context", "what"),
    [("nowhere", "not found for specified context: nowhere"), ("other", 'no server found for cluster "missing"')],
)
def test_missing_kubeconfig_entry_is_named_in_the_error(tmp_path: Path, context: str, what: str) -> None:
    with pytest.raises(ConfigError, match=what):
        Config.load(kubeconfig(tmp_path), context)


def test_kubeconfig_with_invalid_yaml_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "bad").write_text("a: [")
    with pytest.raises(ConfigError, match="is not YAML"):
        Config.load(str(tmp_path / "bad"))


def test_the_error_for_a_missing_kubeconfig_suggests_a_fix(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    with pytest.raises(ConfigError, match="--kubeconfig"):
        Config.load()


def test_impersonation_settings_become_request_headers(tmp_path: Path) -> None:
    groups = [f"group-{number}" for number in range(40)]
    user = {"as": "Zoë", "as-uid": "7", "as-groups": groups, "as-user-extra": {"a.io/b": ["1", "2"]}}
    headers = Config.load(kubeconfig(tmp_path, user={**user, "username": "a", "password": "b"})).identity_headers()
    assert [(name.lower(), value.encode("latin-1").decode()) for name, value in headers.items()] == [
        ("impersonate-user", "Zoë"),
        ("impersonate-uid", "7"),
        *(("impersonate-group", group) for group in groups),
        *(("impersonate-extra-a.io%2fb", value) for value in "12"),
        ("authorization", "Basic YTpi"),
    ]


def test_an_exec_plugin_beside_the_kubeconfig_may_give_a_certificate(tmp_path: Path) -> None:
    answer = json.dumps({"status": {"clientCertificateData": "-----CERT", "clientKeyData": "-----KEY"}})
    (tmp_path / "login").write_text(f"#!/bin/sh\necho '{answer}'\n")
    (tmp_path / "login").chmod(0o700)
    config = Config.load(kubeconfig(tmp_path, user={"exec": {"command": "./login", "interactiveMode": "Never"}}))
    assert (config.cert, config.key) == (b"-----CERT", b"-----KEY")
    unused = {"command": "false", "interactiveMode": "Never"}
    assert Config.load(kubeconfig(tmp_path, user={"exec": unused, "token": "t"})).token == "t"


@pytest.mark.parametrize(
    ("cluster", "user", "cause"),
    [
        ({"certificate-authority-data": "DATA+OMITTED"}, {}, "redacted by 'config view'"),
        ({"certificate-authority-data": "#"}, {}, "certificate-authority-data is not valid base64"),
        ({"certificate-authority-data": "QQ==", "certificate-authority": "ca"}, {}, "both set"),
        ({"certificate-authority-data": "QQ==", "insecure-skip-tls-verify": True}, {}, "cannot be combined"),
        ({"insecure-skip-tls-verify": "false"}, {}, r"line \d+: clusters\[0\].cluster.insecure.* must be a boolean"),
        ({"server": "host:6443"}, {"token": "t"}, "write https://host:6443"),
        ({"server": "https://host:port"}, {}, "is not a URL"),
        ({"tls-server-name": ".a"}, {}, "tls-server-name '.a' is not a host name"),
        ({"proxy-url": "https://me:secret@proxy"}, {}, "proxy-url 'https://proxy' is not supported"),
        ({}, {"client-certificate-data": "REDACTED", "client-key-data": "REDACTED"}, "client-certificate-data was"),
        ({}, {"client-certificate-data": "QQ=="}, "needs client-key"),
        ({}, {"tokenFile": "absent"}, "tokenFile .*absent: no such file"),
        ({}, {"token": "t\n"}, "must be one line"),
        ({}, {"token": 123}, "token must be a string, not a number"),
        ({}, {"as-groups": ["g"]}, "without impersonating a user"),
        ({}, {"as": "a\nb"}, "control character"),
        ({}, {"auth-provider": {"name": "gcp"}}, "auth-provider 'gcp' is not supported"),
    ],
)
def test_unusable_fields_are_refused_by_name(tmp_path: Path, cluster: Any, user: Any, cause: str) -> None:
    path = kubeconfig(tmp_path, cluster={"server": "https://host", **cluster}, user=user)
    with pytest.raises(ConfigError, match=f"^{path}.*{cause}"):
        Client(Config.load(path), blocking=True).identity()


@pytest.mark.parametrize("user", [{"token": "t"}, {"username": "u", "password": "p"}, {"exec": {"command": "/absent"}}])
@pytest.mark.parametrize(("stored", "given"), [("http://x", ""), ("https://x", "http://y"), ("https://x", "y:6443")])
def test_server_with_plain_http_gets_no_credentials(tmp_path: Path, user: Any, stored: str, given: str) -> None:
    path = kubeconfig(tmp_path, cluster={"server": stored}, user={**user, "as": "ann"})
    assert Client(Config.load(path, server=given)).identity() == {"impersonate-user": "ann"}


def test_server_that_is_overridden_with_tls_gets_the_credentials(tmp_path: Path) -> None:
    path = kubeconfig(tmp_path, cluster={"server": "http://x"}, user={"token": "t"})
    assert Client(Config.load(path, server="https://y")).identity() == {"authorization": "Bearer t"}


def test_service_account_token_is_not_sent_over_plain_http(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("token", "ca.crt", "namespace"):
        (tmp_path / name).write_text(name)
    monkeypatch.setattr("minik8s.kubeclient.config.kubeconfig.SERVICE_ACCOUNT", str(tmp_path))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "absent"))
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    assert Config.load(server="https://y").bearer_token() == "token"
    assert Config.load(server="y:6443").bearer_token() == ""
