"""Admission sees the request and the object that kube-apiserver's sees, at the same step of a write."""

import pytest

from minik8s.apimachinery.meta import Object
from tests.apiserver.admission.webhook_server import WebhookServer, deny, patch
from tests.apiserver.admission.webhooks import Configure
from tests.apiserver.admission.webhooks import configure as configure
from tests.apiserver.admission.webhooks import hooks as hooks
from tests.apiserver.conftest import ANY_STORE, Api
from tests.apiserver.extensions.definitions import DEFINITIONS, TEXT, establish, schema
from tests.apiserver.extensions.made import definition, instance, version
from tests.apiserver.manifests import config_map, deployment, pod, service

pytestmark = ANY_STORE
_ALLOW: Object = {"allowed": True}
_APPLY = {"content-type": "application/apply-patch+yaml"}


@pytest.fixture
def core(namespace: str) -> str:
    return f"/api/v1/namespaces/{namespace}"


def _hook(hooks: WebhookServer, answer: Object, resource: str, *, versions: str = "*", **more: object) -> Object:
    """Return a webhook for one resource, whose reviews are ``hooks.asked[f"/{resource}"]``."""
    rule = {"operations": ["*"], "apiGroups": ["*"], "apiVersions": [versions], "resources": [resource]}
    return {"clientConfig": hooks.on(f"/{resource}", answer), "rules": [rule], **more}


async def test_options_have_only_what_the_client_sent(api, hooks, configure: Configure, core) -> None:
    await configure("validating", _hook(hooks, _ALLOW, "configmaps"))

    await api.create(f"{core}/configmaps", config_map("one"))

    (review,) = hooks.asked["/configmaps"]
    assert review["options"] == {"kind": "CreateOptions", "apiVersion": "meta.k8s.io/v1"}


async def test_validating_admission_sees_a_service_with_its_allocations(api, hooks, configure: Configure, core) -> None:
    await configure("validating", _hook(hooks, _ALLOW, "services"))

    created = await api.create(f"{core}/services", service("one", type="NodePort"))

    assert hooks.asked["/services"][-1]["object"]["spec"] == created["spec"]
    await api.call("DELETE", f"{core}/services/one")


async def test_deletecollection_is_admitted_without_names_and_stops_at_a_denial(
    api, hooks, configure: Configure, core
) -> None:
    for name in "abc":
        await api.create(f"{core}/configmaps", config_map(name, {"name": name}))
    await configure("validating", _hook(hooks, deny("no"), "configmaps", objectSelector={"matchLabels": {"name": "b"}}))

    await api.call("DELETE", f"{core}/configmaps", code=403)

    assert {review.get("name", "") for review in hooks.asked["/configmaps"]} == {""}
    assert [item["metadata"]["name"] for item in (await api.get(f"{core}/configmaps"))["items"]] == ["b", "c"]


async def test_object_selector_is_matched_against_the_scale(api, hooks, configure: Configure, namespace) -> None:
    path = f"/apis/apps/v1/namespaces/{namespace}/deployments"
    await api.create(path, deployment("one") | {"metadata": {"name": "one", "labels": {"app": "one"}}})
    selector = {"matchLabels": {"app": "one"}}
    await configure("validating", _hook(hooks, deny("no"), "deployments/scale", objectSelector=selector))

    assert (await api.patch(f"{path}/one/scale", {"spec": {"replicas": 1}}))["spec"] == {"replicas": 1}


async def test_legacy_binding_is_admitted_as_bindings(api, hooks, configure: Configure, namespace, core) -> None:
    await configure("validating", _hook(hooks, deny("no"), "bindings"), _hook(hooks, _ALLOW, "pods/binding"))

    await api.create(f"{core}/bindings", {"metadata": {"name": "one"}, "target": {"name": "node"}}, code=403)

    assert hooks.asked["/bindings"][0]["object"]["metadata"]["namespace"] == namespace
    assert not hooks.asked["/pods/binding"]


@pytest.mark.parametrize("subresource", ["exec", "attach", "portforward", "proxy"])
async def test_connection_is_admitted_before_its_pod_is_looked_up(
    api, hooks, configure: Configure, core, subresource
) -> None:
    await configure("validating", _hook(hooks, deny("no"), f"pods/{subresource}"))

    await api.call("POST", f"{core}/pods/missing/{subresource}", code=403)


async def test_patch_of_a_connection_is_refused_with_the_remedy(api, hooks, configure: Configure, core) -> None:
    await configure("mutating", _hook(hooks, patch({"op": "add", "path": "/tty", "value": True}), "pods/exec"))

    assert "remove CONNECT from its rules" in (await api.call("POST", f"{core}/pods/one/exec", code=500))["message"]


async def test_eviction_is_a_dry_run_for_admission_only_by_its_query(
    api, hooks, configure: Configure, namespace, core
) -> None:
    await api.create(f"{core}/pods", pod("one"))
    await configure("validating", _hook(hooks, _ALLOW, "pods/eviction"))
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "deleteOptions": {"dryRun": ["All"]}}

    await api.create(f"{core}/pods/one/eviction", eviction | {"metadata": {"name": "one"}})

    (review,) = hooks.asked["/pods/eviction"]
    assert (review["dryRun"], review["object"]["metadata"]["namespace"]) == (False, namespace)
    for metadata in ({}, {"name": "one", "namespace": "another"}):
        await api.create(f"{core}/pods/one/eviction", eviction | {"metadata": metadata}, code=400)
    await api.get(f"{core}/pods/one")


async def test_stale_update_is_mutated_before_it_conflicts(api, hooks, configure: Configure, core) -> None:
    stale = await api.create(f"{core}/configmaps", config_map("one"))
    await api.patch(f"{core}/configmaps/one", {"data": {"a": "b"}})
    await configure("mutating", _hook(hooks, _ALLOW, "configmaps"))

    await api.call("PUT", f"{core}/configmaps/one", stale, 409)

    assert hooks.asked["/configmaps"]


async def test_resource_version_that_a_webhook_changes_conflicts(api, hooks, configure: Configure, core) -> None:
    await api.create(f"{core}/configmaps", config_map("one"))
    change = patch({"op": "replace", "path": "/metadata/resourceVersion", "value": "1"})
    await configure("mutating", _hook(hooks, change, "configmaps"))

    await api.patch(f"{core}/configmaps/one", {"data": {"a": "b"}}, code=409)


async def test_managed_fields_that_a_webhook_removes_are_absent(api, hooks, configure: Configure, core) -> None:
    await configure("mutating", _hook(hooks, patch({"op": "remove", "path": "/metadata/managedFields"}), "configmaps"))

    assert "managedFields" not in (await api.create(f"{core}/configmaps", config_map("one", a="b")))["metadata"]


async def test_denial_with_an_invalid_patch_holds_although_failures_are_ignored(
    api, hooks, configure: Configure, core
) -> None:
    answer = deny("no") | {"patchType": "JSONPatch", "patch": "bm8gSlNPTg=="}
    await configure("mutating", _hook(hooks, answer, "secrets", failurePolicy="Ignore"))

    await api.create(f"{core}/secrets", {"metadata": {"name": "one"}}, code=403)


async def test_computed_custom_resource_keeps_nulls_and_unknown_fields_until_it_is_stored(
    api: Api, hooks, configure: Configure, namespace
) -> None:
    crd = definition("dials", "Dial", version("v1", schema(when=TEXT, image=TEXT)))
    path = f"{await establish(api, crd)}/namespaces/{namespace}/dials"
    await api.call("PATCH", f"{path}/mine?fieldManager=me", instance(crd, image=None), 422, headers=_APPLY)
    await configure("validating", _hook(hooks, _ALLOW, "dials"))
    validating = hooks.asked["/dials"]
    unknown = hooks.on("/unknown", patch({"op": "add", "path": "/spec/unknown", "value": 1}))
    await configure("mutating", _hook(hooks, _ALLOW, "dials") | {"clientConfig": unknown})

    created = await api.create(path, instance(crd))
    labelled = await api.patch(f"{path}/mine", {"metadata": {"labels": {"a": "b"}}})

    assert validating[0]["object"]["spec"] == {"when": "now", "unknown": 1}
    assert created["spec"] == labelled["spec"] == {"when": "now"}
    assert labelled["metadata"]["generation"] == 2
    await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")


async def test_mutation_in_another_version_keeps_the_fields_of_the_requested_one(
    api: Api, hooks, configure: Configure, namespace
) -> None:
    older = version("v1", schema(when=TEXT, image=TEXT), storage=False)
    crd = definition("knobs", "Knob", version("v2", schema(when=TEXT, image=TEXT, colour=TEXT)), older)
    path = f"{await establish(api, crd)}/namespaces/{namespace}/knobs"
    change = patch({"op": "add", "path": "/spec/image", "value": "a"})
    await configure("mutating", _hook(hooks, change, "knobs", versions="v1"))

    created = await api.create(path, instance(crd, at="v2", colour="red"))

    assert created["spec"] == {"when": "now", "image": "a", "colour": "red"}
    await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")


@pytest.mark.parametrize("verb", ["create", "update"])
async def test_a_service_that_loses_its_address_to_another_is_charged_once(
    api, hooks, configure: Configure, core, namespace, verb
) -> None:
    hard = {"services.nodeports": "1"}
    path = f"{core}/resourcequotas/one"
    await api.create(f"{core}/resourcequotas", {"metadata": {"name": "one"}, "spec": {"hard": hard}})
    await api.patch(f"{path}/status", {"status": {"hard": hard, "used": {"services.nodeports": "0"}}})
    await api.synced(f"{core}/resourcequotas")
    if verb == "update":
        await api.create(f"{core}/services", service("one"))
    rivals = "/api/v1/namespaces/default/services"

    async def take_the_port(review: Object) -> Object:
        if len(hooks.asked["/services"]) == 1:
            ports = review["object"]["spec"]["ports"]
            await api.create(rivals, service(namespace, type="NodePort", ports=ports))
        return _ALLOW

    await configure("validating", _hook(hooks, take_the_port, "services"))
    if verb == "update":
        await api.patch(f"{core}/services/one", {"spec": {"type": "NodePort"}})
    else:
        await api.create(f"{core}/services", service("one", type="NodePort"))

    assert len(hooks.asked["/services"]) == 2
    assert (await api.get(path))["status"]["used"] == hard
    await api.call("DELETE", f"{rivals}/{namespace}")
    await api.call("DELETE", f"{core}/services/one")


async def test_update_that_loses_the_race_to_create_its_object_updates_it(
    api, hooks, configure: Configure, core
) -> None:
    async def create_first(review: Object) -> Object:
        if len(hooks.asked["/limitranges"]) == 1:
            await api.create(f"{core}/limitranges", {"metadata": {"name": "one"}})
        return _ALLOW

    await configure("validating", _hook(hooks, create_first, "limitranges"))

    updated = await api.call("PUT", f"{core}/limitranges/one", {"metadata": {"name": "one", "labels": {"a": "b"}}}, 200)

    assert updated["metadata"]["labels"] == {"a": "b"}
    assert [review["operation"] for review in hooks.asked["/limitranges"]] == ["CREATE", "CREATE", "UPDATE"]
