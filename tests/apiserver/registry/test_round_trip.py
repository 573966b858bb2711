"""An object with every field of its kind set round-trips unchanged: no field is lost or added."""

import copy
from typing import Any

import orjson
import pytest

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import RESOURCES, Resource
from minik8s.apimachinery.schema import Schema, decode_object, schema_for
from minik8s.apiserver.registry import CONVERSIONS, STRATEGIES
from minik8s.apiserver.storage import Codec

SERVED = [r for r in RESOURCES if r.stored]
VALUES: Object = {
    "string": "x",
    "integer": 1,
    "number": 1.5,
    "boolean": True,
    "quantity": "1",
    "time": "2024-01-01T00:00:00Z",
    "microtime": "2024-01-01T00:00:00.000001Z",
    "intstr": 1,
    "bytes": "YWJj",
    "any": {"kind": "Any", "a": [1, "b", None, {"c": 1.5}]},
}
#: Fields that a kind's defaulting rewrites, as upstream's does.
REPLACED = {
    "Secret": {".data.key", ".stringData"},
    "StatefulSet": {".spec.volumeClaimTemplates[0].apiVersion", ".spec.volumeClaimTemplates[0].kind"},
}

every_kind = pytest.mark.parametrize("resource", SERVED, ids=[f"{r.plural}.{r.group}/{r.version}" for r in SERVED])


def full(schema: Schema, inside: tuple[Schema, ...] = ()) -> Any:
    """Build a value with every field set to something non-empty; a recursive type is nested once."""
    if schema.kind == "object":
        return {n: full(f.schema, (*inside, schema)) for n, f in schema.fields.items() if f.schema not in inside}
    if schema.kind == "any" and schema.element is not None:
        return full(schema.element, inside) if schema.element not in inside else True
    if schema.element is None:
        return copy.deepcopy(VALUES[schema.kind])
    if schema.element in inside:
        return [{}] if schema.kind == "list" else {"key": {}}
    element = full(schema.element, inside)
    return [element] if schema.kind == "list" else {"key": element}


def sent(resource: Resource) -> Object:
    obj: Object = full(schema_for(resource)) | {"apiVersion": resource.api_version, "kind": resource.kind}
    if not resource.namespaced:
        del obj["metadata"]["namespace"]
    return obj


def count(value: Any) -> int:
    if isinstance(value, dict):
        return sum(1 + count(v) for v in value.values())
    return sum(map(count, value)) if isinstance(value, list) else 0


def test_generated_objects_have_every_field_set() -> None:
    pods = next(r for r in SERVED if r.plural == "pods")
    assert count(sent(pods)) > 1000


@every_kind
def test_decoding_preserves_every_field(resource: Resource) -> None:
    decoded = decode_object(sent(resource), resource)
    assert decoded.strict == []
    assert decoded.obj == sent(resource)


@every_kind
def test_storage_codec_preserves_every_field(resource: Resource) -> None:
    codec, obj = Codec(resource), decode_object(sent(resource), resource).obj
    conversion = CONVERSIONS.get(resource)
    stored = copy.deepcopy(obj) if conversion is None else conversion.to_stored(copy.deepcopy(obj))
    found = codec.decode(codec.encode(stored), 7)
    if conversion is not None:
        found = conversion.to_served(found)
    obj["metadata"]["resourceVersion"] = "7"
    if resource.kind == "HorizontalPodAutoscaler":  # v1 also reports the current metrics in an annotation
        found["metadata"]["annotations"].pop("autoscaling.alpha.kubernetes.io/current-metrics", None)
    assert found == obj
    body = codec.body(codec.encode(stored), 7)
    assert orjson.loads(codec.header + body)["metadata"]["resourceVersion"] == "7"


@every_kind
def test_defaulting_does_not_change_fields_that_are_set(resource: Resource) -> None:
    obj = decode_object(sent(resource), resource).obj
    STRATEGIES[resource].default(obj)
    assert set(_lost(sent(resource), obj, "")) == REPLACED.get(resource.kind, set())


def _lost(before: Any, after: Any, path: str) -> list[str]:
    """List the paths of fields that are missing or changed; added fields are allowed."""
    if isinstance(before, dict) and isinstance(after, dict):
        return [e for k, v in before.items() for e in _lost(v, after.get(k), f"{path}.{k}")]
    if isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        return [e for i, v in enumerate(before) for e in _lost(v, after[i], f"{path}[{i}]")]
    return [] if before == after else [path]
