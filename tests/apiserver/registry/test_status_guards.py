"""Rules of status updates that are newer than the recorded kube-apiserver, from the source of v1.36."""

import pytest

from minik8s.apimachinery.resources import RESOURCES
from minik8s.apiserver.registry import STRATEGIES
from minik8s.apiserver.registry.core.pod_status import validate_pod_status


@pytest.mark.parametrize("plural", ["devicetaintrules", "podcertificaterequests", "storageversionmigrations"])
def test_a_status_update_changes_no_metadata(plural: str) -> None:
    resource = next(resource for resource in RESOURCES if resource.plural == plural)
    stored = {"name": "a", "labels": {"a": "b"}}
    sent = {"name": "a", "annotations": {"a": "b"}, "finalizers": ["a.example/a"], "ownerReferences": [{"uid": "1"}]}
    new = {"metadata": sent, "spec": {}, "status": {}}
    STRATEGIES[resource].prepare_for_status_update(new, {"metadata": dict(stored), "spec": {}, "status": {}})
    assert new["metadata"] == stored


@pytest.mark.parametrize(("spec", "fields"), [({}, []), ({"nodeName": "a"}, ["status.nominatedNodeName"])])
def test_only_an_unbound_pod_can_be_nominated(spec: dict[str, str], fields: list[str]) -> None:
    old = {"metadata": {}, "spec": spec, "status": {}}
    new = old | {"status": {"nominatedNodeName": "b"}}
    assert [error.field for error in validate_pod_status(new, old)] == fields
