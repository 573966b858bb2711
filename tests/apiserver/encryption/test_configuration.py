"""Parsing of an EncryptionConfiguration, and encryption with its providers."""

import base64
from pathlib import Path
from typing import Any

import pytest

from tests.apiserver.encryption.keys import AT, OTHER, SECRET, configured, key


@pytest.mark.parametrize("provider", ["aescbc", "aesgcm", "secretbox"])
def test_each_provider_encrypts_and_decrypts_a_value(tmp_path: Path, provider: str) -> None:
    sealed = configured(tmp_path, key(provider), {"identity": {}})
    for value in (b"", b"open sesame", b"x" * 1000):
        stored = sealed.seal(value, AT)
        assert stored.startswith(b"k8s:enc:%b:v1:key1:" % provider.encode())
        assert value not in stored or not value
        assert sealed.seal(value, AT) != stored, "the same value looks different each time"
        assert sealed.open(stored, AT) == (value, sealed.form)
    assert sealed.open(b"plain", AT) == (b"plain", ""), "which is not how it would be written now"


def test_aesgcm_value_has_upstream_format(tmp_path: Path) -> None:
    """Upstream's format is a twelve-byte nonce followed by the ciphertext, authenticated with the full storage key."""
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

    theirs = b"k8s:enc:aesgcm:v1:key1:" + b"n" * 12 + AESGCM(b"k" * 32).encrypt(b"n" * 12, b"{}", AT)
    sealed = configured(tmp_path, key("aesgcm"))
    assert sealed.open(theirs, AT)[0] == b"{}"
    with pytest.raises(ValueError, match="message authentication failed"):
        sealed.open(theirs, b"/registry/secrets/mine/one")


def test_key_rotation_keeps_old_values_readable(tmp_path: Path) -> None:
    old = configured(tmp_path, key("aesgcm"))
    both = configured(tmp_path, key("aesgcm", OTHER, "key2"), key("aesgcm"))
    stored = old.seal(b"{}", AT)
    assert both.open(stored, AT) == (b"{}", old.form)
    assert both.open(both.seal(b"{}", AT), AT) == (b"{}", both.form)
    assert old.form != both.form
    with pytest.raises(ValueError, match="no matching prefix found"):
        configured(tmp_path, key("aesgcm", OTHER, "key2"), {"identity": {}}).open(stored, AT)


@pytest.mark.parametrize(
    ("named", "resource", "group", "wanted"),
    [
        ("secrets", "secrets", "", True),
        ("secrets", "secrets", "example.com", False),
        ("deployments.apps", "deployments", "apps", True),
        ("*.apps", "deployments", "apps", True),
        ("*.", "configmaps", "", True),
        ("*.", "deployments", "apps", False),
        ("*.*", "deployments", "apps", True),
    ],
)
def test_resource_patterns_select_which_resources_are_encrypted(
    tmp_path: Path, named: str, resource: str, group: str, wanted: bool
) -> None:
    assert configured(tmp_path, key("aesgcm"), resources=(named,)).has(resource, group) is wanted


@pytest.mark.parametrize(
    ("provider", "why"),
    [
        ({"rot13": {}}, "unknown provider 'rot13'"),
        ({"identity": {}, "aescbc": {}}, "has to name exactly one of"),
        ({"aescbc": {}}, "keys: Required value"),
        (key("aesgcm", "%%%"), "secrets must be base64 encoded"),
        (key("secretbox", base64.b64encode(b"short").decode()), "got 5, expected one of [32]"),
        (key("aesgcm", name="a:b"), "a name without colons"),
    ],
)
def test_configuration_errors_name_the_problem_without_revealing_secrets(
    tmp_path: Path, provider: Any, why: str
) -> None:
    with pytest.raises(ValueError, match="--encryption-provider-config") as refused:
        configured(tmp_path, provider)
    assert why in str(refused.value)
    assert SECRET not in str(refused.value)
