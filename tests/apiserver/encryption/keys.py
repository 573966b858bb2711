"""Sample encryption configurations, and what the store holds under them."""

import base64
from pathlib import Path
from typing import Any

import yaml

from minik8s.apiserver.encryption.configuration import ResourceKeys, read
from minik8s.etcd_raft.client import EtcdClient
from tests.apiserver.harness import Store

SECRET = base64.b64encode(b"k" * 32).decode()
OTHER = base64.b64encode(b"o" * 32).decode()
AT = b"/registry/secrets/default/one"


def configured(path: Path, *providers: Any, resources: tuple[str, ...] = ("secrets",)) -> ResourceKeys:
    entry = {"resources": list(resources), "providers": list(providers)}
    document = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration", "resources": [entry]}
    path.joinpath("encryption.yaml").write_text(yaml.safe_dump(document))
    (sealed,) = read(str(path / "encryption.yaml"))
    return sealed


def key(provider: str, secret: str = SECRET, name: str = "key1") -> Any:
    return {provider: {"keys": [{"name": name, "secret": secret}]}}


SECRETS = "/api/v1/namespaces/default/secrets"


async def stored(store: Store, name: str) -> bytes:
    client = EtcdClient([store.url])
    try:
        return (await client.get(f"/registry/secrets/default/{name}".encode())).kvs[0].value
    finally:
        await client.close()
