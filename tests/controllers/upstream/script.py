"""What a scenario can do: write objects, play the kubelet, and wait for the controllers.

In every object, patch and name, ``$ns`` stands for the scenario's namespace. A cluster-scoped object belongs to the scenario
whose namespace it mentions anywhere, so name it ``$ns-something``.
"""

import itertools
import json
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import yaml

from minik8s.apimachinery import meta
from minik8s.apimachinery.meta import Object
from minik8s.apimachinery.patch import MERGE_PATCH, STRATEGIC_MERGE_PATCH
from minik8s.kubeclient import ApiError, Client, ResourceClient
from minik8s.kubeclient.discovery import ApiResource
from minik8s.util.world import current_world
from tests.controllers.upstream import objects
from tests.controllers.upstream.snapshot import Observed
from tests.waiting import eventually_async

DEADLINE = 120.0
#: Watched for every scenario, beside the kinds that it compares.
ALWAYS_WATCHED = ("Event", "Pod", "Node", "ReplicaSet", "ControllerRevision")


def ago(seconds: float) -> str:
    return meta.format_time(current_world().time() - seconds)


class Script:
    """Objects and patches are dicts or YAML text. A target is ``Kind/name`` or an object."""

    def __init__(
        self,
        client: Client,
        resources: dict[str, ApiResource],
        observed: Observed,
        settle: Callable[[str, float], Awaitable[None]],
    ) -> None:
        self.client, self.resources, self.observed, self._settle = client, resources, observed, settle
        self.namespace = observed.scenario.namespace
        self._addresses = itertools.count(1)
        self._default_node: Object | None = None

    async def settle(self, title: str, *, after: float = 0) -> None:
        """End a step: wait for the controllers and compare. ``after``: seconds for which the real ones may seem idle."""
        await self._settle(title, after)

    async def until(self, what: str, condition: Callable[[], Awaitable[Any]]) -> Any:
        """Wait for a true value without comparing anything."""
        return await eventually_async(condition, what, DEADLINE, interval=0.05)

    async def _await_watch(self, written: Object) -> Object:
        """Wait until a write has reached the watches. Those of two kinds are not ordered, so a later write could overtake it."""
        if written["kind"] in (*ALWAYS_WATCHED, *self.observed.scenario.kinds):
            uid, version = meta.uid(written), int(written["metadata"].get("resourceVersion", 0))
            what = f"a watch shows {written['kind']} {meta.name(written)}"
            await eventually_async(lambda: self.observed.versions.get(uid, 0) >= version, what, DEADLINE)
        return written

    # --- objects

    def _load(self, value: Any) -> Any:
        text = json.dumps(yaml.load(value, yaml.CSafeLoader) if isinstance(value, str) else value)
        return json.loads(text.replace("$ns", self.namespace))

    def _api(self, kind: str) -> tuple[ResourceClient, str | None]:
        resource = self.resources[kind]
        api = self.client.resource(resource.api_version, resource.plural)
        return api, self.namespace if resource.namespaced else None

    def _locate(self, target: str | Object) -> tuple[ResourceClient, str, str | None]:
        kind, name = target.split("/") if isinstance(target, str) else (target["kind"], meta.name(target))
        api, namespace = self._api(kind)
        return (
            api,
            name.replace("$ns", self.namespace),
            namespace if isinstance(target, str) else meta.namespace(target),
        )

    async def create(self, *manifests: str | Object) -> Object:
        """Create the objects in order and return the last. ``apiVersion`` may be left out."""
        for obj in map(self._load, manifests):
            api, namespace = self._api(obj["kind"])
            obj.setdefault("apiVersion", self.resources[obj["kind"]].api_version)
            if namespace:
                obj["metadata"].setdefault("namespace", namespace)
            created = await api.create(obj)
            self.observed.created[meta.uid(created)] = created
            await self._await_watch(created)
        return created

    async def get(self, target: str | Object) -> Object | None:
        api, name, namespace = self._locate(target)
        try:
            return await api.get(name, namespace)
        except ApiError as error:
            if error.not_found:
                return None
            raise

    async def list(self, kind: str, selector: str = "") -> list[Object]:
        """The scenario's objects by name, those with generated names from the oldest to the newest."""
        api, namespace = self._api(kind)
        listed = await self.client.json("GET", api.path(namespace), params={"labelSelector": selector})
        found = [{**obj, "kind": kind} for obj in listed["items"] if self.namespace in json.dumps(obj)]
        order = self.observed.order

        def rank(obj: Object) -> tuple[str, int]:
            prefix = obj["metadata"].get("generateName", "")
            generated = prefix and len(meta.name(obj)) == len(prefix) + 5
            return self.observed.mask(prefix if generated else meta.name(obj)), order.get(meta.uid(obj), len(order))

        return sorted(found, key=rank)

    async def patch(
        self, target: str | Object, patch: Any, *, subresource: str | None = None, strategic: bool = False
    ) -> Object:
        """Send a JSON merge patch, or a strategic one."""
        api, name, namespace = self._locate(target)
        content_type = STRATEGIC_MERGE_PATCH if strategic else MERGE_PATCH
        patched = await api.patch(
            name, self._load(patch), namespace, content_type=content_type, subresource=subresource
        )
        return await self._await_watch(patched)

    async def status(self, target: str | Object, status: Any) -> Object:
        """Patch the status; conditions are merged by type."""
        return await self.patch(target, {"status": self._load(status)}, subresource="status", strategic=True)

    async def delete(self, *targets: str | Object, policy: str | None = None, grace: int | None = None) -> None:
        for target in targets:
            api, name, namespace = self._locate(target)
            await self._await_watch(
                await api.delete(name, namespace, propagation_policy=policy, grace_period_seconds=grace)
            )

    # --- conditions for ``until``

    async def is_gone(self, target: str | Object) -> bool:
        return await self.get(target) is None

    async def has_none(self, kind: str) -> bool:
        return not await self.list(kind)

    async def has_pods(self, count: int) -> bool:
        return sum(obj["kind"] == "Pod" for obj in self.observed.objects.values()) == count

    async def refuses_pods(self) -> bool:
        api, namespace = self._api("Pod")
        probe = {"apiVersion": "v1", **objects.pod("probe")}
        try:
            await self.client.json("POST", api.path(namespace), body=probe, params={"dryRun": "All"})
        except ApiError as error:
            return error.code == 403
        return False

    # --- the kubelet's part

    async def node(
        self, name: str, labels: Object | None = None, spec: Object | None = None, **capacity: str
    ) -> Object:
        """Register the ready Node ``$ns-NAME``, labelled ``scenario=$ns``, and wait until it has lost its not-ready taint."""
        name = f"$ns-{name}"
        capacity = {"cpu": "4", "memory": "8Gi", "pods": "110", **capacity}
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": ago(0), "lastTransitionTime": ago(0)}
        labels = {"kubernetes.io/hostname": name, "scenario": "$ns", **(labels or {})}
        status = {"capacity": capacity, "allocatable": capacity, "conditions": [ready]}
        node = {"kind": "Node", "metadata": {"name": name, "labels": labels}, "spec": spec or {}, "status": status}
        created = await self.create(node)

        async def untainted() -> Object | None:
            node = await self.get(created)
            return None if "node.kubernetes.io/not-ready" in json.dumps(node["spec"]) else node

        return await self.until(f"the not-ready taint of {name} to be removed", untainted)

    async def pods(self, selector: str = "", *, phase: str = "") -> list[Object]:
        """The pods that are not being deleted."""
        found = [pod for pod in await self.list("Pod", selector) if not meta.is_deleting(pod)]
        return [pod for pod in found if phase in ("", pod["status"]["phase"])]

    async def bind(self, pod: Object, node: str = "") -> None:
        """Bind to ``node``, or to the node that a daemon pod asks for, or to ``$ns-node``, which is registered on first use."""
        with suppress(KeyError):
            required = pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
            node = node or required["nodeSelectorTerms"][0]["matchFields"][0]["values"][0]
        if not node:
            self._default_node = self._default_node or await self.node("node")
            node = meta.name(self._default_node)
        api, name, namespace = self._locate(pod)
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name}, "target": {"name": node}}
        await self.client.json("POST", api.path(namespace, name, "binding"), body=self._load(binding))

    async def run(self, *pods: str | Object, ready: bool = True, restarts: int = 0, since: float = 3600) -> None:
        """Bind the pods (default: all pending ones) if need be, and report them as running for ``since`` seconds."""
        for target in pods or await self.pods(phase="Pending"):
            await self._report(target, "Running", {"running": {"startedAt": ago(since)}}, ready, restarts, since)

    async def finish(self, *pods: str | Object, code: int = 0, since: float = 1800) -> None:
        """Report that the pods exited ``since`` seconds ago: by default so long ago that no back-off is left."""
        state = {"terminated": {"exitCode": code, "startedAt": ago(3600), "finishedAt": ago(since)}}
        for target in pods:
            await self._report(target, "Failed" if code else "Succeeded", state, False, 0, since)

    async def _report(self, target: Any, phase: str, state: Object, ready: bool, restarts: int, since: float) -> None:
        pod = await self.get(target)
        if not pod["spec"].get("nodeName"):
            await self.bind(pod)
        address = pod["status"].get("podIP") or f"10.1.0.{next(self._addresses)}"
        common = {"state": state, "ready": ready, "restartCount": restarts, "imageID": ""}
        status = {
            "phase": phase, "podIP": address, "podIPs": [{"ip": address}], "startTime": ago(3600),
            "conditions": [{"type": "Ready", "status": str(ready), "lastTransitionTime": ago(since)}],
            "containerStatuses": [{"name": c["name"], "image": c["image"], **common} for c in pod["spec"]["containers"]],
        }  # fmt: skip
        await self.status(pod, status)

    async def reap(self) -> None:
        """Confirm the deletion of all terminating pods."""
        for pod in await self.list("Pod"):
            if meta.is_deleting(pod):
                await self._force_delete(pod)

    async def _force_delete(self, obj: Object) -> None:
        try:
            await self.delete(obj, grace=0)
        except ApiError as error:
            if not error.not_found:
                raise

    async def clean_up(self) -> None:
        """Delete what a later scenario could meet: cluster-scoped objects, and pods that the scheduler would place."""
        for obj in list(self.observed.created.values()):
            if not meta.namespace(obj) and obj["kind"] != "Namespace":
                await self._force_delete(obj)
        for obj in list(self.observed.objects.values()):
            if obj["kind"] == "Pod" and obj["spec"]["schedulerName"] != "script":
                await self._force_delete(obj)
