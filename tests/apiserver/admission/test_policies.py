"""ValidatingAdmissionPolicies against an in-process API server: their variables, denials and messages."""

from collections.abc import AsyncIterator, Callable
from typing import Any

import pytest

from minik8s.apimachinery.meta import Object
from tests.apiserver.conftest import Api
from tests.waiting import eventually_async

_KINDS = "/apis/admissionregistration.k8s.io/v1"
_MARK = "marked.example.com"
Configure = Callable[..., Any]
#: The store implementation makes no difference here.
pytestmark = pytest.mark.parametrize("server", ["etcd_raft"], indirect=True)

_EVERYTHING = {"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["*"]}


@pytest.fixture
async def configure(api: Api, namespace: str) -> AsyncIterator[Configure]:
    """Create a policy and binding limited to this test's namespace, and wait until they take effect."""
    made: list[str] = []

    async def create(*validations: Object, binding: Object | None = None, **spec: Any) -> str:
        name = f"{namespace}-{len(made)}"
        # The first validation denies only a marker object, which shows when the policy has taken effect.
        marker = {"expression": f"object == null || object.metadata.?labels['{_MARK}'].orValue('') != '{name}'"}
        policy = {
            "matchConstraints": {"resourceRules": [_EVERYTHING]}, "validations": [marker, *validations], **spec,
        }  # fmt: skip
        selector = {"matchLabels": {"kubernetes.io/metadata.name": namespace}}
        bound = {
            "policyName": name, "validationActions": ["Deny"], "matchResources": {"namespaceSelector": selector},
            **(binding or {}),
        }  # fmt: skip
        for plural, content in (("policies", policy), ("policybindings", bound)):
            await api.create(f"{_KINDS}/validatingadmission{plural}", {"metadata": {"name": name}, "spec": content})
            made.append(f"{_KINDS}/validatingadmission{plural}/{name}")
            await api.synced(f"{_KINDS}/validatingadmission{plural}")
        sent = {"metadata": {"name": "mark", "labels": {_MARK: name}}}

        async def in_force():
            answer = await api.http.post(_maps(namespace), json=sent, params={"dryRun": "All"})
            return name in answer.text and (answer.status_code != 201 or "Deny" not in bound["validationActions"])

        await eventually_async(in_force, "the policy takes effect", 20)
        return name

    yield create
    for path in made:
        await api.call("DELETE", path)
        await api.synced(path.rpartition("/")[0])


def _maps(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}/configmaps"


def _map(name: str = "one", **data: str) -> Object:
    return {"metadata": {"name": name}, "data": data}


async def test_policy_denial_message_matches_upstream(api: Api, configure: Configure, namespace: str) -> None:
    name = await configure(
        {
            "expression": "!has(object.data) || object.data.size() < 2",
            "messageExpression": "'has ' + string(object.data.size())",
        }
    )

    refused = await api.create(_maps(namespace), _map(a="1", b="2"), code=422)

    why = f"ValidatingAdmissionPolicy '{name}' with binding '{name}' denied request: has 2"
    assert refused["message"] == f'configmaps "one" is forbidden: {why}'
    assert refused["reason"] == "Invalid"
    assert refused["details"]["causes"] == [{"message": why}]
    await api.create(_maps(namespace), _map(a="1"))


async def test_policy_expression_can_read_the_operation_and_the_user(
    api: Api, configure: Configure, namespace: str
) -> None:
    facts = [
        "request.operation == 'DELETE' || object.metadata.name == request.name",
        "request.operation != 'UPDATE' || oldObject.data.a == '1'",
        "request.operation != 'CREATE' || oldObject == null",
        f"namespaceObject.metadata.name == '{namespace}' && request.namespace == '{namespace}'",
        "request.kind.kind == 'ConfigMap' && request.resource.resource == 'configmaps'",
        "'system:masters' in request.userInfo.groups",
        "authorizer.requestResource.check('get').allowed()",
        "authorizer.serviceAccount('default', 'nobody').group('').resource('pods').check('create').allowed()",
        "variables.long ? variables.size > 5 : variables.size <= 5",
    ]
    variables = [
        {"name": "size", "expression": "request.name.size()"},
        {"name": "long", "expression": "variables.size > 5"},
    ]
    await configure(*({"expression": fact} for fact in facts), variables=variables)

    await api.create(_maps(namespace), _map(a="1"))
    await api.patch(f"{_maps(namespace)}/one", {"data": {"a": "2"}})
    await api.call("DELETE", f"{_maps(namespace)}/one")


async def test_binding_passes_parameters_to_a_validating_policy(api: Api, configure: Configure, namespace: str) -> None:
    limits = {"metadata": {"name": "limits", "labels": {"for": "tests"}}, "data": {"most": "1"}}
    await api.create(_maps(namespace), limits)
    few = {"expression": "object == null || object.data.size() <= int(params.data.most)", "reason": "Forbidden"}
    selector = {"selector": {"matchLabels": {"for": "tests"}}, "parameterNotFoundAction": "Deny"}
    await configure(few, paramKind={"apiVersion": "v1", "kind": "ConfigMap"}, binding={"paramRef": selector})

    refused = await api.create(_maps(namespace), _map(a="1", b="2"), code=403)
    assert refused["reason"] == "Forbidden"
    assert "failed expression: object == null" in refused["message"]

    await api.call("DELETE", f"{_maps(namespace)}/limits")

    async def params_missing():
        return "no params found" in (await api.http.post(_maps(namespace), json=_map())).text

    await eventually_async(params_missing, "the policy misses its parameters", 20)


async def test_warn_action_admits_the_request_with_a_warning(api: Api, configure: Configure, namespace: str) -> None:
    await configure({"expression": "has(object.data)", "message": "is empty"}, binding={"validationActions": ["Warn"]})
    answer = await api.http.post(_maps(namespace), json={"metadata": {"name": "empty"}})
    assert answer.status_code == 201
    assert "is empty" in answer.headers["warning"]


async def test_match_conditions_select_requests_and_errors_follow_the_failure_policy(
    api: Api, configure: Configure, namespace: str
) -> None:
    broken = {"expression": "object.data.missing == 'x'"}
    mine = {"name": "mine", "expression": "object.metadata.name != 'other'"}
    await configure(broken, failurePolicy="Ignore")
    await configure(broken, matchConditions=[mine])

    await api.create(_maps(namespace), _map("other", a="1"))
    refused = await api.create(_maps(namespace), _map(a="1"), code=422)
    assert "expression 'object.data.missing == 'x'' resulted in error: no such key: missing" in refused["message"]


async def test_validating_policy_that_does_not_compile_is_rejected_on_write(api: Api) -> None:
    spec = {
        "matchConstraints": {"resourceRules": [_EVERYTHING]},
        "matchConditions": [{"name": "a", "expression": "request.nope"}],
        "variables": [{"name": "a", "expression": "variables.b"}, {"name": "b", "expression": "1"}],
        "validations": [{"expression": "object.a +"}, {"expression": "1"}],
        "auditAnnotations": [{"key": "a", "valueExpression": "1"}],
    }
    refused = await api.create(
        f"{_KINDS}/validatingadmissionpolicies", {"metadata": {"name": "wrong"}, "spec": spec}, code=422
    )
    assert [cause["field"] for cause in refused["details"]["causes"]] == [
        "spec.matchConditions[0].expression",
        "spec.variables[0].expression",
        "spec.validations[0].expression",
        "spec.validations[1].expression",
        "spec.auditAnnotations[0].valueExpression",
    ]
    assert "compilation failed: ERROR: <input>:1:8: undefined field 'nope'" in refused["message"]


async def test_policy_status_reports_type_checking_warnings(api: Api, namespace: str) -> None:
    rule = {"operations": ["*"], "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments"]}
    validations = [{"expression": "object.spec.replicas > 1"}, {"expression": "object.replicas > 1"}]
    spec = {"matchConstraints": {"resourceRules": [rule]}, "validations": validations}
    path = f"{_KINDS}/validatingadmissionpolicies"
    made = await api.create(path, {"metadata": {"name": namespace}, "spec": spec})
    assert made["status"]["observedGeneration"] == 1
    (warning,) = made["status"]["typeChecking"]["expressionWarnings"]
    assert warning["fieldRef"] == "spec.validations[1].expression"
    assert warning["warning"].startswith("apps/v1, Kind=Deployment: ERROR: <input>:1:7: undefined field 'replicas'")
    status_path = f"{path}/{namespace}/status"
    await api.call("PUT", status_path, made)
    warning["fieldRef"] = "spec.validations[1"
    assert "invalid JSONPath: unterminated array" in (await api.call("PUT", status_path, made, 422))["message"]
    mended = await api.patch(f"{path}/{namespace}", {"spec": {"validations": validations[:1]}})
    assert mended["status"] == {"observedGeneration": 2, "typeChecking": {}}
    await api.call("DELETE", f"{path}/{namespace}")


async def test_unknown_parameter_kind_denies_what_no_binding_selects(
    api: Api, configure: Configure, namespace: str
) -> None:
    constraints = {
        "resourceRules": [_EVERYTHING], "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
    }  # fmt: skip
    name = await configure(
        paramKind={"apiVersion": "example.com/v1", "kind": "Gone"},
        matchConstraints=constraints,
        binding={"matchResources": {"objectSelector": {"matchLabels": {"no": "object"}}}},
    )
    refused = await api.create(_maps(namespace), {"metadata": {"name": "a"}}, code=422)
    assert f"Policy '{name}' denied request: failed to configure policy: failed to find resource" in refused["message"]


async def test_failed_variable_is_reported_without_its_text(api: Api, configure: Configure, namespace: str) -> None:
    validation = {"expression": "object.metadata.name == 'mark' || variables.a == 1"}
    await configure(validation, variables=[{"name": "a", "expression": "object.nope"}])
    refused = await api.create(_maps(namespace), {"metadata": {"name": "a"}}, code=422)
    assert refused["message"].endswith('composited variable "a" fails to evaluate: no such key: nope')


async def test_messages_of_passing_validations_can_exhaust_the_budget(
    api: Api, configure: Configure, namespace: str
) -> None:
    costly = {"expression": "true", "messageExpression": "string(object.data.a.contains(object.data.a))"}
    await configure(*[costly] * 14)

    await api.create(_maps(namespace), _map("small", a="x"))
    refused = await api.create(_maps(namespace), _map(a="x" * 9000), code=422)

    assert "failed messageExpression: validation failed due to running out of cost budget" in refused["message"]


async def test_a_role_without_rules_has_null_rules(api: Api, configure: Configure, namespace: str) -> None:
    await configure(
        {"expression": "object.kind != 'Role' || object.rules.all(rule, false)"},
        {"expression": "oldObject == null || oldObject.rules == null"},
    )
    roles = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/roles"

    refused = await api.create(roles, {"metadata": {"name": "a"}}, code=422)
    assert "object.rules.all(rule, false)' resulted in error" in refused["message"]

    await api.create(roles, {"metadata": {"name": "a"}, "rules": []})
    await api.patch(f"{roles}/a", {"rules": []})


async def test_an_empty_list_with_a_manager_is_null_unless_the_update_has_it(
    api: Api, configure: Configure, namespace: str
) -> None:
    await configure({"expression": "object.kind != 'Role' || object.rules != null"})
    roles = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/roles"
    role = {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "Role",
        "metadata": {"name": "a", "labels": {"a": "b"}},
    }
    await api.create(roles, role | {"rules": []})
    applying = {
        "headers": {"content-type": "application/apply-patch+yaml"},
        "params": {"fieldManager": "b", "force": "true"},
    }

    for rules, code in (({}, 422), ({"rules": []}, 200)):
        await api.patch(f"{roles}/a", role | rules, "merge", code)
        await api.patch(f"{roles}/a", role | rules, "strategic", code)
        await api.patch(f"{roles}/a", [{"op": "add", "path": f"/{name}", "value": []} for name in rules], "json", code)
        await api.call("PUT", f"{roles}/a", role | rules, code)
        await api.call("PATCH", f"{roles}/a", role | rules, code, **applying)


async def test_a_missing_list_within_an_item_is_null(api: Api, configure: Configure, namespace: str) -> None:
    await configure(
        {"expression": "object.kind != 'PodTemplate' || object.template.spec.volumes[0].projected.sources.all(s, true)"}
    )
    templates = f"/api/v1/namespaces/{namespace}/podtemplates"

    def template(**projected: Any) -> Object:
        spec = {"containers": [{"name": "c", "image": "i"}], "volumes": [{"name": "v", "projected": projected}]}
        return {"metadata": {"name": "a"}, "template": {"spec": spec}}

    assert "resulted in error" in (await api.create(templates, template(), code=422))["message"]
    await api.create(templates, template(sources=[{"configMap": {"name": "a"}}]))


@pytest.mark.parametrize(
    "expression",
    [
        "!(object.metadata == 'a')",
        "!(1 in object.data)",
        "!(object == object.transformMap(name, value, 'a'))",
        "dyn(request.userInfo.groups)[0u] != ''",
        "!(dyn(namespaceObject.metadata) == [])",
    ],
)
async def test_lists_and_maps_of_built_in_objects_refuse_operands_of_another_type(
    api: Api, configure: Configure, namespace: str, expression: str
) -> None:
    await configure({"expression": f"object.metadata.name == 'mark' || {expression}"})
    assert "resulted in error" in (await api.create(_maps(namespace), _map(a="b"), code=422))["message"]


async def test_an_empty_part_of_a_built_in_object_is_no_zero_value(
    api: Api, configure: Configure, namespace: str
) -> None:
    await configure({"expression": "object.kind != 'Role' || !optional.ofNonZeroValue(object.rules).hasValue()"})
    roles = f"/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/roles"
    refused = await api.create(roles, {"metadata": {"name": "a"}, "rules": []}, code=422)
    assert "failed expression" in refused["message"]
    await api.create(roles, {"metadata": {"name": "a"}})


async def test_a_limit_range_without_limits_has_null_limits(api: Api, configure: Configure, namespace: str) -> None:
    await configure({"expression": "object.kind != 'LimitRange' || object.spec.limits != null"})
    ranges = f"/api/v1/namespaces/{namespace}/limitranges"
    await api.create(ranges, {"metadata": {"name": "a"}}, code=422)
    await api.create(ranges, {"metadata": {"name": "a"}, "spec": {"limits": []}})


async def test_an_empty_list_within_an_item_is_null_unless_the_client_wrote_it(
    api: Api, configure: Configure, namespace: str
) -> None:
    empty = "object.template.spec.volumes.filter(v, v.projected.sources != null).map(v, v.name)"
    await configure({"expression": f"object.kind != 'PodTemplate' || {empty} == ['b']"})
    templates = f"/api/v1/namespaces/{namespace}/podtemplates"
    applying = {"headers": {"content-type": "application/apply-patch+yaml"}, "params": {"fieldManager": "b"}}
    missing = {"name": "a", "projected": {}}
    written = {"name": "b", "projected": {"sources": []}}

    def template(name: str, *volumes: Object) -> Object:
        spec = {"containers": [{"name": "c", "image": "i"}], "volumes": list(volumes)}
        return {"apiVersion": "v1", "kind": "PodTemplate", "metadata": {"name": name}, "template": {"spec": spec}}

    await api.create(templates, template("a", missing, written))
    await api.call("PUT", f"{templates}/a", template("a", written, missing))
    await api.patch(f"{templates}/a", template("a", missing, written), "merge")
    await api.patch(f"{templates}/a", {"template": {"spec": {"volumes": [written]}}}, "strategic")
    for code in (201, 200):
        await api.call("PATCH", f"{templates}/b", template("b", missing, written), code, **applying)

    # Upstream's response has null where ours has [], so sending it back must not look like a change.
    await api.call("PUT", f"{templates}/a", await api.get(f"{templates}/a"), 422)
    await api.patch(f"{templates}/a", {"metadata": {"labels": {"a": "b"}}}, "merge", 422)
    await api.create(templates, template("c", missing), code=422)
