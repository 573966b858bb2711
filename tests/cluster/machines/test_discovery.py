"""Verification of ``cluster-info`` by a joining host."""

import base64
from pathlib import Path

import orjson
import pytest
from cryptography import x509

from minik8s.apimachinery.bootstraptokens import signature
from minik8s.cluster import ClusterError
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.machines.discovery import authority, find, pin

TOKEN = "abcdef.0123456789abcdef"


def authority_file(folder: Path, name: str) -> bytes:
    Pki(folder).authority(name, name)
    return (folder / f"{name}.crt").read_bytes()


def info(certificates: bytes, secret: str = "0123456789abcdef") -> dict[str, str]:
    cluster = {"cluster": {"certificate-authority-data": base64.b64encode(certificates).decode()}}
    kubeconfig = orjson.dumps({"clusters": [cluster]}).decode()
    return {"kubeconfig": kubeconfig, "jws-kubeconfig-abcdef": signature(kubeconfig, "abcdef", secret)}


def test_only_the_ca_matching_the_pinned_hash_is_trusted(tmp_path: Path) -> None:
    good, another = authority_file(tmp_path, "good"), authority_file(tmp_path, "another")
    pins = [pin(x509.load_pem_x509_certificate(good)).upper().replace("SHA", "sha")]
    assert authority(info(good), TOKEN, pins) == good
    assert authority(info(another + good), TOKEN, pins) == good, "whoever knows the token cannot add one of their own"
    with pytest.raises(ClusterError, match="CA does not match"):
        authority(info(another), TOKEN, pins)


def test_cluster_info_not_signed_by_the_token_is_rejected(tmp_path: Path) -> None:
    good = authority_file(tmp_path, "good")
    pins = [pin(x509.load_pem_x509_certificate(good))]
    with pytest.raises(ClusterError, match="the token is wrong"):
        authority(info(good, secret="another"), TOKEN, pins)
    with pytest.raises(ClusterError, match="has no token fedcba"):
        authority(info(good), "fedcba.0123456789abcdef", pins)


@pytest.mark.parametrize(
    "said", ["", "[]", "{}", '{"clusters": [{"cluster": {"certificate-authority-data": "AAAA"}}]}', "x: y"]
)
def test_malformed_cluster_info_is_rejected(said: str) -> None:
    with pytest.raises(ClusterError, match="not that of a minik8s cluster"):
        authority({"kubeconfig": said}, TOKEN, [])


def test_unreachable_server_is_reported() -> None:
    with pytest.raises(ClusterError, match=r"no cluster answers at https://127\.0\.0\.1:1"):
        find("https://127.0.0.1:1", TOKEN, [])
