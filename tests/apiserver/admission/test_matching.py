"""Matching of requests against webhook and policy rules, without a server."""

import asyncio
from collections.abc import Mapping
from typing import Any

import pytest

from minik8s.apimachinery import errors
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import RESOURCES, Resource, lookup
from minik8s.apiserver.admission.chain import Attributes
from minik8s.apiserver.admission.matching import Criteria, is_exempt, namespace_of, of_resources, of_webhook
from minik8s.apiserver.authentication.user import User

_USER = User("somebody")
_NAMESPACES: dict[str, dict[str, str]] = {"shop": {"team": "blue"}, "bare": {}}


def _row(plural: str, group: str = "", version: str = "v1") -> Resource:
    found = lookup(group, version, plural)
    assert found is not None
    return found


def _operation(operation: str, plural: str, *, group: str = "", version: str = "v1", **more: Any) -> Attributes:
    """Build a request, by default for the object x in the namespace shop."""
    plural, _, subresource = plural.partition("/")
    row = _row(plural, group, version)
    obj = more.pop("obj", {"metadata": {"name": "x"}})
    more.setdefault("namespace", "shop" if row.namespaced else "")
    return Attributes(operation, row, obj, more.pop("old", None), _USER, name="x", subresource=subresource, **more)


def _rule(resources: str = "*/*", operations: str = "*", groups: str = "*", versions: str = "*", **more: Any) -> Object:
    """Build a rule from space-separated lists; the core group is written ``core``."""
    named = ["" if group == "core" else group for group in groups.split()]
    return {
        "operations": operations.split(), "apiGroups": named, "apiVersions": versions.split(),
        "resources": resources.split(), **more,
    }  # fmt: skip


async def _labels_of(name: str) -> Mapping[str, str]:
    if name not in _NAMESPACES:
        raise errors.not_found(_row("namespaces"), name)
    return _NAMESPACES[name]


def _match(criteria: Criteria, attributes: Attributes) -> str | None:
    """Return the version under which the request matched."""
    row = asyncio.run(criteria.match(attributes, RESOURCES, _labels_of))
    return None if row is None else row.api_version


@pytest.mark.parametrize(
    ("rule", "operation", "resource", "expected"),
    [
        (_rule("pods"), "CREATE", "pods", True),
        (_rule("pods"), "UPDATE", "pods/status", False),
        (_rule("pods/status"), "UPDATE", "pods/status", True),
        (_rule("pods/status"), "UPDATE", "pods", False),
        (_rule("pods/*"), "UPDATE", "pods/status", True),
        (_rule("pods/*"), "UPDATE", "pods", True),
        (_rule("*"), "CREATE", "pods", True),
        (_rule("*"), "CREATE", "pods/eviction", False),
        (_rule("*/eviction"), "CREATE", "pods/eviction", True),
        (_rule("*/*"), "CONNECT", "pods/exec", True),
        (_rule("services pods"), "CREATE", "pods", True),
        (_rule("services"), "CREATE", "pods", False),
        (_rule(operations="CREATE UPDATE"), "UPDATE", "pods", True),
        (_rule(operations="CREATE UPDATE"), "DELETE", "pods", False),
        (_rule(groups="core"), "CREATE", "pods", True),
        (_rule(groups="apps"), "CREATE", "pods", False),
        (_rule(versions="v1"), "CREATE", "pods", True),
        (_rule(versions="v2"), "CREATE", "pods", False),
        (_rule(scope="*"), "CREATE", "nodes", True),
        (_rule(scope="Namespaced"), "CREATE", "pods", True),
        (_rule(scope="Namespaced"), "CREATE", "nodes", False),
        (_rule(scope="Cluster"), "CREATE", "pods", False),
        (_rule(scope="Cluster"), "CREATE", "namespaces", True),
        (_rule(scope="Namespaced"), "UPDATE", "namespaces", False),
    ],
)
def test_rule_matches_by_operation_group_version_resource_and_scope(
    rule: Object, operation: str, resource: str, expected: bool
) -> None:
    found = _match(of_webhook({"rules": [rule]}), _operation(operation, resource))

    assert (found is not None) == expected


def test_empty_rules_match_nothing_for_a_webhook_and_everything_for_a_binding() -> None:
    attributes = _operation("CREATE", "pods")

    assert _match(of_webhook({}), attributes) is None
    assert _match(of_resources({}), attributes) == "v1"
    assert _match(of_resources(None), attributes) == "v1"


@pytest.mark.parametrize(("policy", "expected"), [("Equivalent", "autoscaling/v2"), ("Exact", None)])
def test_equivalent_version_matches_only_with_match_policy_equivalent(policy: str, expected: str | None) -> None:
    rules = [_rule("horizontalpodautoscalers", groups="autoscaling", versions="v2")]
    old_version = _operation("CREATE", "horizontalpodautoscalers", group="autoscaling", version="v1")

    assert _match(of_webhook({"rules": rules, "matchPolicy": policy}), old_version) == expected


def test_request_version_is_preferred_over_an_equivalent_version() -> None:
    rules = [_rule("horizontalpodautoscalers", versions="v2"), _rule("horizontalpodautoscalers", versions="v1")]
    old_version = _operation("CREATE", "horizontalpodautoscalers", group="autoscaling", version="v1")

    assert _match(of_webhook({"rules": rules, "matchPolicy": "Equivalent"}), old_version) == "autoscaling/v1"


def test_equivalent_resource_in_another_group_matches() -> None:
    criteria = of_webhook({"rules": [_rule("events", groups="core")], "matchPolicy": "Equivalent"})

    assert _match(criteria, _operation("CREATE", "events", group="events.k8s.io")) == "v1"


@pytest.mark.parametrize(
    ("new", "old", "expected"),
    [
        ({"metadata": {"labels": {"ask": "yes"}}}, None, True),
        ({"metadata": {}}, None, False),
        ({"metadata": {}}, {"metadata": {"labels": {"ask": "yes"}}}, True),
        (None, {"metadata": {"labels": {"ask": "yes"}}}, True),
        ({"kind": "PodExecOptions"}, None, False),
    ],
)
def test_object_selector_matches_the_new_or_the_old_object(
    new: Object | None, old: Object | None, expected: bool
) -> None:
    criteria = of_webhook({"rules": [_rule()], "objectSelector": {"matchLabels": {"ask": "yes"}}})

    assert (_match(criteria, _operation("UPDATE", "pods", obj=new, old=old)) is not None) == expected


def test_object_without_metadata_matches_no_object_selector() -> None:
    absent = {"matchExpressions": [{"key": "skip", "operator": "DoesNotExist"}]}
    criteria = of_webhook({"rules": [_rule()], "objectSelector": absent})

    assert _match(criteria, _operation("CONNECT", "pods/exec", obj={"kind": "PodExecOptions"})) is None


_BLUE = of_webhook({"rules": [_rule("pods nodes namespaces")], "namespaceSelector": {"matchLabels": {"team": "blue"}}})


def test_namespace_selector_matches_the_labels_of_the_objects_namespace() -> None:
    assert _match(_BLUE, _operation("CREATE", "pods")) == "v1"
    assert _match(_BLUE, _operation("CREATE", "pods", namespace="bare")) is None


def test_cluster_scoped_object_always_matches_the_namespace_selector() -> None:
    assert _match(_BLUE, _operation("CREATE", "nodes")) == "v1"


def test_namespace_object_is_matched_by_its_new_labels() -> None:
    blue, bare = {"metadata": {"labels": {"team": "blue"}}}, {"metadata": {}}

    assert _match(_BLUE, _operation("CREATE", "namespaces", obj=blue)) == "v1"
    assert _match(_BLUE, _operation("UPDATE", "namespaces", obj=bare, old=blue)) is None


def test_missing_namespace_is_an_error_only_if_everything_else_matches() -> None:
    assert _match(_BLUE, _operation("CREATE", "services", namespace="gone")) is None
    with pytest.raises(errors.StatusError) as refused:
        _match(_BLUE, _operation("CREATE", "pods", namespace="gone"))
    assert refused.value.message == 'namespaces "gone" not found'


def test_policy_rules_support_exclusions_and_resource_names() -> None:
    excluding = of_resources({"resourceRules": [_rule()], "excludeResourceRules": [_rule("pods")]})
    naming = of_resources({"resourceRules": [_rule(resourceNames=["x"])]})
    naming_another = of_resources({"resourceRules": [_rule(resourceNames=["y"])]})

    assert _match(excluding, _operation("CREATE", "pods")) is None
    assert _match(excluding, _operation("CREATE", "services")) == "v1"
    assert _match(naming, _operation("CREATE", "pods")) == "v1"
    assert _match(naming_another, _operation("CREATE", "pods")) is None


def test_namespace_of_a_namespace_object_is_its_own_name() -> None:
    assert namespace_of(_operation("UPDATE", "namespaces")) == "x"
    assert namespace_of(_operation("UPDATE", "nodes")) == ""
    assert namespace_of(_operation("UPDATE", "pods")) == "shop"


def test_admission_configuration_resources_are_exempt_from_admission() -> None:
    exempt = {row.kind for row in RESOURCES if is_exempt(row)}

    assert exempt == {
        "MutatingAdmissionPolicy", "MutatingAdmissionPolicyBinding", "MutatingWebhookConfiguration",
        "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding", "ValidatingWebhookConfiguration",
    }  # fmt: skip
