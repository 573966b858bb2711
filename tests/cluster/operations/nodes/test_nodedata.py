"""What ``node remove`` would delete, and so refuses without ``--force``."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from minik8s.cluster.operations.nodes import nodedata
from minik8s.cluster.providers.usage import Kind, Room, Usage, Use
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec

HOST_PATH = {"metadata": {"name": "books"}, "spec": {"hostPath": {"path": "/srv/books"}}}
IN_ETC = {"metadata": {"name": "keys"}, "spec": {"hostPath": {"path": "/etc/keys"}}}


@pytest.fixture
def home(tmp_path):
    made = Home("shop", tmp_path)
    made.create()
    Spec("shop", nodes=2).save(made)
    return made


def pod(phase="Running", volumes=(), *, is_controlled=True):
    owners = [{"kind": "ReplicaSet", "controller": True}] if is_controlled else []
    metadata = {"namespace": "default", "name": "web", "ownerReferences": owners}
    return {"metadata": metadata, "spec": {"volumes": list(volumes)}, "status": {"phase": phase}}


@pytest.mark.parametrize(
    ("file", "reported"),
    [
        ("nodes/node-2/host-paths/srv/books/ledger", "nodes/node-2/host-paths/srv"),
        ("nodes/node-2/local-volumes/pvc-1/rows", "nodes/node-2/local-volumes/pvc-1"),
        ("nodes/node-2/manifests/mine.yaml", "nodes/node-2/manifests"),
        ("nodefs/node-2/root/srv/books/ledger", "nodefs/node-2/root/srv/books"),
        ("nodefs/node-2/layers/etc/upper/keys/one", "nodefs/node-2/layers/etc/upper/keys"),
        ("nodefs/node-2/root/var/log/kubelet.log", None),
        ("nodes/node-2/logs/web.log", None),
        ("nodes/node-1/host-paths/srv/books/ledger", None),
    ],
)
def test_files_count_if_only_this_node_has_them(home, file, reported):
    (home.path / file).parent.mkdir(parents=True)
    assert nodedata.losses(home, "node-2", [], [HOST_PATH, IN_ETC]) == []
    (home.path / file).touch()
    expected = [f"the files in {home.path / reported}"] if reported else []
    assert nodedata.losses(home, "node-2", [], [HOST_PATH, IN_ETC]) == expected


@pytest.mark.parametrize(
    ("evicted", "expected"),
    [
        (pod(), []),
        (pod(is_controlled=False), ["the pod default/web, which has no controller"]),
        (pod("Succeeded", is_controlled=False), []),
        (pod(volumes=[{"emptyDir": {}}]), ["the emptyDir of the pod default/web"]),
    ],
)
def test_pods_count_if_a_plain_drain_refuses_them(home, evicted, expected):
    assert nodedata.losses(home, "node-2", [evicted], []) == expected


def test_under_compose_the_nodes_volumes_in_the_engine_count(home, monkeypatch):
    uses = [Use(Kind.VOLUME, [Path(f"/pods/{node}/local-volumes/pvc-1")], "node-2") for node in ("node-2", "gone")]
    usage = Usage("", Room(0, 0, 0, 0), [*uses, Use(Kind.LOGS, [Path("/pods/node-2/logs")], "node-2")])
    monkeypatch.setattr(nodedata, "provider_of", lambda home: Mock(data=Mock(usage_elsewhere=lambda: usage)))
    assert nodedata.losses(home, "node-2", [], []) == ["the files in /pods/node-2/local-volumes/pvc-1"]
