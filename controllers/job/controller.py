"""The Job controller: watches Jobs and their pods, and applies the plan."""

from typing import override

import orjson

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.meta import Object, ReadOnlyObject
from minik8s.controllers.job.backoff import BackoffRecord
from minik8s.controllers.job.plan import Plan, end_of, reconcile
from minik8s.controllers.job.pod import FINALIZER, is_tracked, make
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util.controller_ref import ControllerRefManager
from minik8s.controllers.util.dependents import Dependents, selector_of
from minik8s.controllers.util.expectations import ControllerExpectations
from minik8s.controllers.util.podcontrol import PodControl, slow_start
from minik8s.controllers.util.throttle import SyncThrottle
from minik8s.kubeclient import ApiError, Informer, ResourceClient
from minik8s.kubeclient.rest import STRATEGIC_MERGE_PATCH

#: The value of ``spec.managedBy`` that selects this controller.
_CONTROLLER_NAME = "kubernetes.io/job-controller"


class JobController(BaseController):
    name = "job-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.pods = self.watch_pods()
        self.jobs: Informer[v1.Job] = self.watch("batch/v1", "jobs")
        self.namespaces = self.watch("v1", "namespaces")
        self.namespaces.on(update=self._namespace_updated)
        self.expectations = ControllerExpectations()
        self.throttle = SyncThrottle(self.queue)
        # The last written resourceVersion per Job. Planning from an older status would count and create pods twice.
        self._written: dict[str, int] = {}
        # By terminating Job and pod uid: the resourceVersion at which the finalizer was removed. An older version of a
        # pod that the garbage collector has deleted meanwhile would count as failed.
        self._released: dict[str, dict[str, int]] = {}
        self._failures: dict[str, BackoffRecord] = {}  # by the Job's uid
        self.events = context.recorder("job-controller")
        self.control = PodControl(self.client, self.events)
        self.api: ResourceClient[v1.Job] = self.client.resource("batch/v1", "jobs")
        self.pods_api: ResourceClient[v1.Pod] = self.client.resource("v1", "pods")
        self.jobs.on(
            lambda job: self.queue.add(meta.key(job)),
            self._job_updated,
            self._job_deleted,
        )
        self.dependents = Dependents(self.jobs, "Job", self._enqueue_throttled, expectations=self.expectations)
        self.dependents.watch(self.pods.informer)
        self.control.on_created = lambda pod: self.pods.informer.expect(pod, self.dependents.missed)
        self.pods.informer.on(self._pod_changed, lambda old, new: self._pod_changed(new))

    # --- event handlers

    def _job_updated(self, old: v1.Job, new: v1.Job) -> None:
        if meta.uid(old) != meta.uid(new):  # deleted and created again while the watch was broken
            self._job_deleted(old)
        self.queue.add(meta.key(new))

    def _job_deleted(self, job: v1.Job) -> None:
        key = meta.key(job)
        self.expectations.forget(key)
        self.throttle.forget(key)
        self._written.pop(key, None)
        self._released.pop(key, None)
        self._failures.pop(meta.uid(job), None)
        # Its pods must not keep a finalizer that nobody would remove.
        for pod in self.pods.owned_by(job):
            if meta.has_finalizer(pod.object, FINALIZER):
                self.queue.add(f"orphan/{pod.key}")

    def _namespace_updated(self, old: Object, new: Object) -> None:
        if meta.is_deleting(new) and not meta.is_deleting(old):
            for job in self.jobs.list(meta.name(new)):
                self.queue.add(meta.key(job))

    def _enqueue_throttled(self, key: str) -> None:
        job = self.jobs.get(key)
        self.throttle.add(key, self.pods.count_owned_by(job) if job else 0)

    def _pod_changed(self, pod: v1.Pod) -> None:
        """Enqueue a tracked pod that has no Job, since no Job sync would remove its finalizer."""
        if is_tracked(pod) and not self.dependents.owner_of(pod):
            self.queue.add(f"orphan/{meta.key(pod)}")

    # --- sync

    @override
    async def reconcile(self, key: str) -> None:
        if key.startswith("orphan/"):
            await self._free_orphan(key.removeprefix("orphan/"))
            return
        job = self.jobs.get(key)
        if job is None or job["spec"].get("managedBy", _CONTROLLER_NAME) != _CONTROLLER_NAME:
            return
        cache_is_stale = _version(job) < self._written.get(key, 0)
        if cache_is_stale or not self.expectations.satisfied(key):
            return  # the pending watch events requeue the key
        owned = [pod.object for pod in self.pods.owned_by(job)]
        released = self._released.setdefault(key, {}) if meta.is_deleting(job) else None
        if released and any(_version(pod) < released.get(meta.uid(pod), 0) for pod in owned):
            return  # the pod cache does not show all finalizer removals yet
        self.throttle.synced(key)
        plan = await self._plan(job, owned)
        if plan.recheck_after is not None:
            self.queue.add_after(key, plan.recheck_after)
        await self._apply(key, job, plan)

    async def _plan(self, job: v1.Job, owned: list[v1.Pod]) -> Plan:
        """Plan the sync, and add the finalizer removals that keep a deletion from hanging."""
        if end_of(job) is not None:
            self._failures.pop(meta.uid(job), None)
            return reconcile(job, owned, self.clock())

        failures = self._failures.setdefault(meta.uid(job), BackoffRecord())
        plan = reconcile(job, await self._claim(job, owned), self.clock(), failures)
        if meta.is_deleting(job):
            # A terminating Job releases no pods, so a foreground deletion would wait for these forever.
            plan.release += [pod for pod in owned if not selector_of(job).matches(meta.labels(pod))]
        namespace = self.namespaces.get(meta.namespace(job))
        if namespace is not None and meta.is_deleting(namespace):
            # Pods are deleted before the Job is, and one that waits for its replacement would wait forever.
            by_uid = {meta.uid(pod): pod for pod in (*plan.release, *filter(meta.is_deleting, owned))}
            plan.release = list(by_uid.values())
        return plan

    async def _claim(self, job: v1.Job, owned: list[v1.Pod]) -> list[v1.Pod]:
        manager = ControllerRefManager(job, self.api, self.pods_api, [FINALIZER])
        return await manager.claim_objects(
            selector_of(job), owned, [p.object for p in self.pods.orphans(meta.namespace(job))]
        )

    async def _apply(self, key: str, job: v1.Job, plan: Plan) -> None:
        """Make the plan's writes in order: create pods, write the status, remove finalizers, delete pods."""
        error = await self._create(key, job, plan) if plan.create else None
        if _differs(job.get("status") or {}, plan.status):
            # The uncounted uids must be stored before any finalizer is removed.
            written = await self.api.update_status({**job, "status": plan.status})
            self._written[key] = _version(written)
        for event in plan.events:
            self.events.event(job, *event)
        for pod in (*plan.release, *plan.drop):
            patched = await self._remove_finalizer(pod)
            if patched is not None and key in self._released:
                self._released[key][meta.uid(pod)] = _version(patched)
        to_delete = [*plan.delete, *plan.drop]
        if to_delete:
            self.expectations.expect_deletions(key, (meta.uid(p) for p in to_delete))
            error = await self.control.delete_many(
                job, to_delete, lambda pod: self.expectations.deletion_observed(key, meta.uid(pod))
            )
        if error is not None:
            raise error

    async def _create(self, key: str, job: v1.Job, plan: Plan) -> Exception | None:
        """Create the planned pods and return the first error. Failed creations are subtracted from the plan's
        ``status.active``.
        """
        self.expectations.expect_creations(key, len(plan.create))
        indexes = iter(plan.create)

        async def create() -> None:
            index = next(indexes)
            await self.control.create(job, orjson.dumps(make(job, index, plan.annotations.get(index))))

        created, error = await slow_start(len(plan.create), create)
        if refused := len(plan.create) - created:
            self.expectations.creation_observed(key, refused)
            plan.status["active"] -= refused
        return None if getattr(error, "namespace_terminating", False) else error

    async def _remove_finalizer(self, pod: v1.Pod, *, if_unchanged: bool = False) -> v1.Pod | None:
        """Return the patched pod, or None if it is gone or has no tracking finalizer."""
        if not is_tracked(pod):
            return None
        metadata: Object = {"uid": meta.uid(pod), "$deleteFromPrimitiveList/finalizers": [FINALIZER]}
        if if_unchanged:
            metadata["resourceVersion"] = pod["metadata"]["resourceVersion"]
        patch = {"metadata": metadata}
        try:
            return await self.pods_api.patch(
                meta.name(pod), patch, meta.namespace(pod), content_type=STRATEGIC_MERGE_PATCH
            )
        except ApiError as error:
            if not (error.not_found or error.code == 422):
                raise
            return None

    async def _free_orphan(self, key: str) -> None:
        """Remove the tracking finalizer from a pod whose Job is missing, unless a Job adopts it concurrently."""
        pod = self.pods.get(key)
        if pod is None:
            return
        reference = meta.controller_of(pod)
        if reference is not None:
            if (reference["apiVersion"], reference["kind"]) != ("batch/v1", "Job"):
                return  # another controller uses the finalizer for its own pods
            try:
                if meta.uid(await self.api.get(reference["name"], meta.namespace(pod))) == reference["uid"]:
                    return
            except ApiError as error:
                if not error.not_found:
                    raise
        await self._remove_finalizer(pod, if_unchanged=True)


def _version(obj: ReadOnlyObject) -> int:
    return int(obj["metadata"]["resourceVersion"])


def _differs(old_status: v1.JobStatus, new_status: v1.JobStatus) -> bool:
    def significant(status: v1.JobStatus) -> Object:
        return {k: v for k, v in status.items() if v not in (None, 0, {}, [])}

    return significant(old_status) != significant(new_status)
