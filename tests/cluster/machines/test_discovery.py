"""Verification of ``cluster-info`` by a joining host."""

import base64
import ssl
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import orjson
import pytest
from cryptography import x509

from minik8s.api.bootstraptokens import signature
from minik8s.cluster import ClusterError
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.machines.discovery import authority, find, pin
from tests.apiserver import harness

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


@pytest.mark.parametrize(
    ("signer", "sent_ca", "error"),
    [("ours", "ours", ""), ("other", "other", "does not accept"), ("other", "ours", "certificate verify failed")],
)
def test_without_anonymous_access_the_token_goes_only_to_a_server_of_the_pinned_ca(tmp_path, signer, sent_ca, error):
    pkis = {name: harness.Pki(tmp_path / name) for name in ("ours", "other")}
    ca = pkis["ours"].ca.read_bytes()
    certificate, key = pkis[signer].issue("server", "server", server=True)
    certificate.write_bytes(certificate.read_bytes() + pkis[sent_ca].ca.read_bytes())
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    credentials = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            credentials.append(self.headers["authorization"])
            self.send_response(200 if credentials[-1] else 401)
            self.end_headers()
            self.wfile.write(orjson.dumps({"data": info(ca)}))

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        arguments = (f"https://127.0.0.1:{server.server_port}", TOKEN, [pin(x509.load_pem_x509_certificate(ca))])
        try:
            if error:
                with pytest.raises(ClusterError, match=error):
                    find(*arguments)
            else:
                assert find(*arguments) == ca
        finally:
            server.shutdown()
    assert credentials == ([None] if error else [None, f"Bearer {TOKEN}"])


def test_unreachable_server_is_reported() -> None:
    with pytest.raises(ClusterError, match=r"no cluster answers at https://127\.0\.0\.1:1"):
        find("https://127.0.0.1:1", TOKEN, [])
