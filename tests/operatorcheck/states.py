"""Builds the cluster states that the operator check compares."""

import uuid
from collections import Counter

from minik8s.operatorcheck.baseline import Baseline
from minik8s.operatorcheck.checkpoint import Checkpoint, Ref, Version
from minik8s.operatorcheck.edits import Edit
from minik8s.operatorcheck.transitions import lag


def obj(kind, name, metadata=(), **content):
    metadata = {"name": name, "namespace": "ns", "uid": str(uuid.uuid4()), **dict(metadata)}
    return {"apiVersion": "v1", "kind": kind, "metadata": metadata, **content}


def state(*objects, before=(), deleted=(), written=()):
    def by_ref(found):
        return {Ref.from_object(each): Version(each) for each in found}

    now = by_ref(objects)
    counts = Counter(map(Ref.from_object, deleted))
    return Checkpoint(now, by_ref(before), by_ref(deleted) | now, counts, frozenset(map(Ref.from_object, written)))


SAMPLE = Ref("", "Widget", "ns", "a")
IMAGE = Edit("image", ("spec", "image"), "a", "b")


def workload(image="a", **more):
    return obj("StatefulSet", "a", spec={"image": image, **more})


A = [workload(), obj("Service", "a"), obj("PersistentVolumeClaim", "data"), obj("ConfigMap", "config-aaa")]


def from_a(*objects, value="b"):
    baseline = Baseline([[state(obj("Widget", "a", spec={"image": "a"}), *A)]])
    return baseline.differences(0, state(obj("Widget", "a", spec={"image": value}), *objects))


def judged(created, changed, *, is_undo=False):
    return lag(SAMPLE, IMAGE, from_a(*created), from_a(*changed, value="ba"[is_undo]), [SAMPLE], is_undo=is_undo)
