"""Custom resources: CRDs are added and removed at run time, and their kinds behave like built-in ones."""

import asyncio
import itertools
import json
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable

import pytest

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.etcd_raft.client import EtcdClient
from tests.apiserver.conftest import Api
from tests.apiserver.extensions.definitions import DEFINITIONS, establish, until, until_gone
from tests.apiserver.extensions.made import SCHEMA, SPEC, definition, instance, version
from tests.apiserver.harness import ApiServer
from tests.apiserver.watching import TABLE, watching
from tests.waiting import eventually_async

Define = Callable[[Object], Awaitable[str]]


async def gone(api: Api, path: str) -> None:
    response = await api.http.get(path)
    assert (response.status_code, response.text) == (404, "404 page not found\n")


@pytest.fixture
async def define(api: Api) -> AsyncIterator[Define]:
    """Provide a function that creates CRDs, which are deleted after the test."""
    made: list[str] = []

    async def run(crd: Object) -> str:
        made.append(crd["metadata"]["name"])
        return await establish(api, crd)

    yield run
    for name in made:
        await api.http.delete(f"{DEFINITIONS}/{name}")


async def test_custom_kind_is_served_after_crd_creation_and_gone_after_deletion(api: Api, namespace: str) -> None:
    crd = definition(shortNames=["ct"], categories=["all"])
    group = crd["spec"]["group"]
    await gone(api, f"/apis/{group}/v1/crontabs")
    path = await establish(api, crd)
    (listed,) = (await api.get(path))["resources"]
    assert (listed["kind"], listed["shortNames"], listed["categories"]) == ("CronTab", ["ct"], ["all"])
    assert group in {g["name"] for g in (await api.get("/apis"))["groups"]}
    assert f"apis/{group}/v1" in (await api.get("/openapi/v3"))["paths"]

    everywhere, here = f"{path}/crontabs", f"{path}/namespaces/{namespace}/crontabs"
    created = await api.create(here, instance(crd))
    assert created["spec"] == {"when": "now", "image": "busybox"}
    assert created["metadata"]["generation"] == 1
    found = await api.get(everywhere)
    assert (found["kind"], [o["metadata"]["name"] for o in found["items"]]) == ("CronTabList", ["mine"])

    async with watching(api, everywhere) as events:
        assert (await events.next())["type"] == "ADDED"
        await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")
        assert [e["type"] for e in await events.rest()] == ["DELETED"], "the instances go first, then the watch ends"
    await gone(api, everywhere)
    await gone(api, f"/apis/{group}")
    assert group not in (await api.http.get("/metrics")).text, "else the server grows with every kind that ever was"
    path = await establish(api, crd)
    assert (await api.get(everywhere))["items"] == []
    await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")


async def test_deleting_a_crd_with_a_taken_kind_spares_its_owner(api: Api, namespace: str, define: Define) -> None:
    crd = definition()
    here = f"{await define(crd)}/namespaces/{namespace}/crontabs"
    created = await api.create(here, instance(crd))
    rival = await api.create(DEFINITIONS, definition("rivals", group=crd["spec"]["group"]))
    await api.call("DELETE", f"{DEFINITIONS}/{meta.name(rival)}")
    await until_gone(api, f"{DEFINITIONS}/{meta.name(rival)}")
    assert await api.get(f"{here}/mine") == created


async def test_last_page_of_custom_resources_has_an_empty_token(api: Api, namespace: str, define: Define) -> None:
    crd = definition()
    here = f"{await define(crd)}/namespaces/{namespace}/crontabs"
    for name in "ab":
        await api.create(here, instance(crd, name))
    token = (await api.get(here, limit=1))["metadata"]["continue"]
    last = await api.get(here, limit=1, **{"continue": token})
    assert ([item["metadata"]["name"] for item in last["items"]], last["metadata"]["continue"]) == (["b"], "")


async def test_subresource_that_a_crd_lacks_gets_a_status(api: Api, namespace: str, define: Define) -> None:
    crd = definition()
    here = f"{await define(crd)}/namespaces/{namespace}/crontabs"
    await api.create(here, instance(crd))
    refusal = await api.patch(f"{here}/mine/status", {"status": {}}, code=404)
    assert refusal["message"] == f'{crd["metadata"]["name"]} "mine" not found'


async def test_deleted_crd_has_no_grace_period(api: Api, define: Define) -> None:
    crd = definition()
    await define(crd)
    metadata = (await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}"))["metadata"]
    assert "deletionTimestamp" in metadata
    assert "deletionGracePeriodSeconds" not in metadata


async def test_custom_resources_support_the_same_writes_as_built_in_kinds(
    api: Api, namespace: str, define: Define
) -> None:
    scale = {
        "specReplicasPath": ".spec.replicas",
        "statusReplicasPath": ".status.replicas",
        "labelSelectorPath": ".status.selector",
    }
    crd = definition("crontabs", "CronTab", version(subresources={"status": {}, "scale": scale}))
    here = f"{await define(crd)}/namespaces/{namespace}/crontabs"
    mine = f"{here}/mine"
    obj = await api.create(here, {**instance(crd, replicas=2), "status": {"replicas": 9}})
    assert "status" not in obj, "only /status writes it"
    obj = await api.call("PUT", f"{mine}/status", {**obj, "spec": {}, "status": {"replicas": 1, "selector": "a=b"}})
    assert (obj["spec"]["replicas"], obj["status"]["replicas"], obj["metadata"]["generation"]) == (2, 1, 1)
    refused = await api.patch(f"{mine}/status", {"status": {"replicas": "one"}}, code=422)
    assert 'status.replicas: Invalid value: "string": replicas in body must be of type integer' in refused["message"]
    shown = await api.get(f"{mine}/scale")
    assert (shown["spec"], shown["status"]) == ({"replicas": 2}, {"replicas": 1, "selector": "a=b"})
    await api.patch(f"{mine}/scale", {"spec": {"replicas": 3}})
    obj = await api.patch(mine, [{"op": "test", "path": "/spec/replicas", "value": 3}], "json")
    assert obj["metadata"]["generation"] == 2
    refused = await api.patch(mine, {"spec": {"replicas": 11}}, code=422)
    assert refused["details"]["causes"][0]["field"] == "spec.replicas"
    await api.patch(mine, {}, "strategic", code=415)
    refused = await api.call("PUT", mine, {**obj, "metadata": {"name": "mine"}}, 422)
    assert refused["message"].endswith("metadata.resourceVersion: Invalid value: 0: must be specified for an update")
    applied = {"headers": {"content-type": "application/apply-patch+yaml"}, "params": {"fieldManager": "me"}}
    conflict = await api.call("PATCH", mine, instance(crd, replicas=5), 409, **applied)
    assert conflict["details"]["causes"][0]["field"] == ".spec.replicas"
    assert (await api.call("PATCH", f"{here}/new", instance(crd, "new"), 201, **applied))["spec"]["image"] == "busybox"
    assert len((await api.call("DELETE", here))["items"]) == 2
    assert (await api.get(here))["items"] == []


async def test_unknown_fields_are_pruned_and_reported(api: Api, namespace: str, define: Define) -> None:
    crd = definition()
    here = f"{await define(crd)}/namespaces/{namespace}/crontabs"
    obj = instance(crd, wen="typo")
    refused = await api.create(here, obj, 400, fieldValidation="Strict")
    assert refused["message"].endswith('strict decoding error: unknown field "spec.wen"')
    assert (await api.create(here, obj))["spec"] == {"when": "now", "image": "busybox"}
    other = {**obj, "apiVersion": "example.com/v7"}
    assert "does not match the expected API version" in (await api.create(here, other, 400))["message"]


async def test_printer_columns_and_selectable_fields_follow_the_crd(api: Api, namespace: str, define: Define) -> None:
    columns = [
        {"name": "When", "type": "string", "jsonPath": ".spec.when"},
        {"name": "Ready", "type": "string", "jsonPath": '.status.conditions[?(@.type=="Ready")].status'},
        {"name": "Replicas", "type": "integer", "jsonPath": ".spec.replicas", "priority": 1},
    ]
    selectable = [{"jsonPath": ".spec.image"}]
    crd = definition("crontabs", "CronTab", version(additionalPrinterColumns=columns, selectableFields=selectable))
    here = f"{await define(crd)}/namespaces/{namespace}/crontabs"
    await api.create(here, instance(crd, replicas=2))
    await api.create(here, instance(crd, "other", image="nginx"))
    table = await api.call("GET", here, headers={"accept": TABLE})
    assert [c["name"] for c in table["columnDefinitions"]] == ["Name", "When", "Ready", "Replicas"]
    assert [row["cells"] for row in table["rows"]] == [["mine", "now", None, 2], ["other", "now", None, None]]
    found = await api.get(here, fieldSelector="spec.image=nginx")
    assert [o["metadata"]["name"] for o in found["items"]] == ["other"]
    assert (await api.get(here, 400, fieldSelector="spec.when=now"))["message"].endswith(
        "label not supported: spec.when"
    )


async def test_custom_resource_is_served_in_all_versions_of_its_crd(api: Api, namespace: str, define: Define) -> None:
    new = {
        "type": "object",
        "properties": {
            "spec": {**SPEC, "properties": {**SPEC["properties"], "zone": {"type": "string", "default": "z"}}}
        },
    }
    old = version("v1beta1", storage=False, deprecated=True)
    crd = definition("crontabs", "CronTab", version("v1"), old, version("v2", new, storage=False))
    group = crd["spec"]["group"]
    await define(crd)
    v1, v2, beta = (f"/apis/{group}/{v}/namespaces/{namespace}/crontabs" for v in ("v1", "v2", "v1beta1"))
    assert [v["version"] for v in (await api.get(f"/apis/{group}"))["versions"]] == ["v2", "v1", "v1beta1"]
    made = await api.create(v2, instance(crd, at="v2"))
    assert (made["apiVersion"], "zone" in made["spec"]) == (f"{group}/v2", False), "v1 has no such field, and is stored"
    assert (await api.get(f"{v1}/mine"))["apiVersion"] == f"{group}/v1"
    response = await api.http.get(beta)
    assert response.json()["apiVersion"] == f"{group}/v1beta1"
    assert f"{group}/v1beta1 CronTab is deprecated; use {group}/v2 CronTab" in response.headers["warning"]
    async with watching(api, v2) as at_v2, watching(api, beta) as at_beta:
        assert {(await e.next())["object"]["apiVersion"] for e in (at_v2, at_beta)} == {
            f"{group}/v2",
            f"{group}/v1beta1",
        }
        await api.patch(f"{beta}/mine", {"spec": {"replicas": 1}})
        assert [(await e.next())["object"]["spec"]["replicas"] for e in (at_v2, at_beta)] == [1, 1]


async def test_stored_custom_resource_is_read_with_the_current_schema(api: Api, namespace: str, define: Define) -> None:
    crd = definition()
    here = f"{await define(crd)}/namespaces/{namespace}/crontabs"
    await api.create(here, instance(crd))
    fields = {"when": {"type": "string"}, "retries": {"type": "integer", "default": 3}}
    schema = {**SCHEMA, "properties": {"spec": {"type": "object", "properties": fields}}}
    await api.patch(f"{DEFINITIONS}/{crd['metadata']['name']}", {"spec": {"versions": [version(schema=schema)]}})

    async def reread():
        return obj if (obj := await api.get(f"{here}/mine"))["spec"] == {"when": "now", "retries": 3} else None

    obj = await eventually_async(reread, "the new schema applies", 20)
    assert obj["metadata"]["generation"] == 1, "nobody has written it"


async def test_conflicting_crd_gets_its_name_when_the_holder_releases_it(api: Api, define: Define) -> None:
    first = definition("crontabs", "CronTab", shortNames=["ct"])
    second = definition("cartons", "Carton", group=first["spec"]["group"], shortNames=["ct"])
    await define(first)
    path = f"{DEFINITIONS}/{second['metadata']['name']}"
    await api.create(DEFINITIONS, second)
    judged = await until(api, path, "judged", lambda o: meta.get_condition(o, "NamesAccepted"))
    assert meta.get_condition(judged, "NamesAccepted")["message"] == '"ct" is already in use'
    await gone(api, f"/apis/{second['spec']['group']}/v1/cartons")
    await api.call("DELETE", f"{DEFINITIONS}/{first['metadata']['name']}")
    await until(api, path, "established", lambda o: meta.condition_is_true(o, "Established"))
    assert (await api.get(f"/apis/{second['spec']['group']}/v1/cartons"))["items"] == []
    await api.call("DELETE", path)


async def test_crd_is_removed_only_after_its_last_custom_resource(api: Api, namespace: str, define: Define) -> None:
    crd = definition()
    here, path = f"{await define(crd)}/namespaces/{namespace}/crontabs", f"{DEFINITIONS}/{crd['metadata']['name']}"
    held = instance(crd)
    held["metadata"]["finalizers"] = ["example.com/hold"]
    await api.create(here, held)
    await api.call("DELETE", path)
    await until(
        api, path, "ending", lambda o: meta.get_condition(o, "Terminating")["reason"] == "InstanceDeletionInProgress"
    )
    refused = await api.create(here, instance(crd, "late"), 403)
    assert refused["message"].endswith("create not allowed while custom resource definition is terminating")
    await until(api, f"{here}/mine", "deleted", meta.is_deleting)
    await api.patch(f"{here}/mine", {"metadata": {"finalizers": None}})
    await until_gone(api, path)
    await gone(api, here)


async def test_deleting_a_crd_under_load_does_not_affect_other_requests(
    api: Api, namespace: str, define: Define
) -> None:
    crd = definition()
    here, path = f"{await define(crd)}/namespaces/{namespace}/crontabs", f"{DEFINITIONS}/{crd['metadata']['name']}"
    codes: Counter[int] = Counter()
    numbers, over = itertools.count(), asyncio.Event()

    async def use() -> None:
        while not over.is_set():
            made = await api.http.post(here, json=instance(crd, f"c{next(numbers)}"))
            codes.update((made.status_code, (await api.http.get(here)).status_code))

    async def neighbour() -> None:
        while not over.is_set():
            await api.get(f"/api/v1/namespaces/{namespace}/configmaps")

    async with asyncio.timeout(60), asyncio.TaskGroup() as group:
        for work in (use, use, use, neighbour):
            group.create_task(work())
        await eventually_async(lambda: codes[201] >= 30, "30 creates succeed")
        await api.call("DELETE", path)
        await eventually_async(lambda: codes[404] >= 10, "10 requests get 404")
        over.set()
    # First created and listed, then forbidden while the CRD terminates, and finally not found.
    assert set(codes) <= {200, 201, 403, 404}
    await gone(api, here)
    assert (await api.get(f"{await define(crd)}/namespaces/{namespace}/crontabs"))["items"] == []


async def test_custom_resource_stored_late_by_another_server_is_deleted_with_its_crd(
    api: Api, server: ApiServer, namespace: str, define: Define
) -> None:
    crd = definition()
    here = f"{await define(crd)}/namespaces/{namespace}/crontabs"
    late = await api.create(here, instance(crd, "late"), dryRun="All")
    await api.create(here, {**instance(crd), "metadata": {"name": "held", "finalizers": ["example.com/hold"]}})
    await api.call("DELETE", f"{DEFINITIONS}/{crd['metadata']['name']}")
    await until(api, f"{here}/held", "being deleted", meta.is_deleting)
    async with EtcdClient([server.store.url]) as store:
        await store.put(
            f"/registry/{crd['spec']['group']}/crontabs/{namespace}/late".encode(), json.dumps(late).encode()
        )
    await api.patch(f"{here}/held", {"metadata": {"finalizers": None}})
    await until_gone(api, here)


async def test_custom_kind_may_share_its_name_with_a_built_in_kind(api: Api, namespace: str, define: Define) -> None:
    crd = definition("services", "Service")
    here = f"{await define(crd)}/namespaces/{namespace}/services"
    created = await api.create(here, instance(crd))
    assert created["spec"] == {"when": "now", "image": "busybox"}, "and no ClusterIP"
    assert (await api.call("DELETE", f"{here}/mine"))["kind"] == "Status"


async def test_crd_cannot_replace_a_built_in_resource(api: Api, namespace: str, define: Define) -> None:
    crd = definition("leases", "Lease", version("v1"), version("v9", storage=False), group="coordination.k8s.io")
    crd["metadata"]["annotations"] = {"api-approved.kubernetes.io": "unapproved, a test"}
    await define(crd)
    here = f"/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases"
    assert (await api.create(here, {"metadata": {"name": "l"}, "spec": {"leaseDurationSeconds": 9}}))["spec"] == {
        "leaseDurationSeconds": 9
    }
    assert (await api.get(here.replace("v1", "v9")))["items"] == []
    await api.call("DELETE", f"{DEFINITIONS}/leases.coordination.k8s.io")
    assert len((await api.get(here))["items"]) == 1


async def test_a_quota_counts_custom_resources(api: Api, namespace: str, define: Define) -> None:
    crd = definition()
    here = f"{await define(crd)}/namespaces/{namespace}/crontabs"
    hard = {f"count/crontabs.{crd['spec']['group']}": "1"}
    quotas = f"/api/v1/namespaces/{namespace}/resourcequotas"
    quota = await api.create(quotas, {"metadata": {"name": "q"}, "spec": {"hard": hard}})
    await api.call("PUT", f"{quotas}/q/status", {**quota, "status": {"hard": hard, "used": dict.fromkeys(hard, "0")}})
    await api.synced(quotas)
    await api.create(here, instance(crd))
    assert "exceeded quota: q" in (await api.create(here, instance(crd, "second"), 403))["message"]


@pytest.mark.parametrize("at", ["v1", "v2"])
async def test_writes_answer_with_the_default_status_that_a_read_gives(api: Api, define: Define, at: str) -> None:
    status = {**SCHEMA["properties"]["status"], "default": {"replicas": 0}}
    defaulting = {"type": "object", "properties": {"spec": SPEC, "status": status}}
    stored = version("v1", defaulting, subresources={"status": {}})
    other = version("v2", storage=False, subresources={"status": {}})
    crd = definition("crontabs", "CronTab", stored, other, scope="Cluster")
    await define(crd)
    path = f"/apis/{crd['spec']['group']}/{at}/crontabs"
    obj = instance(crd, at=at, when="x" * 200_000)  # large enough for the writer to prepare the cache's entry
    apply = {"headers": {"content-type": "application/apply-patch+yaml"}}

    answers = [
        await api.create(path, obj, dryRun="All"),
        await api.call("PATCH", f"{path}/mine?fieldManager=test&dryRun=All", obj, **apply),
        await api.create(path, obj),
        await api.patch(f"{path}/mine/status", {"status": None}),
    ]
    assert [answer.get("status") for answer in answers] == [{"replicas": 0}] * 4
    assert answers[-1] == await api.get(f"{path}/mine")
