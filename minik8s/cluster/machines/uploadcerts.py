"""Transfers the CA keys to a joining control plane in an encrypted Secret. Upstream: ``kubeadm init phase
upload-certs``.

Any token holder may read the Secret, but only the administrator has the certificate key. The Secret is owned by the
token's Secret and is deleted with it.
"""

import base64
import os
from typing import Any

import orjson
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import Home
from minik8s.util.host import statefile

NAME = "kubeadm-certs"
_FILES = (
    "ca.crt",
    "ca.key",
    "etcd/ca.crt",
    "etcd/ca.key",
    "front-proxy-ca.crt",
    "front-proxy-ca.key",
    "sa.key",
    "sa.pub",
)
_SETTINGS = "settings"
_KEY_BYTES = 32
_NONCE_BYTES = 12


def new_key() -> str:
    return os.urandom(_KEY_BYTES).hex()


def encrypt(key: str, plain: bytes) -> str:
    """Encrypt with AES-GCM and a hexadecimal key, and return base64."""
    nonce = os.urandom(_NONCE_BYTES)
    return base64.b64encode(nonce + AESGCM(bytes.fromhex(key)).encrypt(nonce, plain, None)).decode()


def decrypt(key: str, sealed: str) -> bytes | None:
    """Undo :func:`encrypt`. Return None if the key is wrong."""
    try:
        raw = base64.b64decode(sealed)
        return AESGCM(bytes.fromhex(key)).decrypt(raw[:_NONCE_BYTES], raw[_NONCE_BYTES:], None)
    except ValueError, InvalidTag:
        return None


def secret(home: Home, key: str, token: dict[str, Any], settings: dict[str, Any] | None = None) -> dict[str, Any]:
    """Build the ``kubeadm-certs`` Secret, owned by the ``token`` Secret.

    It has the CA files, and the ``settings`` that are needed to reach the store, encrypted with ``key``.
    """
    data = {file.replace("/", "-"): encrypt(key, (home.pki / file).read_bytes()) for file in _FILES}
    data[_SETTINGS] = encrypt(key, orjson.dumps(settings or {}))
    owner = {"apiVersion": "v1", "kind": "Secret", "name": token["metadata"]["name"], "uid": token["metadata"]["uid"]}
    metadata = {"name": NAME, "namespace": "kube-system", "ownerReferences": [owner]}
    return {"metadata": metadata, "type": "Opaque", "data": data}


def unpack(data: dict[str, str], key: str, home: Home) -> dict[str, Any]:
    """Decrypt the CA files into the pki directory, and return the settings. Raises ClusterError if the key is wrong."""
    for file in _FILES:
        content = decrypt(key, data.get(file.replace("/", "-"), ""))
        if content is None:
            raise ClusterError(
                "--certificate-key cannot decrypt the cluster's CA keys: use the most recently printed join command"
            )
        (home.pki / file).parent.mkdir(mode=0o700, exist_ok=True)
        statefile.write(home.pki / file, content)
    return dict(orjson.loads(decrypt(key, data.get(_SETTINGS, "")) or b"{}"))
