from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from minik8s.controllers.attachdetach.plan import FORCE_SECONDS, Plan, attachment, plan
from minik8s.kubelet.volumes.csi.attachments import name_of
from tests.controllers.persistentvolumes.making import volume

IN_USE = "kubernetes.io/csi/d.example.com^disk"


def disk(*modes: str) -> Object:
    source = {"driver": "d.example.com", "volumeHandle": "disk"}
    return volume("pv", csi=source, accessModes=list(modes) or ["ReadWriteOnce"])


def node(name: str = "a", *, ready: bool = True, uses: bool = False, taint: str = "") -> Object:
    return {
        "metadata": {"name": name},
        "spec": {"taints": [{"key": taint}] if taint else []},
        "status": {
            "conditions": [{"type": "Ready", "status": "True" if ready else "Unknown"}],
            "volumesInUse": [IN_USE] if uses else [],
        },
    }


def planned(wanted: str, attached: str, of: Object | None = None, seconds: float = 0, **nodes: Any) -> Plan:
    names = {name: attachment(disk(), name)["metadata"]["name"] for name in attached}
    return plan(of or disk(), wanted, names, {"a": node(), "b": node("b"), **nodes}, dict.fromkeys("ab", seconds))


def test_single_node_volume_moves_only_after_the_first_node_detaches() -> None:
    assert planned("ab", "") == Plan(attach=["a"], refused=["b"])
    assert planned("ab", "a") == Plan(refused=["b"])
    assert planned("b", "a", a=node(uses=True)) == Plan(held=["a"], refused=["b"])
    assert planned("b", "a") == Plan(detach=["a"], refused=["b"])
    assert planned("b", "") == Plan(attach=["b"])


def test_shared_volume_is_attached_to_every_node_that_uses_it() -> None:
    assert planned("ab", "a", disk("ReadWriteMany")) == Plan(attach=["b"])


@pytest.mark.parametrize(
    ("silent", "seconds", "free"),
    [
        (node(uses=True), FORCE_SECONDS, False),
        (node(uses=True, ready=False), FORCE_SECONDS - 1, False),
        (node(uses=True, ready=False), FORCE_SECONDS, True),
        (node(uses=True, taint="node.kubernetes.io/out-of-service"), 0, True),
    ],
)
def test_unused_volume_is_force_detached_from_an_unresponsive_node_after_six_minutes(
    silent: Object, seconds: float, free: bool
) -> None:
    assert bool(planned("", "a", seconds=seconds, a=silent).detach) is free


def test_volume_is_detached_from_a_deleted_node() -> None:
    assert plan(disk(), "a", {"c": "csi-1"}, {"a": node()}, {}) == Plan(detach=["c"], refused=["a"])


def test_deleted_volume_is_detached_once_unmounted() -> None:
    name = attachment(disk(), "a")["metadata"]["name"]
    assert plan(None, "", {"a": name}, {"a": node(uses=True)}, {}) == Plan(held=["a"])
    assert plan(None, "", {"a": name}, {"a": node()}, {}) == Plan(detach=["a"])


def test_attachment_has_the_name_that_kubelets_compute() -> None:
    made = attachment(disk(), "a")
    assert made["metadata"]["name"] == "csi-d36ba1b6f51f5b374fe3d7c8380fb2a6c38470056c155909b3b440bb8f6ffc71"
    assert made["metadata"]["name"] == name_of("d.example.com", "disk", "a")
