"""Reads an ``EncryptionConfiguration`` (``apiserver.config.k8s.io/v1``), which says which resources to encrypt with
which keys.
"""

import base64
import binascii
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from minik8s.apimachinery.meta import Object
from minik8s.apiserver.encryption.kms import KMSPlugin
from minik8s.apiserver.encryption.providers import ENCRYPTED, IDENTITY, PROVIDERS, Key
from minik8s.util.formats import reader
from minik8s.util.formats.duration import parse_seconds


class ResourceKeys(NamedTuple):
    """The encryption keys for a set of resources. The first key encrypts; all of them decrypt."""

    resources: tuple[str, ...]
    """Resource patterns, such as ``secrets``, ``deployments.apps``, ``*.apps``, ``*.`` (the core group) and ``*.*``."""
    keys: tuple[Key, ...]
    plugins: tuple[KMSPlugin, ...] = ()
    """The KMS plugins behind some of the keys."""

    def has(self, resource: str, group: str) -> bool:
        names = (f"{resource}.{group}" if group else resource, f"*.{group}", "*.*")
        return not set(names).isdisjoint(self.resources)

    def seal(self, value: bytes, key: bytes) -> bytes:
        first = self.keys[0]
        return first.prefix + first.seal(value, key)

    @property
    def form(self) -> str:
        """A string that identifies the provider and key that encrypt new values. A stored value with a different one
        needs re-encrypting.
        """
        return self.keys[0].prefix.decode() + self.keys[0].form(b"")

    def open(self, value: bytes, key: bytes) -> tuple[bytes, str]:
        """Decrypt the value stored under ``key``. Return the plaintext, and a string that identifies the provider and
        key that encrypted it (compare ``form``). Raise ValueError if no key decrypts it.
        """
        failure = "no matching prefix found"
        for candidate in self.keys:
            if candidate is IDENTITY and value.startswith(ENCRYPTED):
                continue
            if value.startswith(candidate.prefix):
                try:
                    ciphertext = value[len(candidate.prefix) :]
                    return candidate.open(ciphertext, key), candidate.prefix.decode() + candidate.form(ciphertext)
                except ValueError as error:  # another key may have the same name
                    failure = str(error)
        raise ValueError(failure)


def read(path: str) -> list[ResourceKeys]:
    """Read the configuration file. Raise ValueError naming the file and the problem, never a secret."""
    try:
        return _parse(reader.load_file(path))
    except reader.ReadError as error:
        # Cut the detail before any quoted `value`, which may be a secret key.
        reason = f"this is no YAML: {error.detail.partition('`')[0]}" if error.line else error.cause
    except (OSError, ValueError) as error:
        reason = str(error)
    raise ValueError(f"--encryption-provider-config: {path}: {reason}")


def _parse(document: Any) -> list[ResourceKeys]:
    if not isinstance(document, dict) or document.get("kind") != "EncryptionConfiguration":
        raise ValueError("not an EncryptionConfiguration of apiserver.config.k8s.io/v1")
    entries = _required_list(document, "resources")
    configured = [_resource_keys(entry, f"resources[{index}]") for index, entry in enumerate(entries)]
    names = [plugin.name for keys in configured for plugin in keys.plugins]
    for name in names:
        if names.count(name) > 1:
            raise ValueError(f"duplicate KMS provider name {name}, names must be unique")
    return configured


def _required_list(parent: Any, field: str) -> list[Any]:
    value = parent.get(field) if isinstance(parent, dict) else None
    if not isinstance(value, list) or not value:
        raise ValueError(f"{field}: Required value: a list with at least one entry")
    return value


def _resource_keys(entry: Any, path: str) -> ResourceKeys:
    resources = _required_list(entry, "resources")
    if not all(isinstance(name, str) and name for name in resources):
        raise ValueError(f"{path}.resources: each entry must have the form secrets, deployments.apps or *.*")
    keys: list[Key] = []
    plugins: list[KMSPlugin] = []
    for index, provider in enumerate(_required_list(entry, "providers")):
        provider_path = f"{path}.providers[{index}]"
        if not isinstance(provider, dict) or len(provider) != 1:
            raise ValueError(
                f"{provider_path}: provider has to name exactly one of identity, kms, {', '.join(PROVIDERS)}"
            )
        ((name, settings),) = provider.items()
        if name == "kms":
            plugins.append(_kms_plugin(settings, f"{provider_path}.kms"))
            keys.append(plugins[-1].key())
        else:
            keys += _provider_keys(name, settings, provider_path)
    return ResourceKeys(tuple(resources), tuple(keys), tuple(plugins))


def _kms_plugin(settings: Any, path: str) -> KMSPlugin:
    fields = dict(settings) if isinstance(settings, dict) else {}
    version = str(fields.pop("apiVersion", "v1"))
    name = str(fields.pop("name", ""))
    endpoint = str(fields.pop("endpoint", ""))
    timeout = str(fields.pop("timeout", "3s"))
    if version == "v1":
        raise ValueError(f"{path}.apiVersion: KMS v1 is not supported (upstream disables it too); use v2")
    if version != "v2":
        raise ValueError(
            f"{path}.apiVersion: unsupported apiVersion {version} for KMS provider, only v1 and v2 are supported"
        )
    if fields:
        raise ValueError(f"{path}.{next(iter(fields))} is not supported in v2")
    if not name:
        raise ValueError(f"{path}.name: Required value: name is a mandatory field for a provider")
    if ":" in name:
        raise ValueError(f"{path}.name: invalid KMS provider name {name}, must not contain ':'")
    if not endpoint:
        raise ValueError(f"{path}.endpoint: endpoint is a mandatory field for a kms")
    if (scheme := urlsplit(endpoint).scheme) != "unix":
        raise ValueError(f'{path}.endpoint: unsupported scheme "{scheme}" for KMS provider, only unix is supported')
    if (seconds := parse_seconds(timeout)) <= 0:
        raise ValueError(f"{path}.timeout: timeout should be a positive value")
    return KMSPlugin(name, endpoint, seconds)


def _provider_keys(name: str, settings: Any, path: str) -> list[Key]:
    if name == "identity":
        return [IDENTITY]
    if name not in PROVIDERS:
        raise ValueError(f"{path}: unknown provider {name!r}; supported: identity, kms, {', '.join(PROVIDERS)}")
    new_key, lengths = PROVIDERS[name]
    keys = _required_list(settings, "keys")
    secrets = [_secret(key, lengths, f"{path}.{name}.keys[{index}]") for index, key in enumerate(keys)]
    return [new_key(key["name"], secret) for key, secret in zip(keys, secrets, strict=True)]


def _secret(key: Any, lengths: tuple[int, ...], path: str) -> bytes:
    name = key.get("name") if isinstance(key, dict) else None
    if not isinstance(name, str) or not name or ":" in name:
        raise ValueError(f"{path}.name: Required value: a name without colons")
    try:
        secret = base64.b64decode(_encoded_secret(key), validate=True)
    except binascii.Error, ValueError:
        raise ValueError(f"{path}.secret: secrets must be base64 encoded") from None
    if len(secret) not in lengths:
        expected = ", ".join(map(str, lengths))
        raise ValueError(
            f"{path}.secret: secret is not of the expected length, got {len(secret)}, expected one of [{expected}]"
        )
    return secret


def _encoded_secret(key: Object) -> str:
    secret = key.get("secret")
    if not isinstance(secret, str):
        raise ValueError
    return secret
