"""Which operations a webhook or a policy is for, without a server."""

import asyncio
from collections.abc import Mapping
from typing import Any

import pytest

from minik8s.apimachinery import errors
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.resources import RESOURCES, Resource, lookup
from minik8s.apiserver.admission.matching import Criteria, is_exempt, namespace_of, of_resources, of_webhook
from minik8s.apiserver.admission_chain import Attributes
from minik8s.apiserver.user import User

_USER = User("somebody")
_NAMESPACES: dict[str, dict[str, str]] = {"shop": {"team": "blue"}, "bare": {}}


def _row(plural: str, group: str = "", version: str = "v1") -> Resource:
    found = lookup(group, version, plural)
    assert found is not None
    return found


def _operation(operation: str, plural: str, *, group: str = "", version: str = "v1", **more: Any) -> Attributes:
    """On an object x in namespace shop unless told otherwise."""
    plural, _, subresource = plural.partition("/")
    row = _row(plural, group, version)
    obj = more.pop("obj", {"metadata": {"name": "x"}})
    more.setdefault("namespace", "shop" if row.namespaced else "")
    return Attributes(operation, row, obj, more.pop("old", None), _USER, name="x", subresource=subresource, **more)


def _rule(resources: str = "*/*", operations: str = "*", groups: str = "*", versions: str = "*", **more: Any) -> Object:
    """Lists are given as words; the core group is ``core``."""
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
    """The version by which it matched."""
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
def test_a_rule_names_operations_groups_versions_resources_and_a_scope(
    rule: Object, operation: str, resource: str, expected: bool
) -> None:
    found = _match(of_webhook({"rules": [rule]}), _operation(operation, resource))

    assert (found is not None) == expected


def test_a_webhook_without_rules_is_for_nothing_and_a_binding_without_them_for_everything() -> None:
    attributes = _operation("CREATE", "pods")

    assert _match(of_webhook({}), attributes) is None
    assert _match(of_resources({}), attributes) == "v1"
    assert _match(of_resources(None), attributes) == "v1"


@pytest.mark.parametrize(("policy", "expected"), [("Equivalent", "autoscaling/v2"), ("Exact", None)])
def test_an_equivalent_version_matches_where_the_policy_lets_it(policy: str, expected: str | None) -> None:
    rules = [_rule("horizontalpodautoscalers", groups="autoscaling", versions="v2")]
    old_version = _operation("CREATE", "horizontalpodautoscalers", group="autoscaling", version="v1")

    assert _match(of_webhook({"rules": rules, "matchPolicy": policy}), old_version) == expected


def test_the_version_of_the_request_goes_before_an_equivalent_one() -> None:
    rules = [_rule("horizontalpodautoscalers", versions="v2"), _rule("horizontalpodautoscalers", versions="v1")]
    old_version = _operation("CREATE", "horizontalpodautoscalers", group="autoscaling", version="v1")

    assert _match(of_webhook({"rules": rules, "matchPolicy": "Equivalent"}), old_version) == "autoscaling/v1"


def test_an_equivalent_kind_may_lie_in_another_group() -> None:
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
def test_the_object_selector_asks_the_new_and_the_old_object(
    new: Object | None, old: Object | None, expected: bool
) -> None:
    criteria = of_webhook({"rules": [_rule()], "objectSelector": {"matchLabels": {"ask": "yes"}}})

    assert (_match(criteria, _operation("UPDATE", "pods", obj=new, old=old)) is not None) == expected


def test_options_without_metadata_match_no_selector_not_even_one_of_absence() -> None:
    absent = {"matchExpressions": [{"key": "skip", "operator": "DoesNotExist"}]}
    criteria = of_webhook({"rules": [_rule()], "objectSelector": absent})

    assert _match(criteria, _operation("CONNECT", "pods/exec", obj={"kind": "PodExecOptions"})) is None


_BLUE = of_webhook({"rules": [_rule("pods nodes namespaces")], "namespaceSelector": {"matchLabels": {"team": "blue"}}})


def test_the_namespace_selector_asks_the_objects_namespace() -> None:
    assert _match(_BLUE, _operation("CREATE", "pods")) == "v1"
    assert _match(_BLUE, _operation("CREATE", "pods", namespace="bare")) is None


def test_what_is_in_no_namespace_is_never_exempted() -> None:
    assert _match(_BLUE, _operation("CREATE", "nodes")) == "v1"


def test_a_namespace_is_chosen_by_the_labels_that_it_is_going_to_have() -> None:
    blue, bare = {"metadata": {"labels": {"team": "blue"}}}, {"metadata": {}}

    assert _match(_BLUE, _operation("CREATE", "namespaces", obj=blue)) == "v1"
    assert _match(_BLUE, _operation("UPDATE", "namespaces", obj=bare, old=blue)) is None


def test_a_namespace_that_is_not_there_only_matters_to_whom_the_rest_applies() -> None:
    assert _match(_BLUE, _operation("CREATE", "services", namespace="gone")) is None
    with pytest.raises(errors.StatusError) as refused:
        _match(_BLUE, _operation("CREATE", "pods", namespace="gone"))
    assert refused.value.message == 'namespaces "gone" not found'


def test_a_policy_may_exclude_and_may_name_objects() -> None:
    excluding = of_resources({"resourceRules": [_rule()], "excludeResourceRules": [_rule("pods")]})
    naming = of_resources({"resourceRules": [_rule(resourceNames=["x"])]})
    naming_another = of_resources({"resourceRules": [_rule(resourceNames=["y"])]})

    assert _match(excluding, _operation("CREATE", "pods")) is None
    assert _match(excluding, _operation("CREATE", "services")) == "v1"
    assert _match(naming, _operation("CREATE", "pods")) == "v1"
    assert _match(naming_another, _operation("CREATE", "pods")) is None


def test_a_namespace_counts_as_in_itself() -> None:
    assert namespace_of(_operation("UPDATE", "namespaces")) == "x"
    assert namespace_of(_operation("UPDATE", "nodes")) == ""
    assert namespace_of(_operation("UPDATE", "pods")) == "shop"


def test_what_configures_admission_is_exempt_from_it() -> None:
    exempt = {row.kind for row in RESOURCES if is_exempt(row)}

    assert exempt == {
        "MutatingAdmissionPolicy", "MutatingAdmissionPolicyBinding", "MutatingWebhookConfiguration",
        "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding", "ValidatingWebhookConfiguration",
    }  # fmt: skip
