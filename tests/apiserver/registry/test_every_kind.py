"""Properties that hold for every kind and any input: validation never crashes, defaulting is idempotent, table rows
match their columns.
"""

import copy
import time
from collections.abc import Callable, Iterator
from random import Random
from typing import Any

import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.resources import RESOURCES, Resource
from minik8s.apimachinery.schema import decode, schema_for
from minik8s.apiserver.registry import CONVERSIONS, STRATEGIES
from tests.apimachinery.objects import random_object

SERVED = [r for r in RESOURCES if r.stored]
IDS = [f"{r.plural}.{r.group}/{r.version}" for r in SERVED]
SEEDS = range(60)

every_kind = pytest.mark.parametrize("resource", SERVED, ids=IDS)


def made(resource: Resource, seed: int) -> dict[str, Any]:
    random = Random(seed)
    obj: dict[str, Any] = decode(schema_for(resource), random_object(schema_for(resource), random))[0]
    obj |= {"apiVersion": resource.api_version, "kind": resource.kind}
    metadata = obj["metadata"]
    metadata["name"] = random.choice(["web", "web", "Bad_Name"])
    metadata.pop("namespace", None)
    if resource.namespaced:
        metadata["namespace"] = "default"
    return obj


def objects(resource: Resource) -> Iterator[dict[str, Any]]:
    return (made(resource, seed) for seed in SEEDS)


def refusal(write: Callable[..., None], *objects: dict[str, Any]) -> StatusError | None:
    try:
        write(*objects)
    except StatusError as error:
        return error
    return None


@every_kind
def test_create_validation_never_crashes_on_arbitrary_objects(resource: Resource) -> None:
    strategy = STRATEGIES[resource]
    for obj in objects(resource):
        strategy.default(obj)
        refused = refusal(strategy.before_create, obj)
        assert refused is None or (refused.code == 422 and refused.causes)
        strategy.warnings(obj)
        strategy.grace_period(obj, None)


@every_kind
def test_update_validation_never_crashes_on_arbitrary_objects(resource: Resource) -> None:
    strategy = STRATEGIES[resource]
    for seed, new in enumerate(objects(resource)):
        old = made(resource, seed + 1000)
        for obj in (old, new):
            strategy.default(obj)
            obj["metadata"]["resourceVersion"] = "1"
        for update in (strategy.before_update, strategy.before_status_update):
            refused = refusal(update, copy.deepcopy(new), copy.deepcopy(old))
            assert refused is None or refused.code == 422


@every_kind
def test_table_rows_fit_their_columns_and_selectable_fields_can_be_read(resource: Resource) -> None:
    strategy = STRATEGIES[resource]
    for obj in objects(resource):
        for candidate in (obj, {**obj, "status": {}}, {"apiVersion": obj["apiVersion"], "metadata": obj["metadata"]}):
            cells = strategy.cells(candidate, time.time())
            assert len(cells) == len(strategy.columns)
            assert all(isinstance(c, str | int | bool | None) for c in cells)
            assert all(isinstance(v, str) for v in strategy.selectable_fields(candidate).values())


@every_kind
def test_defaulting_is_idempotent(resource: Resource) -> None:
    """An object must not change when it is stored and read back, or applied again."""
    strategy, schema = STRATEGIES[resource], schema_for(resource)
    for obj in objects(resource):
        strategy.default(obj)
        once = copy.deepcopy(obj)
        strategy.default(obj)
        assert obj == once
        again, unknown = decode(schema, once)
        assert (again, unknown) == (once, [])


@pytest.mark.parametrize("resource", CONVERSIONS, ids=lambda r: r.api_version)
def test_conversion_between_versions_is_lossless(resource: Resource) -> None:
    conversion = CONVERSIONS[resource]
    stored = next(r for r in SERVED if r.kind == resource.kind and r.api_version == resource.stored_api_version)
    for obj in objects(stored):
        STRATEGIES[stored].default(obj)
        served = conversion.to_served(copy.deepcopy(obj))
        assert served["apiVersion"] == resource.api_version
        # what is served is a whole object of that version
        assert decode(schema_for(resource), served)[1] == []
        back = conversion.to_stored(served)
        for each in (back, obj):  # as upstream, v1 reorders metrics, derives their types and fills in zero amounts
            each.get("spec", {}).pop("metrics", None)
            each.get("status", {}).pop("currentMetrics", None)
        assert back == obj


@every_kind
def test_supported_field_labels_have_values_and_others_are_rejected(resource: Resource) -> None:
    strategy = STRATEGIES[resource]
    fields = strategy.selectable_fields({"metadata": {"name": "n", "namespace": "ns"}})
    for label in strategy.selectable:
        assert strategy.check_field_label(label) in fields
    with pytest.raises(StatusError) as error:
        strategy.check_field_label("spec.nonsense")
    assert error.value.code == 400
    assert "spec.nonsense" in error.value.message
