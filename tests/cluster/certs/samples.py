"""Sample certificates."""

from pathlib import Path

from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.planning.parts import Request

SERVER = Request("apiserver", "kube-apiserver", sans=("localhost", "127.0.0.1"), server=True)
CLIENT = Request("admin", "kubernetes-admin", organizations=("system:masters",), client=True)
STORE = Request("etcd/member", "member", sans=("127.0.0.1",), server=True, client=True, authority="etcd/ca")


def make(folder: Path) -> Pki:
    pki = Pki(folder)
    pki.authority("ca", "test-ca")
    pki.authority("etcd/ca", "test-etcd-ca")
    for request in (SERVER, CLIENT, STORE):
        pki.ensure(request)
    pki.ensure_signing_key("sa")
    return pki
