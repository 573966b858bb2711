from typing import Any

from minik8s.apimachinery.apply.scale import to_object, to_scale
from tests.apimachinery.apply.deployments import T

_REPLICAS = {"f:spec": {"f:replicas": {}}}


def _entry(
    manager: str, operation: str, version: str, owned: Any, time: str | None = None, sub: str = ""
) -> dict[str, Any]:
    entry = {"manager": manager, "operation": operation, "apiVersion": version}
    if time:
        entry["time"] = time
    entry |= {"fieldsType": "FieldsV1", "fieldsV1": owned}
    return entry | ({"subresource": sub} if sub else {})


_OBJECT = [
    _entry("a", "Apply", "apps/v1", {"f:spec": {"f:paused": {}, "f:replicas": {}}}, T[1]),
    _entry("b", "Update", "apps/v1", {"f:spec": {"f:paused": {}}}, T[2]),
    _entry("c", "Update", "apps/v1beta1", _REPLICAS, T[2]),
]


def test_scale_lists_the_owners_of_replicas() -> None:
    assert to_scale(_OBJECT, "apps/v1") == [_entry("a", "Apply", "autoscaling/v1", _REPLICAS, T[1])]


def test_scaling_takes_replicas_from_the_parents_managers() -> None:
    scaler = _entry("hpa", "Update", "autoscaling/v1", _REPLICAS, T[3], "scale")
    assert to_object(_OBJECT, [scaler], "apps/v1") == [
        _entry("a", "Apply", "apps/v1", {"f:spec": {"f:paused": {}}}, T[1]),
        _entry("hpa", "Update", "apps/v1", _REPLICAS, None, "scale"),
        _entry("b", "Update", "apps/v1", {"f:spec": {"f:paused": {}}}, T[2]),
    ]


def test_unchanged_scale_keeps_the_parents_managed_fields() -> None:
    entries = [_entry("b", "Update", "apps/v1", {"f:spec": {"f:paused": {}, "f:replicas": {}}}, T[2])]
    assert to_object(entries, to_scale(entries, "apps/v1"), "apps/v1") == entries


def test_manager_owning_only_replicas_is_dropped_when_it_loses_them() -> None:
    entries = [_entry("a", "Apply", "apps/v1", _REPLICAS, T[1])]
    assert to_object(entries, [], "apps/v1") == []


def test_each_version_has_its_own_replicas_path_or_none() -> None:
    sized = _entry("a", "Apply", "g/v1", {"f:spec": {"f:size": {}}}, T[1])
    unscaled = _entry("b", "Apply", "g/v2", _REPLICAS, T[2])
    versions = {"g/v1": ("f:spec", "f:size"), "g/v2": None}
    assert [entry["manager"] for entry in to_scale([sized, unscaled], "g/v3", versions=versions)] == ["a"]
    assert to_object([sized, unscaled], [], "g/v3", versions=versions) == [unscaled]
