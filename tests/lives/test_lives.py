"""The lives that CI plays. ``python -m tests.lives`` plays any number of others."""

import pytest

from tests.lives import sandbox, surroundings
from tests.lives.__main__ import describe
from tests.lives.scripts import Life

pytestmark = [
    pytest.mark.root,
    pytest.mark.long,
    pytest.mark.timeout(3600),
    pytest.mark.binary("containerd", "docker-registry", "mke2fs", "newuidmap", "nft", "nsenter", "unshare"),
]

#: For each commit. They are written out, because what a seed draws changes with the model.
LIVES = {
    "copy": "rootless registry odd-home: backup-copy/ctrl-c@7",
    "kubeadm": "rootless no-subids kubeadm labels nftables merged: node-add/controllers@409 delete-claim@472",
    "full-disk": "root webhook merged: snapshot-restore/full-disk@3 configure/kill@1",
    "shared": "root shared encryption tmpfs: backup-save/kubelet@4 crash resume",
}


def assert_passes(life, folder):
    if "previous" in life.features:
        surroundings.provide_previous_release()
    result = sandbox.judge(life, folder)
    assert result.outcome in ("passed", "unconfirmed"), describe(result)


@pytest.mark.parametrize("name", LIVES)
def test_a_life(name, tmp_path):
    assert_passes(Life.parse(LIVES[name]), tmp_path)
