"""MutatingAdmissionPolicies against an in-process API server: their mutations and their failures."""

import asyncio

import pytest

from minik8s.apimachinery.meta import Object
from tests.apiserver.admission.mutating import _EVERYTHING, _KINDS, Configure, _maps, apply
from tests.apiserver.admission.mutating import configure as configure
from tests.apiserver.admission.webhook_server import patch as webhook_patch
from tests.apiserver.admission.webhook_server import running
from tests.apiserver.conftest import Api
from tests.apiserver.harness import Pki
from tests.apiserver.manifests import deployment, pod

#: The store implementation makes no difference here.
pytestmark = pytest.mark.parametrize("server", ["etcd_raft"], indirect=True)


def patch(expression: str) -> Object:
    return {"patchType": "JSONPatch", "jsonPatch": {"expression": expression}}


def _map(name: str = "one", **data: str) -> Object:
    return {"metadata": {"name": name}, "data": data}


def _deployments(namespace: str) -> str:
    return f"/apis/apps/v1/namespaces/{namespace}/deployments"


async def test_policy_adds_a_label_to_deployments(api: Api, configure: Configure, namespace: str) -> None:
    labels = "Object{metadata: Object.metadata{labels: {'team': variables.team}}}"
    unlabelled = "!has(object.metadata.labels) || !('team' in object.metadata.labels)"
    await configure(
        apply(labels),
        variables=[{"name": "team", "expression": "namespaceObject.metadata.name + '-team'"}],
        matchConditions=[{"name": "unlabelled", "expression": unlabelled}],
    )

    made = await api.create(_deployments(namespace), deployment("one"))
    own = deployment("two")
    own["metadata"]["labels"] = {"team": "mine"}
    kept = await api.create(_deployments(namespace), own)

    assert made["metadata"]["labels"] == {"app": "one", "team": f"{namespace}-team"}
    assert kept["metadata"]["labels"] == {"team": "mine"}


@pytest.mark.parametrize("has_condition", [False, True])
async def test_a_mutation_sees_a_strict_object_only_after_a_match_condition(
    api: Api, configure: Configure, namespace: str, has_condition: bool
) -> None:
    conditions = [{"name": "always", "expression": "true"}] if has_condition else []
    mutation = apply("has(object.data) && object.data == 'a' ? Object{} : Object{}")
    await configure(mutation, matchConditions=conditions)

    answer = await api.create(_maps(namespace), _map(a="1"), code=403 if has_condition else 201)

    assert ("no such overload" in answer.get("message", "")) == has_condition


async def test_json_patch_may_replace_a_missing_member(api: Api, configure: Configure, namespace: str) -> None:
    await configure(patch("has(object.data) ? [JSONPatch{op: 'replace', path: '/data/b', value: '2'}] : []"))

    assert (await api.create(_maps(namespace), _map(a="1")))["data"] == {"a": "1", "b": "2"}


async def test_every_pod_gets_a_sidecar_by_json_patch(api: Api, configure: Configure, namespace: str) -> None:
    sidecar = "Object.spec.containers{name: 'sidecar', image: 'busybox:1', ports: [Object.spec.containers.ports{containerPort: 80}]}"
    key = "'/metadata/annotations/' + jsonpatch.escapeKey('example.com/sidecar')"
    await configure(
        patch(
            f"""
            object.kind != 'Pod' ? [JSONPatch{{op: 'test', path: '/kind', value: 'Pod'}}] : [
              JSONPatch{{op: 'add', path: '/spec/containers/-', value: {sidecar}}},
              JSONPatch{{op: 'add', path: '/metadata/annotations', value: {{}}}},
              JSONPatch{{op: 'add', path: {key}, value: 'yes'}}
            ]"""
        )
    )

    made = await api.create(f"/api/v1/namespaces/{namespace}/pods", pod("p"))
    other = await api.create(_maps(namespace), _map())

    assert [container["name"] for container in made["spec"]["containers"]] == ["c", "sidecar"]
    assert made["spec"]["containers"][1]["ports"] == [{"containerPort": 80, "protocol": "TCP"}], (
        "defaults come after it"
    )
    assert made["metadata"]["annotations"]["example.com/sidecar"] == "yes"
    assert "annotations" not in other["metadata"], "a test that fails leaves the object alone"


async def test_apply_configuration_merges_list_items_by_key(api: Api, configure: Configure, namespace: str) -> None:
    path = "Object.spec.template"
    changed = f"{path}.spec.containers{{name: c.name, imagePullPolicy: 'Always'}}"
    spec = f"{path}.spec{{containers: object.spec.template.spec.containers.map(c, {changed})}}"
    await configure(
        apply(
            f"object.kind == 'Deployment' ? Object{{spec: Object.spec{{template: {path}{{spec: {spec}}}}}}} : Object{{}}"
        )
    )
    made = await api.create(_deployments(namespace), deployment("one"))
    (container,) = made["spec"]["template"]["spec"]["containers"]
    assert (container["image"], container["imagePullPolicy"]) == ("busybox:1", "Always")


@pytest.mark.parametrize(
    ("mutation", "why"),
    [
        (
            apply("Object{data: Object.dada{a: 'x'}}"),
            'type mismatch: unexpected type name "Object.dada", expected "Object.data", which matches field name path from root '
            "Object type",
        ),
        (
            apply("Object{spec: Object.spec{a: 1}}"),
            "error applying patch: failed to convert patch object to typed object: .spec: field not declared in schema",
        ),
        (
            apply("Object{metadata: Object.metadata{ownerReferences: [{'uid': 'a'}]}}"),
            "error applying patch: failed to convert patch object to typed object: .metadata.ownerReferences[0]: "
            "a list or map literal is not allowed in another: construct an object instead",
        ),
        (
            patch("[JSONPatch{op: 'remove', path: '/data/b'}]"),
            "JSON Patch: nothing at /data/b: missing path",
        ),
        (
            patch("[JSONPatch{op: 'add', path: '/data/b', value: object.data.c}]"),
            "expression '[JSONPatch{op: 'add', path: '/data/b', value: object.data.c}]' resulted in error: no such key: c",
        ),
    ],
)
async def test_failed_mutation_rejects_the_request(
    api: Api, configure: Configure, namespace: str, mutation: Object, why: str
) -> None:
    name = await configure(mutation)
    refused = await api.create(_maps(namespace), _map(a="1"), code=403)
    assert refused["message"] == f"policy '{name}' with binding '{name}' denied request: {why}"
    assert refused["reason"] == "Invalid"
    assert refused["details"]["causes"] == [{"message": refused["message"]}]


async def test_failed_mutation_is_skipped_with_failure_policy_ignore(
    api: Api, configure: Configure, namespace: str
) -> None:
    broken, right = apply("Object{nope: 1}"), apply("Object{data: {'b': '2'}}")
    await configure(broken, right, failurePolicy="Ignore")
    assert (await api.create(_maps(namespace), _map(a="1")))["data"] == {"a": "1", "b": "2"}


async def test_apply_configuration_may_not_set_atomic_values(api: Api, configure: Configure, namespace: str) -> None:
    container = "Object.spec.containers{name: 'c', command: ['sh']}"
    await configure(
        apply(f"object.kind == 'Pod' ? Object{{spec: Object.spec{{containers: [{container}]}}}} : Object{{}}")
    )
    refused = await api.create(f"/api/v1/namespaces/{namespace}/pods", pod("p"), code=403)
    why = "invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: .spec.containers[0].command"
    assert refused["message"].endswith(f"denied request: error applying patch: {why}")


async def test_binding_passes_parameters_to_a_mutating_policy(api: Api, configure: Configure, namespace: str) -> None:
    for mode in ("a", "b"):
        labels = {"for": "tests"}
        await api.create(_maps(namespace), {"metadata": {"name": mode, "labels": labels}, "data": {"mode": mode}})
    selector = {"selector": {"matchLabels": {"for": "tests"}}, "parameterNotFoundAction": "Deny"}
    await configure(
        apply("Object{data: {params.data.mode: 'yes'}}"),
        paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
        binding={"paramRef": selector},
    )
    assert (await api.create(_maps(namespace), _map()))["data"] == {"a": "yes", "b": "yes"}


async def test_policy_is_reinvoked_after_later_changes_with_if_needed(
    api: Api, pki: Pki, configure: Configure, namespace: str
) -> None:
    """Policies run before webhooks, and each sees the changes of earlier ones."""
    count = "{'%s': (has(object.data) ? object.data.size() : 0) == 0 ? 'none' : object.data.map(k, k).join('')}"
    await configure(apply(f"Object{{data: {count % 'x'}}}"), reinvocationPolicy="IfNeeded")
    await configure(apply(f"Object{{data: {count % 'y'}}}"))
    path = f"{_KINDS}/mutatingwebhookconfigurations"
    async with running(pki) as hooks:
        added = webhook_patch({"op": "add", "path": "/data/z", "value": "1"})
        webhook = {
            "name": "z.example.com", "clientConfig": hooks.on("/z", added), "rules": [_EVERYTHING], "sideEffects": "None",
            "admissionReviewVersions": ["v1"], "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        }  # fmt: skip
        await api.create(path, {"metadata": {"name": namespace}, "webhooks": [webhook]})
        async with asyncio.timeout(20):
            while not hooks.asked["/z"]:
                made = await api.http.post(_maps(namespace), json=_map(), params={"dryRun": "All"})
        await api.call("DELETE", f"{path}/{namespace}")

        assert hooks.asked["/z"][0]["object"]["data"] == {"x": "none", "y": "x"}
        assert made.json()["data"] == {"x": "xyz", "y": "x", "z": "1"}


async def test_mutating_policy_that_does_not_compile_is_rejected_on_write(api: Api) -> None:
    mutations = [patch("[]"), apply("Object{a: }"), apply("'a'"), patch("[JSONPatch{op: 1}]"), apply("Other{}")]
    spec = {
        "matchConstraints": {"resourceRules": [_EVERYTHING]}, "reinvocationPolicy": "Never", "mutations": mutations,
        "matchConditions": [{"name": "a", "expression": "Object{} == Object{}"}],
    }  # fmt: skip
    path = f"{_KINDS}/mutatingadmissionpolicies"
    refused = await api.create(path, {"metadata": {"name": "wrong"}, "spec": spec}, code=422)
    causes = {cause["field"].removeprefix("spec."): cause["message"] for cause in refused["details"]["causes"]}
    assert list(causes) == [
        "matchConditions[0].expression",
        "mutations[0].jsonPatch.expression",
        "mutations[1].applyConfiguration.expression",
        "mutations[2].applyConfiguration.expression",
        "mutations[3].jsonPatch.expression",
        "mutations[4].applyConfiguration.expression",
    ]
    assert causes["mutations[0].jsonPatch.expression"].endswith("must evaluate to list(JSONPatch) but got list(dyn)")
    assert causes["mutations[2].applyConfiguration.expression"].endswith("must evaluate to Object but got string")
    assert "undeclared reference to 'Other' (in container '')" in causes["mutations[4].applyConfiguration.expression"]


async def test_policy_is_reinvoked_after_its_own_change(api: Api, configure: Configure, namespace: str) -> None:
    appended = "has(object.data) ? Object{data: {'a': object.data.a + 'x'}} : Object{}"
    await configure(apply(appended), reinvocationPolicy="IfNeeded")
    assert (await api.create(_maps(namespace), _map(a="")))["data"] == {"a": "xx"}


async def test_match_conditions_also_see_the_mutated_object(api: Api, configure: Configure, namespace: str) -> None:
    condition = {"name": "old", "expression": "!has(object.data) || object.data.a == 'old'"}
    removed = "has(object.data) ? [JSONPatch{op: 'remove', path: '/data/a'}] : []"
    await configure(patch(removed), matchConditions=[condition])
    refused = await api.create(_maps(namespace), _map(a="old", b="2"), code=403)
    assert refused["message"].endswith("resulted in error: no such key: a")


async def test_values_that_upstream_cannot_merge_fail_their_mutation_alone(
    api: Api, configure: Configure, namespace: str
) -> None:
    values = ("b'a'", "timestamp(0)", "duration('1h')", "optional.none()", "optional.of('kept')")
    labels = [f"Object{{metadata: Object.metadata{{annotations: {{'a{i}': {v}}}}}}}" for i, v in enumerate(values)]
    overhead = "Object{spec: Object.spec{overhead: {'cpu': 'much'}}}"
    priority = "Object{spec: Object.spec{activeDeadlineSeconds: 1u}}"
    await configure(*map(apply, (*labels, overhead, priority)), failurePolicy="Ignore")
    made = await api.create(f"/api/v1/namespaces/{namespace}/pods", pod("p"))
    assert made["metadata"]["annotations"] == {"a4": "kept"}
    assert made["spec"].keys().isdisjoint(("overhead", "activeDeadlineSeconds"))


async def test_a_built_in_kind_cannot_be_mutated_in_another_version(
    api: Api, configure: Configure, namespace: str
) -> None:
    rules = [
        {**_EVERYTHING, "resources": ["configmaps"]},
        {**_EVERYTHING, "resources": ["horizontalpodautoscalers"], "apiVersions": ["v1"]},
    ]
    await configure(matchConstraints={"resourceRules": rules})
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "a"}
    autoscaler = {"metadata": {"name": "a"}, "spec": {"scaleTargetRef": target, "maxReplicas": 2}}
    path = f"/apis/autoscaling/%s/namespaces/{namespace}/horizontalpodautoscalers"
    assert "add autoscaling/v2 to the policy's rules" in (await api.create(path % "v2", autoscaler, 403))["message"]
    await api.create(path % "v1", autoscaler)


async def test_built_in_variables_have_no_kind(api: Api, configure: Configure, namespace: str) -> None:
    await api.create(_maps(namespace), _map("params"))
    shown = "string(has(params.kind) || has(dyn(namespaceObject).kind)) + params.metadata.name"
    await configure(
        apply(f"Object{{data: {{'a': {shown}}}}}"),
        paramKind={"apiVersion": "v1", "kind": "ConfigMap"},
        binding={"paramRef": {"name": "params", "parameterNotFoundAction": "Deny"}},
    )
    assert (await api.create(_maps(namespace), _map()))["data"] == {"a": "falseparams"}


async def test_an_empty_list_within_an_item_stays_empty_when_a_mutation_moves_the_item(
    api: Api, configure: Configure, namespace: str
) -> None:
    rules = "object.kind != 'Role' ? [] : [JSONPatch{%s}]"
    verbs = "object.rules.map(rule, rule.verbs == null ? 'null' : 'empty').join('-')"
    await configure(
        patch(rules % "op: 'move', from: '/rules/1', path: '/rules/0'"),
        patch(rules % f"op: 'add', path: '/metadata/name', value: {verbs}"),
    )
    role = {"metadata": {"name": "a"}, "rules": [{"apiGroups": [""]}, {"verbs": []}]}

    refused = await api.create(f"/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/roles", role, code=422)

    assert refused["details"]["name"] == "empty-null"
