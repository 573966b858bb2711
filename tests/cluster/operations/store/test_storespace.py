"""``store compact`` does no harm on a full disk whose members have no ballast."""

from types import SimpleNamespace

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.store import storespace
from minik8s.cluster.progress import Progress
from minik8s.cluster.state.home import Home
from tests.kubelet.images.sharing import own_disk


@pytest.mark.root
def test_a_full_disk_is_named_before_anything_is_written(tmp_path, monkeypatch):
    members = {"etcd-0": SimpleNamespace(directory=tmp_path / "etcd")}
    provider = SimpleNamespace(data=SimpleNamespace(members=lambda: members), require_running=lambda: None)
    monkeypatch.setattr(storespace, "provider_of", lambda _: provider)
    monkeypatch.setattr(storespace, "_compact", lambda *_: pytest.fail("the store was asked to write"))
    with own_disk(tmp_path / "etcd", "2m"):
        (tmp_path / "etcd/db").write_bytes(bytes(2 << 20))
        with pytest.raises(ClusterError, match=r"needs room, and there is no space left in .*etcd"):
            storespace.compact(Home.at(tmp_path / "default"), Progress(quiet=True))
