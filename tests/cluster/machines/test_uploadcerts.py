"""The encrypted transfer of CA keys to a joining control plane."""

import base64
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.certs.certificates import Pki
from minik8s.cluster.machines import uploadcerts
from minik8s.cluster.state.home import Home


def test_uploaded_ca_keys_decrypt_only_with_the_certificate_key(tmp_path: Path) -> None:
    here, there = Home("here", tmp_path), Home("there", tmp_path)
    for home in (here, there):
        home.create()
    pki = Pki(here.pki)
    for name in ("ca", "etcd/ca", "front-proxy-ca"):
        pki.authority(name, name)
    pki.ensure_signing_key("sa")
    key = uploadcerts.new_key()
    made = uploadcerts.secret(here, key, {"metadata": {"name": "t", "uid": "1"}})
    assert not any(b"PRIVATE KEY" in base64.b64decode(value) for value in made["data"].values())
    for wrong in (uploadcerts.new_key(), "nonsense", key[:-2]):
        with pytest.raises(ClusterError, match="cannot decrypt"):
            uploadcerts.unpack(made["data"], wrong, there)
    assert not any(there.pki.iterdir())
    uploadcerts.unpack(made["data"], key, there)
    for file in ("ca.key", "etcd/ca.key", "sa.key"):
        assert (there.pki / file).read_bytes() == (here.pki / file).read_bytes()
        assert (there.pki / file).stat().st_mode & 0o077 == 0
