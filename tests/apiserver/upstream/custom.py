"""Requests about a custom kind with its schema and CEL rules (``custom.yaml``), and an admission policy for it."""

import json
from collections.abc import Iterator
from pathlib import Path

import yaml

from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import Resource
from tests.apiserver.upstream.questions import Kind, Question, about_kind

_GROUP = "custom.example.com"
_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
_ADMISSION = "/apis/admissionregistration.k8s.io/v1"
_LAMPS = Resource(_GROUP, "v1", "Lamp", "lamps", "lamp", namespaced=True, subresources=("scale", "status"))
_LAMP = {"apiVersion": _LAMPS.api_version, "kind": "Lamp", "spec": {"word": "ab"}}
#: A lamp of that size breaks the rule.
_VALIDATIONS: dict[int, Object] = {
    3: {"expression": "variables.size != 3"},
    4: {"expression": "variables.size != 4", "message": "not four", "reason": "Forbidden"},
    5: {"expression": "variables.size != 5", "messageExpression": "'not ' + string(variables.size)"},
    6: {"expression": "variables.size != 6 || object.spec.nope"},
    7: {
        "expression": "variables.size != 7",
        "messageExpression": "string(object.nope)",
        "reason": "RequestEntityTooLarge",
    },
}


def custom() -> Iterator[Question]:
    table = yaml.safe_load((Path(__file__).parent / "custom.yaml").read_text())
    for schema in table["schemas"]:
        yield Question("schemas", json.dumps(schema), "POST", f"{_DEFINITIONS}?dryRun=All", _definition("Try", schema))
    spec = {"type": "object", "properties": {name: row[0] for name, row in table["fields"].items()}}
    scale = {"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"}
    definition = _definition("Lamp", spec, subresources={"status": {}, "scale": scale})
    yield Question("lamps", "define", "POST", _DEFINITIONS, definition)
    yield Question("lamps", "wait", "GET", _LAMPS.path("default"), until=200)
    odd = [{f"spec/{name}": value} for name, (_, *values) in table["fields"].items() for value in values]
    yield from about_kind(Kind(_LAMPS, _LAMP, "ok", [*odd, {"spec": None}, {"spec/nope": 1}, {"status": {"size": 1}}]))
    yield from _policy()


def _definition(kind: str, spec: Object, **more: Object) -> Object:
    plural = f"{kind.lower()}s"
    status = {"type": "object", "properties": {"size": {"type": "integer"}}}
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec, "status": status}}}
    return {
        "metadata": {"name": f"{plural}.{_GROUP}"},
        "spec": {
            "group": _GROUP,
            "scope": "Namespaced",
            "names": {"plural": plural, "kind": kind},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema, **more}],
        },
    }


def _policy() -> Iterator[Question]:
    rule = {"operations": ["CREATE"], "apiGroups": [_GROUP], "apiVersions": ["v1"], "resources": ["lamps"]}
    policy = {
        "matchConstraints": {"resourceRules": [rule]},
        "variables": [{"name": "size", "expression": "object.spec.size"}],
        "validations": list(_VALIDATIONS.values()),
    }
    for plural, spec in (
        ("validatingadmissionpolicies", policy),
        ("validatingadmissionpolicybindings", {"policyName": "sizes", "validationActions": ["Deny"]}),
    ):
        yield Question(
            "policy", plural, "POST", f"{_ADMISSION}/{plural}", {"metadata": {"name": "sizes"}, "spec": spec}
        )
    path = f"{_LAMPS.path('default')}?dryRun=All"
    for size in (*_VALIDATIONS, 8):
        lamp = {**_LAMP, "metadata": {"name": "a"}, "spec": {"size": size}}
        yield Question("policy", f"a lamp of size {size}", "POST", path, lamp, until=422 if size == 3 else None)
