"""The CronJob controller: watches CronJobs and their Jobs, wakes up when one is due, and applies the plan."""

from contextlib import suppress
from typing import Any, override

from minik8s.apimachinery import meta, v1
from minik8s.apimachinery.cron import Schedule, ScheduleError
from minik8s.controllers.cronjob.plan import Plan, reconcile, seconds_until_next, zone_of
from minik8s.controllers.job.plan import end_of
from minik8s.controllers.loop import BaseController, Context
from minik8s.controllers.util.controller_ref import controller_index, owned_index, skip_if_managed_elsewhere
from minik8s.kubeclient import ApiError, Informer, ResourceClient
from minik8s.kubeclient.events import reference


class CronJobController(BaseController):
    name = "cronjob-controller"
    shares_cache = True  # it never modifies a cached object

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self.cronjobs: Informer[v1.CronJob] = self.watch("batch/v1", "cronjobs")
        self.jobs: Informer[v1.Job] = self.watch("batch/v1", "jobs")
        self.jobs.add_index("controller", controller_index)
        self.api: ResourceClient[v1.CronJob] = self.client.resource("batch/v1", "cronjobs")
        self.jobs_api: ResourceClient[v1.Job] = self.client.resource("batch/v1", "jobs")
        self.events = context.recorder("cronjob-controller")
        self.cronjobs.on(lambda obj: self.queue.add(meta.key(obj)), self._updated, self._deleted)
        self.jobs.on_any(self._job_changed)
        self.jobs.on(delete=lambda job: self._deleted_jobs.discard(meta.uid(job)))
        # Writes that the caches may not show yet: the resourceVersion of each status, and the uids of deleted Jobs.
        self._written: dict[str, int] = {}
        self._deleted_jobs: set[str] = set()

    def _updated(self, old: v1.CronJob, new: v1.CronJob) -> None:
        """Enqueue the CronJob. A new schedule waits for its next time, as upstream: its past times would count as
        missed, and a Job would start at once.
        """
        is_rescheduled = meta.uid(old) == meta.uid(new) and any(
            old["spec"].get(field) != new["spec"].get(field) for field in ("schedule", "timeZone")
        )
        schedule = self._schedule(new) if is_rescheduled else None
        wait = None if schedule is None else seconds_until_next(new, schedule, self.clock())
        if wait is None:
            self.queue.add(meta.key(new))
        else:
            self.queue.add_after(meta.key(new), wait)

    def _deleted(self, cronjob: v1.CronJob) -> None:
        self._written.pop(meta.key(cronjob), None)

    def _job_changed(self, job: v1.Job) -> None:
        owner = meta.controller_of(job)
        if owner is not None and owner["kind"] == "CronJob":
            self.queue.add(f"{meta.namespace(job)}/{owner['name']}")

    @override
    async def reconcile(self, key: str) -> None:
        cronjob = self.cronjobs.get(key)
        if cronjob is None or skip_if_managed_elsewhere(cronjob, self.events):
            return
        if int(cronjob["metadata"]["resourceVersion"]) < self._written.get(key, 0):
            return  # the watch event for our write requeues the key
        plan = reconcile(cronjob, await self._jobs_of(cronjob), self._schedule(cronjob), self.clock())
        await self._apply(cronjob, plan)
        if plan.wait is not None:
            self.queue.add_after(key, plan.wait)

    def _schedule(self, cronjob: v1.CronJob) -> Schedule | None:
        """Return the CronJob's parsed schedule. If the schedule or time zone is invalid, record a warning event and
        return None.

        A time zone that the API server accepted may still be missing on this machine.
        """
        spec = cronjob["spec"]
        try:
            zone = zone_of(cronjob)
        except ScheduleError as error:
            message = f'invalid timeZone: "{spec.get("timeZone")}": {error}'
            self.events.event(cronjob, "Warning", "UnknownTimeZone", message)
            return None
        try:
            return Schedule(spec["schedule"], zone)
        except ScheduleError as error:
            message = f'unparseable schedule: "{spec["schedule"]}" : {error}'
            self.events.event(cronjob, "Warning", "UnparseableSchedule", message)
            return None

    async def _jobs_of(self, cronjob: v1.CronJob) -> list[v1.Job]:
        """Return the CronJob's Jobs. Active Jobs missing from the cache are fetched from the API server."""
        cached = self.jobs.by_index("controller", owned_index(cronjob))
        jobs = {meta.uid(job): job for job in cached if meta.uid(job) not in self._deleted_jobs}
        for active in (cronjob.get("status") or {}).get("active") or ():
            if active.get("uid") not in jobs and active.get("name"):
                job = await self._get_job(cronjob, active["name"])
                if job is None or meta.uid(job) != active.get("uid"):
                    continue
                # A released Job is active until it ends, but is not ours to clean up.
                if meta.is_controlled_by(job, cronjob) or end_of(job) is None:
                    jobs[meta.uid(job)] = job
        return list(jobs.values())

    async def _get_job(self, cronjob: v1.CronJob, name: str) -> v1.Job | None:
        try:
            return await self.jobs_api.get(name, meta.namespace(cronjob))
        except ApiError as error:
            if error.not_found:
                return None
            raise

    async def _apply(self, cronjob: v1.CronJob, plan: Plan) -> None:
        for event in plan.events:
            self.events.event(cronjob, *event)
        replaced = [job for job in plan.delete if end_of(job) is None]
        for job in filter(end_of, plan.delete):
            with suppress(ApiError):  # it has an event and is tried again at the next sync, but must not stop the runs
                await self._delete(cronjob, job)
        try:
            while replaced:
                await self._delete(cronjob, replaced[-1])
                replaced.pop()
            if plan.create is not None:
                await self._create(cronjob, plan)
        except ApiError:
            await self._write_status(cronjob, _without_new_run(cronjob, plan.status, replaced))
            raise
        await self._write_status(cronjob, plan.status)

    async def _write_status(self, cronjob: v1.CronJob, status: v1.CronJobStatus) -> None:
        if _significant_fields(cronjob.get("status") or {}) != _significant_fields(status):
            written = await self.api.update_status({**cronjob, "status": status})
            self._written[meta.key(cronjob)] = int(written["metadata"]["resourceVersion"])

    async def _create(self, cronjob: v1.CronJob, plan: Plan) -> None:
        """Create the Job that is due, or find it if it exists already, and add it to the plan's ``status.active``."""
        assert plan.create is not None
        job: v1.Job | None
        try:
            job = await self.jobs_api.create(plan.create)
            self.jobs.expect(job, self._job_changed)
        except ApiError as error:
            if error.namespace_terminating:
                return
            if not error.already_exists:
                self.events.event(cronjob, "Warning", "FailedCreate", f"Error creating job: {error}")
                raise
            job = await self._get_job(cronjob, meta.name(plan.create))
        else:
            self.events.event(cronjob, "Normal", "SuccessfulCreate", f"Created job {meta.name(job)}")
        if job is None or not meta.is_controlled_by(job, cronjob):
            plan.status = _without_new_run(cronjob, plan.status, [])  # another's Job has the name
        elif end_of(job) is None:
            plan.status.setdefault("active", []).append(reference(job))

    async def _delete(self, cronjob: v1.CronJob, job: v1.Job) -> None:
        try:
            await self.jobs_api.delete(
                meta.name(job), meta.namespace(job), propagation_policy="Background", uid=meta.uid(job)
            )
        except ApiError as error:
            if error.not_found or error.conflict:
                return
            self.events.event(cronjob, "Warning", "FailedDelete", f"Deleted job: {error}")
            raise
        if self.jobs.get(meta.key(job)) is not None:
            self._deleted_jobs.add(meta.uid(job))
        self.events.event(cronjob, "Normal", "SuccessfulDelete", f"Deleted job {meta.name(job)}")


def _without_new_run(cronjob: v1.CronJob, planned: v1.CronJobStatus, not_replaced: list[v1.Job]) -> v1.CronJobStatus:
    """Return the status for a sync that failed to start its Job: other Jobs' ends count, and the run stays due."""
    status: v1.CronJobStatus = {
        **planned,
        "active": [*planned.get("active", ()), *map(reference, not_replaced)],
        "lastScheduleTime": (cronjob.get("status") or {}).get("lastScheduleTime", ""),
    }
    return meta.omit_empty(status)


def _significant_fields(status: v1.CronJobStatus) -> Any:
    """Return the status fields whose change justifies a write; the Jobs' resourceVersions are left out."""
    active = sorted(job.get("uid", "") for job in status.get("active") or ())
    return active, status.get("lastScheduleTime"), status.get("lastSuccessfulTime")
