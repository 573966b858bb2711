from unittest.mock import AsyncMock

import pytest

from minik8s.api import hollow, volumes
from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.controllers.loop import Context
from minik8s.controllers.options import read
from minik8s.controllers.persistentvolumes.controller import PROVISIONER_ANNOTATIONS
from minik8s.controllers.persistentvolumes.local import (
    PROVISIONER,
    CannotProvision,
    LocalProvisioner,
    validate_volume_path,
    volume_for,
)
from minik8s.controllers.persistentvolumes.plan import Bind, claim_step
from minik8s.kubeclient import Client, Config, InformerFactory
from tests.controllers.objects import node
from tests.controllers.persistentvolumes.making import claim

SHARES = volumes.SHARES_VOLUMES
CLASS = {"metadata": {"name": "standard"}, "provisioner": PROVISIONER, "reclaimPolicy": "Delete"}


def test_local_volume_references_its_claim_and_has_node_affinity() -> None:
    home, wanted = node("node-1"), claim(storageClassName="standard")
    made = volume_for(wanted, "pvc-1", CLASS, home, "/kubelet/local-volumes/pvc-1")
    assert volumes.find_matching_volume(wanted, [made]) is made
    assert volume_for(wanted, "pvc-1", CLASS | {"mountOptions": ["ro"]}, home, "/a")["spec"]["mountOptions"] == ["ro"]
    assert volumes.reachable_from(made, {"kubernetes.io/hostname": "node-1"})
    assert not volumes.reachable_from(made, {"kubernetes.io/hostname": "node-2"})


@pytest.mark.parametrize(
    "path", ["/", "/etc", "pvc-1", "/local-volumes/pvc-2", "/x/../local-volumes/pvc-1", "/local-volumes/pvc-1/"]
)
def test_path_outside_the_volumes_own_directory_is_rejected(path: str) -> None:
    with pytest.raises(CannotProvision):
        validate_volume_path(path, "pvc-1")
    assert validate_volume_path("/a/local-volumes/pvc-1", "pvc-1")


class Cluster:
    """The state that survives a controller restart: the API server's volumes and the node's directories."""

    def __init__(self, waiting: Object) -> None:
        self.claim, self.volumes, self.directories = waiting, dict[str, Object](), set[str]()
        self.cut = False

    def provisioner(self) -> LocalProvisioner:
        """Build a freshly restarted provisioner whose cache matches the server."""
        client = Client(Config("https://nowhere"))
        loop = LocalProvisioner(Context(client, InformerFactory(client), None))
        for informer, objects in (
            (loop.claims, [self.claim]),
            (loop.nodes, [node("node-1")]),
            (loop.volumes, self.volumes.values()),
        ):
            for found in objects:
                informer._apply("ADDED", found)
        vars(loop).update(volumes_api=self, classes_api=self, _call_kubelet=self._call_kubelet)
        return loop

    async def get(self, name: str) -> Object:
        return CLASS

    async def _call_kubelet(self, home: Object, method: str, name: str) -> Object:
        self.directories.add(name)
        return {"path": f"/kubelet/local-volumes/{name}"}

    async def create(self, made: Object) -> None:
        if self.cut:
            raise ConnectionResetError
        self.volumes[meta.name(made)] = {**made, "status": {"phase": "Pending"}}


@pytest.mark.parametrize("annotation", PROVISIONER_ANNOTATIONS)
async def test_provisioner_killed_at_any_point_creates_exactly_one_volume(annotation: str) -> None:
    about = {volumes.SELECTED_NODE: "node-1", annotation: PROVISIONER}
    cluster = Cluster(claim(storageClassName="standard", annotations=about))
    cluster.cut = True
    with pytest.raises(ConnectionResetError):
        await cluster.provisioner().reconcile("shop/data")
    assert (len(cluster.directories), len(cluster.volumes)) == (1, 0)
    cluster.cut = False
    for _ in range(2):  # and once more between the volume and its binding
        await cluster.provisioner().reconcile("shop/data")
    assert cluster.directories == cluster.volumes.keys()
    (made,) = cluster.volumes.values()
    assert claim_step(cluster.claim, [made], cluster.volumes.get, delayed=True, pods=[]) == Bind(made)


async def test_a_class_with_parameters_provisions_nothing(monkeypatch) -> None:
    monkeypatch.setitem(CLASS, "parameters", {"encrypted": "true"})
    waiting = claim(storageClassName="standard")
    waiting["metadata"]["annotations"] = {PROVISIONER_ANNOTATIONS[0]: PROVISIONER, volumes.SELECTED_NODE: "node-1"}
    cluster = Cluster(waiting)
    await cluster.provisioner().reconcile(meta.key(waiting))
    assert (cluster.volumes, cluster.directories) == ({}, set())


async def test_provisioner_makes_and_removes_the_directory_for_upstreams_kubelet(tmp_path) -> None:
    client = Client(Config("https://nowhere"))
    options = read(["--local-volume-nodes=node-1", f"--local-volume-root={tmp_path}"])
    provisioner = LocalProvisioner(Context(client, InformerFactory(client), options))
    (tmp_path / "node-1").mkdir()
    (tmp_path / "outside").write_text("kept")
    directory = tmp_path / "node-1/local-volumes/pvc-1"
    for _ in range(2):
        assert await provisioner._call_kubelet(node("node-1"), "PUT", "pvc-1") == {"path": str(directory)}
    assert directory.stat().st_mode & 0o777 == 0o777
    (directory / "link").symlink_to(tmp_path)
    for _ in range(2):
        await provisioner._call_kubelet(node("node-1"), "DELETE", "pvc-1")
    assert not directory.exists()
    assert (tmp_path / "outside").read_text() == "kept"


async def test_a_released_volume_that_became_retained_keeps_its_directory() -> None:
    cluster = Cluster(claim(storageClassName="standard"))
    volume = volume_for(cluster.claim, "pvc-1", CLASS, node("node-1"), "/kubelet/local-volumes/pvc-1")
    volume["metadata"] |= {"uid": "1", "resourceVersion": "1"}
    volume["spec"]["persistentVolumeReclaimPolicy"] = "Retain"
    volume["status"] = {"phase": "Released"}
    loop = cluster.provisioner()
    vars(loop).update(volumes_api=AsyncMock(), _call_kubelet=AsyncMock())
    await loop._clean_up(volume)
    loop._call_kubelet.assert_not_called()
    assert [call[0] for call in loop.volumes_api.method_calls] == ["update"], "only the finalizer goes"


def with_label(name: str, label: str) -> Object:
    made = node(name)
    made["metadata"]["labels"] = {"kubernetes.io/hostname": name, **({label: "true"} if label else {})}
    return made


@pytest.mark.parametrize("mode", ["ReadWriteMany", "ReadOnlyMany"])
@pytest.mark.parametrize(
    ("labels", "reaching"),
    [
        ([SHARES, SHARES, SHARES], 3),
        ([SHARES, SHARES, hollow.LABEL], 2),
        ([hollow.LABEL, hollow.LABEL], 2),
        ([""], 1),
        ([SHARES, SHARES, ""], 0),
        (["", SHARES], 0),
        (["", ""], 0),
    ],
)
def test_a_volume_for_many_nodes_serves_all_real_ones_or_is_not_made(mode, labels, reaching) -> None:
    wanted = claim(storageClassName="standard", accessModes=[mode])
    wanted["metadata"]["annotations"] = {volumes.SELECTED_NODE: "node-0"}
    loop = Cluster(wanted).provisioner()
    loop.nodes._apply("DELETED", node("node-1"))
    nodes = [with_label(f"node-{number}", label) for number, label in enumerate(labels)]
    for each in reversed(nodes):
        loop.nodes._apply("ADDED", each)
    if not reaching:
        with pytest.raises(CannotProvision, match=f"node-{len(nodes) - 1} cannot mount a directory of node-0"):
            loop._node_for(wanted)
        return
    made = volume_for(wanted, "pvc-1", CLASS, loop._node_for(wanted), "/kubelet/local-volumes/pvc-1")
    assert sum(volumes.reachable_from(made, meta.labels(each)) for each in nodes) == reaching
    assert meta.name(loop._node_of(made)) == "node-0", "only that node may be asked to delete the directory"
