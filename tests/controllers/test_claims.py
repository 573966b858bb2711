"""PersistentVolumeClaims and ResourceClaims, with all controllers running, in virtual time."""

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.kubeclient import ApiError, Client
from tests.controllers.workloads import namespace
from tests.simulation.virtual import control_plane, simulated  # noqa: F401
from tests.waiting import eventually_async


@simulated
async def test_deleted_claim_is_kept_while_a_pod_uses_it(client: Client) -> None:
    where = await namespace(client, "protected")
    claims, pods = client.resource("v1", "persistentvolumeclaims"), client.resource("v1", "pods")
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "storageClassName": ""}
    for name in ("used", "idle"):
        await claims.create({"metadata": {"name": name, "namespace": where}, "spec": spec})
    volume = {"name": "v", "persistentVolumeClaim": {"claimName": "used"}}
    pod = {"containers": [{"name": "c", "image": "i"}], "volumes": [volume]}
    await pods.create({"metadata": {"name": "p", "namespace": where}, "spec": pod})

    async def bound() -> bool:
        return bool((await pods.get("p", where))["spec"].get("nodeName"))

    await eventually_async(bound, "the pod has a node", ignoring=ApiError)
    for name in ("used", "idle"):
        await claims.delete(name, where)

    async def left() -> list[str]:
        return [meta.name(c) for c in (await claims.list(where))["items"]]

    async def only_the_used_one() -> bool:
        return await left() == ["used"]

    await eventually_async(only_the_used_one, "the idle claim goes", ignoring=ApiError)
    assert meta.is_deleting(await claims.get("used", where))
    await pods.delete("p", where, grace_period_seconds=0)

    async def none() -> bool:
        return not await left()

    await eventually_async(none, "the claim follows its pod", ignoring=ApiError)


@simulated
async def test_claim_is_unused_while_no_unfinished_pod_refers_to_it(client):
    where = await namespace(client, "unused")
    claims, pods = client.resource("v1", "persistentvolumeclaims"), client.resource("v1", "pods")

    async def becomes_unused(status):
        async def check():
            conditions = (await claims.get("data", where))["status"].get("conditions", ())
            return [(each["type"], each["status"]) for each in conditions] == [("Unused", status)]

        await eventually_async(check, f"Unused={status}")

    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "storageClassName": ""}
    await claims.create({"metadata": {"name": "data", "namespace": where}, "spec": spec})
    await becomes_unused("True")
    volume = {"name": "v", "persistentVolumeClaim": {"claimName": "data"}}
    pod = {"containers": [{"name": "c", "image": "i"}], "volumes": [volume], "nodeName": "absent"}
    await pods.create({"metadata": {"name": "p", "namespace": where}, "spec": pod})
    await becomes_unused("False")
    await pods.patch("p", {"status": {"phase": "Failed"}}, where, subresource="status")
    await becomes_unused("True")


@simulated
async def test_static_volume_is_bound_released_and_retained(client: Client) -> None:
    where = await namespace(client, "storing")
    claims, volumes = client.resource("v1", "persistentvolumeclaims"), client.resource("v1", "persistentvolumes")
    shared = {"accessModes": ["ReadWriteOnce"], "storageClassName": "by-hand"}
    for name, size in (("small", "1Gi"), ("large", "9Gi")):
        source = {"hostPath": {"path": f"/tmp/{name}"}, "persistentVolumeReclaimPolicy": "Retain"}
        await volumes.create({"metadata": {"name": name}, "spec": {**shared, **source, "capacity": {"storage": size}}})
    wanted = {**shared, "resources": {"requests": {"storage": "2Gi"}}}
    await claims.create({"metadata": {"name": "data", "namespace": where}, "spec": wanted})

    async def phases() -> tuple[str, str]:
        return tuple([(await volumes.get(name))["status"].get("phase") for name in ("small", "large")])

    async def bound() -> bool:
        found = await claims.get("data", where)
        shown = found["status"].get("capacity") == {"storage": "9Gi"} and found["status"]["phase"] == "Bound"
        return shown and await phases() == ("Available", "Bound")

    await eventually_async(bound, "the claim has the volume that is large enough", ignoring=ApiError)
    await claims.delete("data", where)

    async def released() -> bool:
        return await phases() == ("Available", "Released")

    await eventually_async(released, "the volume is released", ignoring=ApiError)
    for name in ("small", "large"):
        await volumes.delete(name)


@simulated
async def test_ephemeral_volume_claim_is_created_and_deleted_with_its_pod(client: Client) -> None:
    where = await namespace(client, "passing")
    claims, pods = client.resource("v1", "persistentvolumeclaims"), client.resource("v1", "pods")
    wanted = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    scratch = {"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": wanted}}}
    spec = {"containers": [{"name": "c", "image": "img"}], "volumes": [scratch]}
    made = await pods.create({"metadata": {"name": "web", "namespace": where}, "spec": spec})
    found = await eventually_async(lambda: claims.get("web-scratch", where), "its claim", ignoring=ApiError)
    assert meta.is_controlled_by(found, made)
    await pods.delete("web", where)

    async def gone() -> bool:
        return not (await claims.list(where))["items"]

    await eventually_async(gone, "the claim is gone", ignoring=ApiError)


@simulated
async def test_resource_claim_is_created_for_its_pod_and_freed_when_the_pod_ends(client: Client) -> None:
    where = await namespace(client, "devices")
    claims, pods = client.resource("resource.k8s.io/v1", "resourceclaims"), client.resource("v1", "pods")
    wanted = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]}}
    template = {
        "metadata": {"name": "gpu", "namespace": where},
        "spec": {"metadata": {"labels": {"a": "b"}}, "spec": wanted},
    }
    entries = [{"name": "own", "resourceClaimTemplateName": "gpu"}, {"name": "shared", "resourceClaimName": "shared"}]
    await claims.create({"metadata": {"name": "shared", "namespace": where}, "spec": wanted})
    spec = {"containers": [{"name": "c", "image": "img"}], "resourceClaims": entries}
    pod = await pods.create({"metadata": {"name": "web", "namespace": where}, "spec": spec})

    async def told() -> list[Object]:
        events = await client.resource("v1", "events").list(where)
        return [event for event in events["items"] if event["reason"] == "FailedResourceClaimCreation"]

    said = (await eventually_async(told, "it says what is missing", ignoring=ApiError))[0]["message"]
    missing = 'resourceclaimtemplate.resource.k8s.io "gpu" not found'
    assert said == f'PodResourceClaim own: resource claim template "gpu": {missing}'
    await client.resource("resource.k8s.io/v1", "resourceclaimtemplates").create(template)

    async def named() -> str:
        statuses = (await pods.get("web", where))["status"].get("resourceClaimStatuses") or [{}]
        return statuses[0].get("resourceClaimName", "")

    own = await claims.get(await eventually_async(named, "the pod knows its claim", ignoring=ApiError), where)
    assert meta.is_controlled_by(own, pod)
    assert meta.name(own).startswith("web-own-")
    assert (meta.labels(own), meta.annotations(own)) == ({"a": "b"}, {"resource.kubernetes.io/pod-claim-name": "own"})

    device = {"request": "gpu", "driver": "gpu.example.com", "pool": "p", "device": "gpu-0"}
    for claim in (own, await claims.get("shared", where)):  # as the scheduler does it
        held = {**claim["metadata"], "finalizers": ["resource.kubernetes.io/delete-protection"]}
        claim = await claims.update({**claim, "metadata": held})
        status = {"allocation": {"devices": {"results": [device]}}, "devices": [{**device, "conditions": []}]}
        status["devices"][0].pop("request")
        await claims.update_status({**claim, "status": status})

    async def reserved() -> bool:
        return all(claim["status"].get("reservedFor") for claim in (await claims.list(where))["items"])

    await eventually_async(reserved, "both are reserved for the pod, which has a node already", ignoring=ApiError)
    await pods.patch("web", {"status": {"phase": "Succeeded"}}, where, subresource="status")

    async def free() -> bool:
        left = (await claims.list(where))["items"]
        return [(meta.name(claim), claim["status"], meta.finalizers(claim)) for claim in left] == [("shared", {}, [])]

    await eventually_async(free, "the pod's own claim is gone, and the other one is free", ignoring=ApiError)


@simulated
async def test_pod_is_evicted_when_its_claim_stops_tolerating_a_device_taint(client: Client) -> None:
    where = await namespace(client, "broken-devices")
    claims, pods = client.resource("resource.k8s.io/v1", "resourceclaims"), client.resource("v1", "pods")
    bearing = {"forever": [{"operator": "Exists"}], "a-second": [{"operator": "Exists", "tolerationSeconds": 1}]}
    for name in ("forever", "a-second", "never", "other"):
        wanted = {"devices": {"requests": [{"name": "r", "exactly": {"deviceClassName": "gpu"}}]}}
        claim = await claims.create({"metadata": {"name": name, "namespace": where}, "spec": wanted})
        spec = {
            "nodeName": "somewhere",
            "containers": [{"name": "c", "image": "img"}],
            "resourceClaims": [{"name": "own", "resourceClaimName": name}],
        }
        pod = await pods.create({"metadata": {"name": name, "namespace": where}, "spec": spec})
        device = "good" if name == "other" else "broken"
        result: Object = {"request": "r", "driver": "gpu.example.com", "pool": where, "device": device}
        result["tolerations"] = bearing.get(name, [])
        user = {"resource": "pods", "name": name, "uid": meta.uid(pod)}
        status = {"allocation": {"devices": {"results": [result]}}, "reservedFor": [user]}
        await claims.update_status({**claim, "status": status})
    rules = client.resource("resource.k8s.io/v1", "devicetaintrules")
    taint = {"key": "example.com/broken", "effect": "None"}
    selector = {"driver": "gpu.example.com", "pool": where, "device": "broken"}
    await rules.create({"metadata": {"name": where}, "spec": {"deviceSelector": selector, "taint": taint}})

    async def reports(reason: str, text: str) -> bool:
        condition = meta.get_condition(await rules.get(where), "EvictionInProgress") or {}
        return (condition.get("status"), condition.get("reason")) == ("False", reason) and text in condition["message"]

    preview = "1 allocated device(s). NoExecute would evict 2 pod(s) in 1 namespace(s)"
    await eventually_async(lambda: reports("NoEffect", preview), "the rule previews its effect", ignoring=ApiError)
    pool = {"name": where, "generation": 1, "resourceSliceCount": 1}
    offer = {"driver": "gpu.example.com", "allNodes": True, "pool": pool, "devices": [{"name": "broken"}]}
    await client.resource("resource.k8s.io/v1", "resourceslices").create({"metadata": {"name": where}, "spec": offer})
    await eventually_async(lambda: reports("NoEffect", "1 published"), "it counts a new device", ignoring=ApiError)
    assert not any(map(meta.is_deleting, (await pods.list(where))["items"]))
    await rules.patch(where, {"spec": {"taint": {"effect": "NoExecute"}}})
    await eventually_async(lambda: reports("Completed", "2 pod(s) evicted"), "the rule is done", ignoring=ApiError)

    async def leaving() -> bool:
        found = {meta.name(pod): pod for pod in (await pods.list(where))["items"]}
        return {name for name, pod in found.items() if not meta.is_deleting(pod)} == {"forever", "other"}

    await eventually_async(leaving, "two of them are deleted", ignoring=ApiError)

    async def told() -> bool:
        events = (await client.resource("v1", "events").list(where))["items"]
        return {e["message"] for e in events if e["reason"] == "DeviceTaintManagerEviction"} == {"Marking for deletion"}

    await eventually_async(told, "an event says so", ignoring=ApiError)
