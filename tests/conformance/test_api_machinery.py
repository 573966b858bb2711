"""Discovery, field validation, namespaces and quotas."""

import pytest

from minik8s.apimachinery.meta import get_condition
from minik8s.apimachinery.resources import RESOURCES
from minik8s.kubeclient import ApiError
from minik8s.kubeclient.rest import APPLY_PATCH, STRATEGIC_MERGE_PATCH
from tests.apiserver.extensions.made import definition, version
from tests.apiserver.registry.made import core, pod

AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
TEMPLATE = {"type": "object", "x-kubernetes-embedded-resource": True, "properties": {"spec": {"type": "object"}}}
PARTLY_OPEN = {
    "type": "object",
    "properties": {"spec": {**OPEN, "properties": {"color": {"type": "string"}, "template": TEMPLATE}}},
}


def get(cluster, path, **options):
    return cluster.run(cluster.client.json("GET", path, **options))


def test_aggregated_and_legacy_discovery_list_built_in_and_custom_resources(cluster):
    crd = definition()
    cluster.apply(crd)
    wanted = {(row.api_version, row.plural) for row in RESOURCES} | {(f"{crd['spec']['group']}/v1", "crontabs")}

    aggregated = set()
    for root in ("/api", "/apis"):
        for group in get(cluster, root, headers={"accept": AGGREGATED})["items"]:
            for served in group["versions"]:
                name = f"{group['metadata'].get('name', '')}/{served['version']}".lstrip("/")
                aggregated |= {(name, resource["resource"]) for resource in served["resources"]}
    assert wanted <= aggregated

    for name in {name for name, _ in wanted}:
        listed = get(cluster, f"/apis/{name}" if "/" in name else f"/api/{name}")
        assert listed["groupVersion"] == name
        assert {plural for of, plural in wanted if of == name} <= {entry["name"] for entry in listed["resources"]}


@pytest.mark.parametrize(
    ("metadata", "spec", "message"),
    [
        ("", '"odd": 1, "replicas": 1, "replicas": 2', 'unknown field "spec.odd", duplicate field "spec.replicas"'),
        ("", '"replicas": 1, "replicas": 2, "odd": 1', 'duplicate field "spec.replicas", unknown field "spec.odd"'),
        (
            ', "odd": 1',
            '"template": {"spec": {"containers": [{"name": "a", "name": "b"}, {"odd": 1}]}}',
            'unknown field "metadata.odd", duplicate field "spec.template.spec.containers[0].name", unknown field',
        ),
        (', "odd": 1', "", 'unknown field "metadata.odd"'),
    ],
)
def test_strict_validation_names_unknown_and_duplicate_fields_of_a_built_in_kind(cluster, metadata, spec, message):
    body = (
        f'{{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {{"name": "a"{metadata}}}, "spec": {{{spec}}}}}'
    )
    path = f"/apis/apps/v1/namespaces/{cluster.namespace}/deployments"
    with pytest.raises(ApiError) as refused:
        cluster.run(cluster.client.json("POST", path, body=body.encode(), params={"fieldValidation": "Strict"}))
    assert f"strict decoding error: {message}" in refused.value.message


@pytest.mark.parametrize(
    ("schema", "rest", "message"),
    [
        (PARTLY_OPEN, "spec: {color: red}", ""),
        (OPEN, "spec: {odd: 1}", ""),
        (PARTLY_OPEN, "odd: 1", ".odd: field not declared in schema"),
        (PARTLY_OPEN, "  odd: 1", ".metadata.odd: field not declared in schema"),
        (
            PARTLY_OPEN,
            "spec: {template: {apiVersion: v1, kind: A, metadata: {odd: 1}}}",
            ".spec.template.metadata.odd: field not declared in schema",
        ),
        (PARTLY_OPEN, "spec:\n  odd: 1\n  color: red\n  color: blue", 'line 8: key "color" already set in map'),
    ],
)
def test_strict_apply_checks_a_custom_resource_against_its_schema(cluster, schema, rest, message):
    crd = definition("things", "Thing", version(schema=schema), scope="Cluster")
    cluster.apply(crd)
    group = crd["spec"]["group"]
    body = f"apiVersion: {group}/v1\nkind: Thing\nmetadata:\n  name: a\n{rest}\n".encode()
    options = {"content_type": APPLY_PATCH, "params": {"fieldManager": "test", "fieldValidation": "Strict"}}
    applying = cluster.client.json("PATCH", f"/apis/{group}/v1/things/a", body=body, **options)
    if message:
        with pytest.raises(ApiError) as refused:
            cluster.run(applying)
        assert message in refused.value.message
    else:
        assert cluster.run(applying)["spec"] in ({"color": "red"}, {"odd": 1})


def test_namespace_is_updated_and_has_finalize_and_status_subresources(cluster):
    namespaces = cluster.client.resource("v1", "namespaces")

    async def exercise():
        obj = await namespaces.get(cluster.namespace, subresource="status")
        assert obj["status"]["phase"] == "Active"
        obj["metadata"]["labels"]["a"] = "b"
        obj = await namespaces.update(obj)
        assert obj["metadata"]["labels"]["a"] == "b"

        for finalizers in (["kubernetes", "example.com/held"], ["kubernetes"]):
            obj = await namespaces.update({**obj, "spec": {"finalizers": finalizers}}, subresource="finalize")
            assert obj["spec"]["finalizers"] == finalizers

        patch = {"metadata": {"annotations": {"c": "d"}}, "status": {"conditions": [{"type": "A", "status": "True"}]}}
        obj = await namespaces.patch(cluster.namespace, patch, subresource="status")
        assert obj["metadata"]["annotations"] == {"c": "d"}
        obj["status"]["conditions"].append({"type": "B", "status": "True"})
        obj = await namespaces.update_status(obj)
        assert [condition["type"] for condition in obj["status"]["conditions"]] == ["A", "B"]

    cluster.run(exercise())


def test_deleted_namespace_keeps_its_other_objects_until_its_pods_are_gone(cluster):
    held = {**pod(), "metadata": {"name": "p", "namespace": "ordered", "finalizers": ["example.com/held"]}}
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "ordered"}})
    cluster.wait_for("serviceaccount/default", namespace="ordered")
    cluster.apply(held, core("ConfigMap", "ordered"), namespace="ordered")
    cluster.wait_for("pod/p", "Ready", namespace="ordered")
    cluster.delete("namespace/ordered")
    cluster.wait_for("namespace/ordered", lambda obj: get_condition(obj, "NamespaceDeletionContentFailure"), 120)
    cluster.sleep(60)
    assert "deletionTimestamp" in cluster.get("pod/p", "ordered")["metadata"]
    assert "deletionTimestamp" not in cluster.get("configmap/x", "ordered")["metadata"]
    cluster.run(cluster.client.resource("v1", "pods").patch("p", {"metadata": {"finalizers": None}}, "ordered"))
    cluster.wait_for("namespace/ordered", "delete", 300)


def test_quota_status_that_contradicts_the_spec_is_reset(cluster):
    quotas = cluster.client.resource("v1", "resourcequotas")
    cluster.apply(core("ResourceQuota", cluster.namespace, spec={"hard": {"cpu": "1"}}))
    cluster.wait_for("resourcequota/x", lambda obj: obj["status"]["hard"] == {"cpu": "1"})
    patch = {"spec": {"hard": {"cpu": "3"}}, "status": {"hard": {"cpu": "2"}}}
    options = {"content_type": STRATEGIC_MERGE_PATCH, "subresource": "status"}
    patched = cluster.run(quotas.patch("x", patch, cluster.namespace, **options))
    assert (patched["spec"]["hard"], patched["status"]["hard"]) == ({"cpu": "1"}, {"cpu": "2"})
    cluster.wait_for("resourcequota/x", lambda obj: obj["status"]["hard"] == {"cpu": "1"}, 360)


@pytest.mark.parametrize("kind", ["mutating", "validating"])
def test_match_conditions_of_a_webhook_are_stored_and_must_compile(cluster, kind):
    configurations = cluster.client.resource("admissionregistration.k8s.io/v1", f"{kind}webhookconfigurations")

    def configuration(*expressions):
        webhook = {
            "name": "a.example.com",
            "clientConfig": {"service": {"namespace": "nowhere", "name": "a"}},
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
            "matchConditions": [{"name": f"c{i}", "expression": text} for i, text in enumerate(expressions)],
        }
        return {"metadata": {"name": "a"}, "webhooks": [webhook]}

    async def exercise():
        with pytest.raises(ApiError, match="compilation failed"):
            await configurations.create(configuration("1 +"))
        created = await configurations.create(configuration("object.metadata.name == 'a'"))
        changed = configuration("object.metadata.name == 'a'", "request.dryRun")
        await configurations.update({**changed, "metadata": created["metadata"]})
        (stored,) = (await configurations.get("a"))["webhooks"]
        assert stored["matchConditions"] == changed["webhooks"][0]["matchConditions"]

    cluster.run(exercise())
