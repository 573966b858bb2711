"""Conversion of an extension server's ``APIResourceList`` to aggregated discovery."""

from typing import Any

import pytest

from minik8s.apiserver.discovery.conversion import to_aggregated


def listed(*resources: Any) -> dict[str, Any]:
    return {"kind": "APIResourceList", "resources": list(resources)}


def test_subresources_are_nested_below_their_resources() -> None:
    pods = {"name": "pods", "singularName": "pod", "namespaced": True, "kind": "PodMetrics", "verbs": ["get", "list"]}
    status = {"name": "pods/status", "namespaced": True, "kind": "PodMetrics", "verbs": ["get"]}
    orphan = {"name": "nodes/proxy", "namespaced": False, "kind": "Options", "version": "v1", "verbs": ["create"]}
    kind = {"group": "", "version": "", "kind": "PodMetrics"}
    assert to_aggregated(listed(status, pods, orphan)) == [
        {
            "resource": "pods", "responseKind": kind, "scope": "Namespaced", "singularResource": "pod", "verbs": ["get", "list"],
            "subresources": [{"subresource": "status", "responseKind": kind, "verbs": ["get"]}],
        },
        {
            "resource": "nodes", "responseKind": {"group": "", "version": "", "kind": ""}, "scope": "Cluster",
            "subresources": [
                {"subresource": "proxy", "responseKind": {"group": "", "version": "v1", "kind": "Options"}, "verbs": ["create"]}
            ],
        },
    ]  # fmt: skip


@pytest.mark.parametrize(
    "document",
    [
        None,
        [],
        {},
        {"kind": "APIResourceList"},
        {"kind": "Status", "resources": []},
        listed("pods"),
        listed({"name": 1}),
        listed({"name": "x", "verbs": "get"}),
        listed({"name": "x", "verbs": [1]}),
        listed({"name": "x", "kind": {}}),
        listed(*({"name": str(i)} for i in range(2001))),
    ],
)
def test_a_malformed_resource_list_is_rejected(document: Any) -> None:
    with pytest.raises(ValueError):
        to_aggregated(document)
