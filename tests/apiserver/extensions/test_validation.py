"""Validation of CustomResourceDefinitions, with upstream's messages."""

from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from tests.apiserver.extensions.made import SCHEMA, definition, version
from tests.apiserver.registry.made import changed, create, refusals, row, update, update_refusals

LABEL = "a DNS-1035 label must consist of"


def made(**spec: Any) -> Object:
    crd = definition("crontabs", "CronTab", group="example.com")
    crd["spec"].update(spec)
    return crd


def test_a_new_crd_gets_its_defaults_and_table_row() -> None:
    crd = create(made())
    assert crd["spec"]["names"] == {
        "plural": "crontabs",
        "kind": "CronTab",
        "singular": "crontab",
        "listKind": "CronTabList",
    }
    assert crd["spec"]["conversion"] == {"strategy": "None"}
    assert crd["status"] == {"conditions": [], "acceptedNames": {"kind": "", "plural": ""}, "storedVersions": ["v1"]}
    assert row(crd) == ["crontabs.example.com", "2024-01-01T00:00:00Z"]


@pytest.mark.parametrize(
    ("path", "value", "refusal"),
    [
        ("metadata/name", "other.example.com", 'must be spec.names.plural+"."+spec.group'),
        ("spec/group", "example", 'spec.group: Invalid value: "example": should be a domain with at least one dot'),
        ("spec/scope", "Everywhere", 'spec.scope: Unsupported value: "Everywhere": supported values: "Cluster", "Namespaced"'),
        ("spec/scope", None, "spec.scope: Required value"),
        ("spec/names/kind", "cron tab", 'spec.names.kind: Invalid value: "cron tab": may have mixed case, but should otherwise'),
        ("spec/names/listKind", "CronTab", 'spec.names.listKind: Invalid value: "CronTab": kind and listKind may not be the same'),
        ("spec/names/shortNames", ["C T"], f'spec.names.shortNames[0]: Invalid value: "C T": {LABEL}'),
        ("spec/versions/0/name", "V1", f'spec.versions[0].name: Invalid value: "V1": {LABEL}'),
        ("spec/versions/0/schema", None, "spec.versions[0].schema.openAPIV3Schema: Required value"),
        ("spec/versions/0/deprecationWarning", "x", 'spec.versions[0].deprecationWarning: Invalid value: "x": can only be set for'),
        ("spec/versions/0/subresources", {"scale": {"specReplicasPath": ".status.x", "statusReplicasPath": ".status.x"}},
         'spec.subresources.scale.specReplicasPath: Invalid value: ".status.x": should be a json path under .spec'),
        ("spec/versions/0/additionalPrinterColumns", [{"name": "a", "type": "text", "jsonPath": ".spec"}],
         'spec.additionalPrinterColumns[0].type: Invalid value: "text": must be one of boolean,date,integer,number,string'),
        ("spec/versions/0/selectableFields", [{"jsonPath": ".spec"}],
         'spec.selectableFields[0].jsonPath: Invalid value: ".spec": must point to a field of type string, boolean or integer.'),
        ("spec/versions/0/selectableFields", [{"jsonPath": ".spec.no"}],
         'spec.selectableFields[0].jsonPath: Invalid value: ".spec.no": is an invalid path: does not refer to a valid field'),
        ("spec/versions/0/schema/openAPIV3Schema/type", None, "spec.validation.openAPIV3Schema.type: Required value: must not be empty"),
        ("spec/preserveUnknownFields", True, "spec.preserveUnknownFields: Invalid value: true: cannot set to true, set x-kubernetes-"),
        ("spec/conversion", {"strategy": "Webhook"}, "spec.conversion.webhookClientConfig: Required value: required when strategy is"),
        ("spec/conversion", {"strategy": "Webhook", "webhook": {"clientConfig": {"url": "http://a.b"}, "conversionReviewVersions": ["v1"]}},
         "spec.conversion.webhookClientConfig.url: Invalid value: \"http\": 'https' is the only allowed URL scheme"),
    ],
)  # fmt: skip
def test_crd_validation_errors_match_upstream(path: str, value: Any, refusal: str) -> None:
    found = refusals(changed(made(), path, value))
    assert any(refusal in line for line in found), found


def test_crd_needs_one_storage_version_and_unique_version_names() -> None:
    found = refusals(made(versions=[version("v1"), version("v1")]))
    assert [line.rpartition(": ")[2] for line in found] == [
        "must contain unique version names",
        "must have exactly one version marked as storage version",
    ]


def test_errors_name_the_version_when_versions_differ() -> None:
    wrong = {"type": "object", "properties": {"a": {}}}
    found = refusals(made(versions=[version("v1", SCHEMA), version("v2", wrong, storage=False)]))
    assert found == [
        "spec.versions[1].schema.openAPIV3Schema.properties[a].type: Required value: must not be empty for specified object fields"
    ]


def test_crd_in_a_kubernetes_group_needs_the_approval_annotation() -> None:
    crd = changed(changed(made(), "spec/group", "demo.k8s.io"), "metadata/name", "crontabs.demo.k8s.io")
    assert refusals(crd)[0].startswith(
        "metadata.annotations[api-approved.kubernetes.io]: Required value: protected groups must"
    )
    create(changed(crd, "metadata/annotations", {"api-approved.kubernetes.io": "unapproved, a test"}))


def test_scope_and_kind_of_an_established_crd_are_immutable() -> None:
    crd = create(made())
    assert update_refusals(crd, spec__names__plural="tabs")[0] == (
        'spec.names.plural: Invalid value: "tabs": field is immutable'
    )
    assert update(crd, spec__scope="Cluster")["metadata"]["generation"] == 2, "nobody can have made an instance yet"
    crd["status"]["conditions"] = [
        {"type": "Established", "status": "True", "lastTransitionTime": "2024-01-01T00:00:00Z"}
    ]
    assert update_refusals(crd, spec__scope="Cluster") == ['spec.scope: Invalid value: "Cluster": field is immutable']


def test_version_listed_in_stored_versions_cannot_be_removed() -> None:
    crd = create(made())
    both = [version("v1", storage=False), version("v2")]
    newer = update(crd, spec__versions=both)
    assert newer["status"]["storedVersions"] == ["v1", "v2"]
    (refusal,) = update_refusals(newer, spec__versions=both[1:])
    assert refusal.startswith(
        'status.storedVersions[0]: Invalid value: "v1": missing from spec.versions; v1 was previously a'
    )
