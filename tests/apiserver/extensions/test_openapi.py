"""The OpenAPI definitions of custom kinds."""

import pytest

from minik8s.apiserver.extensions import openapi
from tests.apiserver.extensions.made import SCHEMA, definition, version


@pytest.mark.parametrize("openapi_version", [2, 3])
def test_selectable_fields_and_documentation_are_published(openapi_version: int) -> None:
    documented = {**SCHEMA, "externalDocs": {"url": "https://docs.example"}}
    crd = definition(
        "tabs", "Tab", version("v1", documented, selectableFields=[{"jsonPath": ".spec.when"}]), group="a.b"
    )
    crd["metadata"]["uid"] = "1"
    crd["status"] = {"conditions": [{"type": "Established", "status": "True"}]}
    openapi.register_kinds([crd])
    try:
        published = openapi.definitions(openapi_version)
    finally:
        openapi.register_kinds([])
    assert published["b.a.v1.Tab"]["externalDocs"] == documented["externalDocs"]
    for name in ("b.a.v1.Tab", "b.a.v1.TabList"):
        assert published[name]["x-kubernetes-selectable-fields"] == [{"fieldPath": "spec.when"}]
