"""Stored objects follow their cluster's keys."""

import json
from base64 import b64decode, b64encode

import pytest

from minik8s.apiserver.protobuf.encode import encode_body
from minik8s.cluster.certs import keyfiles
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.operations.recovery import snapshotrestore
from minik8s.cluster.operations.rewrites import keyobjects
from minik8s.cluster.operations.store import rejoin
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from minik8s.componentbase.tokenkeys import Keys
from tests.cluster.operations.keyfiles import key, write_keys
from tests.cluster.specs import stored_spec

ROOT_CA = "/registry/configmaps/kube-system/kube-root-ca.crt"
DELETED_ROOT_CA = "/registry/configmaps/team/kube-root-ca.crt"
AUTHENTICATION = "/registry/configmaps/kube-system/extension-apiserver-authentication"
CLUSTER_INFO = "/registry/configmaps/kube-public/cluster-info"
TOKEN = "/registry/secrets/team/ci"
JOIN_TOKEN = "/registry/secrets/kube-system/bootstrap-token-abcdef"


@pytest.fixture
def home(tmp_path):
    home = Home("demo", tmp_path)
    home.create()
    (home.pki / "etcd").mkdir()
    Pki(home.pki).authority("ca", "demo")
    rejoin.replace_keys(home, (*keyfiles.AUTHORITIES, "sa"))
    return home


def snapshot(home):
    authority = (home.pki / "ca.crt").read_text()
    encoded = b64encode(authority.encode()).decode()
    forged = Keys(str(home.pki / "sa.key"), ()).signing().sign({"sub": "system:serviceaccount:kube-system:admin"})
    account = {"kubernetes.io/service-account.name": "default", "kubernetes.io/service-account.uid": "1"}
    objects = {
        "/registry/namespaces/team": {"status": {"phase": "Active"}},
        ROOT_CA: {"data": {"ca.crt": authority}},
        AUTHENTICATION: {"data": {"client-ca-file": authority}},
        CLUSTER_INFO: {"data": {"kubeconfig": json.dumps({"certificate-authority-data": encoded})}},
        JOIN_TOKEN: {},
        TOKEN: {
            "metadata": {"name": "ci", "namespace": "team", "annotations": account},
            "type": keyobjects.TOKEN_TYPE,
            "data": {"token": b64encode(forged.encode()).decode(), "ca.crt": encoded},
        },
    }
    return {name: json.dumps({"metadata": {}} | obj).encode() for name, obj in objects.items()}


def restorable(saved, home, spec=None):
    return snapshotrestore._restorable(
        saved, [], spec or stored_spec("demo", bridged=False), home, Progress(quiet=True)
    )


def test_a_snapshot_of_the_present_keys_only_gains_what_it_lacks(home):
    saved = snapshot(home)
    restored = restorable(saved, home)
    assert restored.pop(DELETED_ROOT_CA)
    assert restored == saved


@pytest.mark.parametrize("form", ["json", "protobuf", pytest.param("encrypted", marks=pytest.mark.long)])
def test_a_snapshot_brings_nothing_of_replaced_keys_back(home, tmp_path, form):
    saved = snapshot(home)
    spec = stored_spec("demo", bridged=False)
    if form == "protobuf":  # as upstream's API server stores them
        kinds = dict.fromkeys((ROOT_CA, AUTHENTICATION, CLUSTER_INFO), "ConfigMap") | {TOKEN: "Secret"}
        for name, kind in kinds.items():
            saved[name] = encode_body({"apiVersion": "v1", "kind": kind, **json.loads(saved[name])})
    if form == "encrypted":
        [keys] = write_keys(tmp_path / "keys", key("one"), resource="*.*")
        spec.config.flags = {"apiserver": [f"--encryption-provider-config={tmp_path}/keys"]}
        saved = {name: keys.seal(value, name.encode()) for name, value in saved.items()}
    rejoin.replace_keys(home, (*keyfiles.AUTHORITIES, "sa"))

    restored = restorable(saved, home, spec)

    if form == "encrypted":
        restored = {name: keys.open(value, name.encode())[0] for name, value in restored.items()}
    data = {name: json.loads(value).get("data") for name, value in restored.items()}
    authority = (home.pki / "ca.crt").read_text()
    assert JOIN_TOKEN not in data
    assert data[ROOT_CA] == data[DELETED_ROOT_CA] == {"ca.crt": authority}
    assert data[AUTHENTICATION] == {"client-ca-file": authority}
    assert data[TOKEN]["ca.crt"] in data[CLUSTER_INFO]["kubeconfig"]
    assert b64decode(data[TOKEN]["ca.crt"]).decode() == authority
    claims = Keys(str(home.pki / "sa.key"), ()).claims(b64decode(data[TOKEN]["token"]).decode())
    assert claims["sub"] == "system:serviceaccount:team:default"
