"""Deletes finished Jobs after ``ttlSecondsAfterFinished``. Upstream: ``pkg/controller/ttlafterfinished``."""

from typing import override

from minik8s.apimachinery import meta, v1
from minik8s.controllers.loop import BaseController, Context
from minik8s.kubeclient import ApiError, Informer, ResourceClient


def expires(job: v1.Job) -> float | None:
    """Return when the Job's TTL expires (seconds since the epoch), or None if it is unfinished or has no TTL."""
    ttl = job["spec"].get("ttlSecondsAfterFinished")
    if ttl is None:
        return None
    for type_ in ("Complete", "Failed"):
        condition = meta.get_condition(job, type_)
        if condition is not None and condition.get("status") == "True":
            finished = condition.get("lastTransitionTime")
            return meta.parse_time(finished) + ttl if finished else None
    return None


class TTLAfterFinishedController(BaseController):
    name = "ttl-after-finished-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.jobs: Informer[v1.Job] = self.watch("batch/v1", "jobs")
        self.api: ResourceClient[v1.Job] = self.client.resource("batch/v1", "jobs")
        self.jobs.on(self._changed, lambda old, new: self._changed(new))

    def _changed(self, job: v1.Job) -> None:
        if not meta.is_deleting(job) and expires(job) is not None:
            self.queue.add(meta.key(job))

    @override
    async def reconcile(self, key: str) -> None:
        job = self.jobs.get(key)
        expires_at = expires(job) if job is not None else None
        if job is None or expires_at is None or meta.is_deleting(job):
            return
        if expires_at > self.clock():
            self.queue.add_after(key, expires_at - self.clock())
            return
        try:
            # Read the live object: its TTL may just have been extended.
            live = await self.api.get(meta.name(job), meta.namespace(job))
            live_expires_at = expires(live)
            if meta.uid(live) != meta.uid(job) or live_expires_at is None or live_expires_at > self.clock():
                return
            await self.api.delete(
                meta.name(job),
                meta.namespace(job),
                propagation_policy="Foreground",
                uid=meta.uid(job),
                resource_version=live["metadata"]["resourceVersion"],
            )
        except ApiError as error:
            if not error.not_found:
                raise
