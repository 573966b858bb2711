"""Validation of object metadata."""

# Tables of upstream's messages read best with one on a line.
# ruff: noqa: E501

from typing import Any

import pytest

from minik8s.apimachinery import names
from tests.apiserver.registry.made import changed, core, create, refusals, update, update_refusals


def with_metadata(**metadata: Any) -> dict[str, Any]:
    obj = core("ConfigMap")
    obj["metadata"] |= metadata
    return obj


OWNER = {"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": "1"}


@pytest.mark.parametrize(
    ("metadata", "why"),
    [
        ({"name": ""}, "metadata.name: Required value: name or generateName is required"),
        ({"name": "a/b"}, 'metadata.name: Invalid value: "a/b": ' + names.dns1123_subdomain("a/b")[0]),
        ({"namespace": ""}, "metadata.namespace: Required value"),
        ({"finalizers": ["orphan", "foregroundDeletion"]}, 'metadata.finalizers: Invalid value: ["orphan","foregroundDeletion"]: finalizer orphan and foregroundDeletion cannot be both set'),
        ({"finalizers": ["a/b", "x"]}, 'metadata.finalizers[1]: Invalid value: "x": name is neither a standard finalizer name nor is it fully qualified'),
        ({"ownerReferences": [{**OWNER, "uid": ""}]}, 'metadata.ownerReferences[0].uid: Required value: must not be empty'),
        ({"annotations": {"a": "x" * (1 << 18)}}, "metadata.annotations: Too long: may not be more than 262144 bytes"),
        ({"labels": {"a": "b c"}}, None),
    ],
)  # fmt: skip
def test_metadata_validation_errors_match_upstream(metadata: dict[str, Any], why: str | None) -> None:
    found = refusals(with_metadata(**metadata))
    assert why in found if why else found[0].startswith('metadata.labels: Invalid value: "b c": a valid label must')


def test_only_one_owner_reference_may_be_the_controller() -> None:
    owners = [{**OWNER, "controller": True}, {**OWNER, "name": "q", "uid": "2", "controller": True}]
    (why,) = refusals(with_metadata(ownerReferences=owners))
    assert why.endswith('Found "true" in references for Pod/p and Pod/q')


def test_cluster_wide_kinds_have_no_namespace() -> None:
    assert refusals(core("Namespace", "default")) == ["metadata.namespace: Forbidden: not allowed on this type"]


def test_update_cannot_change_server_managed_metadata() -> None:
    made = create(with_metadata())
    again = update(made, metadata__creationTimestamp="2000-01-01T00:00:00Z", metadata__uid=None, metadata__generation=4)
    assert again["metadata"] == made["metadata"]
    refused = update_refusals(made, metadata__name="y", metadata__uid="other")
    assert refused == [
        'metadata.name: Invalid value: "y": field is immutable',
        'metadata.uid: Invalid value: "other": field is immutable',
    ]


def test_finalizers_cannot_be_added_to_a_terminating_object() -> None:
    made = create(with_metadata(finalizers=["a/b"]))
    made["metadata"]["deletionTimestamp"] = "2024-01-01T00:00:00Z"
    update(made, metadata__finalizers=None)
    assert update_refusals(made, metadata__finalizers=["a/b", "c/d"]) == [
        "metadata.finalizers: Forbidden: no new finalizers can be added if the object is being deleted, "
        'found new finalizers []string{"c/d"}'
    ]


def test_update_rejects_unqualified_finalizers_except_on_a_few_kinds() -> None:
    made = create(with_metadata(finalizers=["kubernetes"]))
    (why,) = update_refusals(made, metadata__finalizers=["kubernetes", "mine"])
    assert why.startswith('metadata.finalizers[1]: Invalid value: "mine": name is neither a standard finalizer name')
    lease = {**core("Lease"), "apiVersion": "coordination.k8s.io/v1"}
    lease["metadata"]["finalizers"] = ["mine"]
    assert create(lease)["metadata"]["finalizers"] == ["mine"]


def test_limit_range_without_a_name_gets_a_generated_one() -> None:
    made = create(changed(core("LimitRange"), "metadata/name", None))
    assert len(made["metadata"]["name"]) == 36
    assert refusals(changed(core("ResourceQuota"), "metadata/name", None))[0].startswith(
        "metadata.name: Required value"
    )


def test_an_update_may_remove_but_not_add_an_invalid_finalizer() -> None:
    old = changed(create(with_metadata()), "metadata/finalizers", ["a.io/", "a.io/x"])
    assert update(old, metadata__finalizers=["a.io/"])["metadata"]["finalizers"] == ["a.io/"]
    assert "name part must be non-empty" in update_refusals(old, metadata__finalizers=["b.io/"])[0]
