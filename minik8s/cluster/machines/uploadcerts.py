"""The authorities' keys on their way to another control plane: in a Secret, encrypted with a key that only its administrator sees.

kubeadm's format and names (``kubeadm init phase upload-certs``). Whoever has a token may read the Secret, and learns nothing from
it. It goes with the token for which it was made.
"""

import base64
import os
from typing import Any

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from minik8s.cluster import ClusterError
from minik8s.cluster.home import Home, write

NAME = "kubeadm-certs"
_PAIRS = ("ca", "etcd/ca", "front-proxy-ca")
_FILES = (*(f"{pair}.{suffix}" for pair in _PAIRS for suffix in ("crt", "key")), "sa.key", "sa.pub")
_NONCE = 12


def new_key() -> str:
    return os.urandom(32).hex()


def secret(home: Home, key: str, token: dict[str, Any]) -> dict[str, Any]:
    """``token``: the Secret that it belongs to."""
    cipher, data = AESGCM(bytes.fromhex(key)), {}
    for file in _FILES:
        nonce = os.urandom(_NONCE)
        sealed = nonce + cipher.encrypt(nonce, (home.pki / file).read_bytes(), None)
        data[file.replace("/", "-")] = base64.b64encode(sealed).decode()
    owner = {"apiVersion": "v1", "kind": "Secret", "name": token["metadata"]["name"], "uid": token["metadata"]["uid"]}
    metadata = {"name": NAME, "namespace": "kube-system", "ownerReferences": [owner]}
    return {"metadata": metadata, "type": "Opaque", "data": data}


def unpack(data: dict[str, str], key: str, home: Home) -> None:
    """Write them where ``mk8s up`` would have made them."""
    try:
        cipher = AESGCM(bytes.fromhex(key))
        opened = {file: base64.b64decode(data[file.replace("/", "-")]) for file in _FILES}
        plain = {file: cipher.decrypt(raw[:_NONCE], raw[_NONCE:], None) for file, raw in opened.items()}
    except (KeyError, ValueError, InvalidTag):
        raise ClusterError(
            "--certificate-key does not open what the cluster keeps: take the command that was printed last"
        ) from None
    for file, content in plain.items():
        (home.pki / file).parent.mkdir(mode=0o700, exist_ok=True)
        write(home.pki / file, content)
