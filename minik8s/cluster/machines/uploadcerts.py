"""Transfers the CA keys to a joining control plane in an encrypted Secret. Upstream: ``kubeadm init phase
upload-certs``.

Any token holder may read the Secret, but only the administrator has the certificate key. The Secret is owned by the
token's Secret and is deleted with it.
"""

import base64
import os
from typing import Any

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from minik8s.cluster import ClusterError
from minik8s.cluster.state.home import Home
from minik8s.componentbase.host import statefile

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
_KEY_BYTES = 32
_NONCE_BYTES = 12


def new_key() -> str:
    return os.urandom(_KEY_BYTES).hex()


def secret(home: Home, key: str, token: dict[str, Any]) -> dict[str, Any]:
    """Build the ``kubeadm-certs`` Secret: the CA files encrypted with ``key``, owned by the ``token`` Secret."""
    cipher = AESGCM(bytes.fromhex(key))
    data = {}
    for file in _FILES:
        nonce = os.urandom(_NONCE_BYTES)
        sealed = nonce + cipher.encrypt(nonce, (home.pki / file).read_bytes(), None)
        data[file.replace("/", "-")] = base64.b64encode(sealed).decode()
    owner = {"apiVersion": "v1", "kind": "Secret", "name": token["metadata"]["name"], "uid": token["metadata"]["uid"]}
    metadata = {"name": NAME, "namespace": "kube-system", "ownerReferences": [owner]}
    return {"metadata": metadata, "type": "Opaque", "data": data}


def unpack(data: dict[str, str], key: str, home: Home) -> None:
    """Decrypt the ``kubeadm-certs`` data into the cluster's pki directory. Raises ClusterError if the key is wrong."""
    try:
        cipher = AESGCM(bytes.fromhex(key))
        sealed_files = {file: base64.b64decode(data[file.replace("/", "-")]) for file in _FILES}
        plain = {
            file: cipher.decrypt(raw[:_NONCE_BYTES], raw[_NONCE_BYTES:], None) for file, raw in sealed_files.items()
        }
    except (KeyError, ValueError, InvalidTag):
        raise ClusterError(
            "--certificate-key cannot decrypt the cluster's CA keys: use the most recently printed join command"
        ) from None
    for file, content in plain.items():
        (home.pki / file).parent.mkdir(mode=0o700, exist_ok=True)
        statefile.write(home.pki / file, content)
