"""The kinds against which a validating policy is type-checked, and their types."""

import re

import pytest

from minik8s.apiserver.admission.policies.typechecking import expression_warnings
from minik8s.apiserver.extensions.openapi import register_kinds
from tests.apiserver.extensions.made import definition, version


def warning(expression: str, group: str, *resources: str) -> str:
    rule = {"apiGroups": [group], "apiVersions": ["v1"], "resources": resources}
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": [{"expression": expression}]}
    return "".join(each["warning"] for each in expression_warnings(spec))


@pytest.mark.parametrize(
    ("group", "resources", "kinds"),
    [
        ("authentication.k8s.io", ["tokenreviews"], ["TokenReview"]),
        ("", ["pod", "pods/exec", "deployments"], ["Pod", "Deployment"]),
        ("batch", ["deployments"], []),
        ("*", ["pods"], []),
    ],
)
def test_rules_name_kinds_as_for_a_rest_mapper(group: str, resources: list[str], kinds: list[str]) -> None:
    assert re.findall(r"Kind=(\w+): ERROR", warning("object.nope == 1", group, *resources)) == kinds


def test_custom_kind_has_all_metadata_but_no_untyped_field() -> None:
    fields = {"free": {"x-kubernetes-preserve-unknown-fields": True}, "size": {"type": "integer"}}
    crd = definition("things", "Thing", version(schema={"type": "object", "properties": fields}), group="example.com")
    register_kinds(
        [crd | {"metadata": {"uid": "1"}, "status": {"conditions": [{"type": "Established", "status": "True"}]}}]
    )
    try:
        assert warning("object.size > 1 && object.metadata.labels.a == 'b'", "example.com", "things") == ""
        assert "undefined field 'free'" in warning("object.free.a == 1", "example.com", "things")
    finally:
        register_kinds([])
