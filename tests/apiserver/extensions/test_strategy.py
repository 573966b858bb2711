"""The strategy of custom resources: the fields that ``scale`` reads, and field selectors."""

import orjson
import pytest

from minik8s.apimachinery.errors import StatusError
from minik8s.apimachinery.meta import Object
from minik8s.apiserver.extensions.kinds import Kind
from minik8s.apiserver.extensions.strategy import CustomStrategy
from tests.apiserver.extensions.made import definition, version

SCALE = {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.pool.size", "labelSelectorPath": ".status.by"}


@pytest.fixture
def strategy() -> CustomStrategy:
    free = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    crd = definition("pools", "Pool", version("v1", free, subresources={"status": {}, "scale": SCALE}), scope="Cluster")
    crd["metadata"]["uid"] = "1"
    kind = Kind(crd, orjson.dumps(crd)[1:])
    return CustomStrategy(kind.rows[0], kind.versions[0], terminating=False)


def pool(**content: object) -> Object:
    return {"kind": "Pool", "metadata": {"name": "a", "resourceVersion": "1"}, **content}


@pytest.mark.parametrize(
    ("content", "detail"),
    [
        ({"spec": {"size": None}}, ".spec.size accessor error: <nil> is of the type <nil>, expected int64"),
        ({"spec": {"size": -1}}, "should be a non-negative integer"),
        (
            {"status": {"pool": 1}},
            ".status.pool.size accessor error: 1 is of the type int64, expected map[string]interface{}",
        ),
        (
            {"status": {"by": {"a": "b"}}},
            ".status.by accessor error: map[a:b] is of the type map[string]interface {}, expected string",
        ),
    ],
)
def test_fields_that_scale_reads_must_have_its_types(strategy: CustomStrategy, content: Object, detail: str) -> None:
    assert [error.detail for error in strategy.validate(pool(**content))] == [detail]


def test_stored_replicas_of_another_type_block_scale_but_not_status(strategy: CustomStrategy) -> None:
    old = pool(spec={"size": "many"})
    assert strategy.validate_status_update({**old, "status": {"pool": {"size": 1}}}, old) == []
    with pytest.raises(StatusError, match="many is of the type string") as raised:
        strategy.scaling.show(old)
    assert raised.value.code == 500


def test_cluster_scoped_kind_has_no_namespace_to_select_by(strategy: CustomStrategy) -> None:
    with pytest.raises(StatusError, match=r"field label not supported: metadata\.namespace"):
        strategy.check_field_label("metadata.namespace")
