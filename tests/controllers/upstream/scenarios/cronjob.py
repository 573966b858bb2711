"""CronJobs. A run is made due by moving ``lastScheduleTime`` back; the next regular one is always hours away."""

import time

from minik8s.util.world import current_world
from tests.controllers.upstream.objects import HELD, job, owned_by
from tests.controllers.upstream.scenario import scenario
from tests.controllers.upstream.script import ago

HOUR = 3600
LABELS = [r"^labels: .*controller-uid", r"^spec\.(selector|template)"]


def cronjob(schedule="@every 100h", **spec):
    template = {"metadata": {"labels": {"a": "b"}, "annotations": {"c": "d"}}, "spec": job()["spec"]}
    return {
        "kind": "CronJob",
        "metadata": {"name": "tick"},
        "spec": {"schedule": schedule, "jobTemplate": template, **spec},
    }


def daily():
    return f"0 {(time.gmtime(current_world().time()).tm_hour + 12) % 24} * * *"


async def last_ran(s, hours):
    await s.status("CronJob/tick", {"lastScheduleTime": ago(hours * HOUR)})


@scenario("cronjob", "CronJob Job", racy=[*LABELS, r"Normal Completed"])
async def history(s):
    await s.create(cronjob(successfulJobsHistoryLimit=1, failedJobsHistoryLimit=0))
    await s.settle("nothing is due")
    await last_ran(s, 150)
    await s.settle("an @every schedule starts a Job")
    await s.finish(*await s.pods())
    await s.settle("sees it complete")
    await last_ran(s, 140)
    await s.settle("starts another")
    await s.finish(*await s.pods(phase="Pending"))
    await s.settle("keeps one successful Job")


@scenario("cronjob", "CronJob", racy=LABELS)
async def concurrency(s):
    await s.create(cronjob(concurrencyPolicy="Forbid"))
    await last_ran(s, 150)
    await s.settle("starts a Job")
    await last_ran(s, 140)
    await s.settle("Forbid")
    await s.patch("CronJob/tick", "spec: {concurrencyPolicy: Replace}")
    await s.settle("Replace")


@scenario("cronjob", "CronJob Job", racy=LABELS)
async def missing_and_unexpected_jobs(s):
    owner = await s.create(cronjob(daily(), timeZone="Etc/UTC"))
    await last_ran(s, 40)
    await s.settle("starts the latest missed run")
    await s.delete(*await s.list("Job"), policy="Background")
    await s.settle("MissingJob")
    await s.create({**job(suspend=True), "metadata": {"name": "manual", **owned_by(owner, controller=True)}})
    await s.settle("a Job started by hand is not active")


@scenario("cronjob", "CronJob Job", racy=LABELS)
async def missed_runs(s):
    await s.create(cronjob(daily(), suspend=True, startingDeadlineSeconds=60))
    await last_ran(s, 24 * 200)
    await s.settle("suspended")
    await s.patch("CronJob/tick", "spec: {suspend: false}")
    await s.settle("past the starting deadline")
    await s.patch("CronJob/tick", "spec: {startingDeadlineSeconds: null}")
    await s.settle("too many missed runs are reported, and the latest starts")


@scenario("cronjob garbagecollector", "CronJob", racy=["SawCompletedJob"])
async def failure_and_deletion(s):
    tick = cronjob(failedJobsHistoryLimit=0)
    tick["spec"]["jobTemplate"]["spec"]["backoffLimit"] = 0
    await s.create({**tick, "metadata": {"name": "tick", **HELD}})
    await last_ran(s, 150)
    await s.settle("starts a Job")
    await s.until("its pod", lambda: s.has_pods(1))
    await s.finish(*await s.pods(), code=1)
    await s.until("the Job to be deleted", lambda: s.has_none("Job"))
    await s.settle("keeps no failed Job")
    await s.delete("CronJob/tick")
    await last_ran(s, 140)
    await s.settle("starts nothing while it is being deleted")


@scenario("cronjob", "CronJob Job", racy=[*LABELS, r"^spec\.schedule"])
async def changed_schedule(s):
    await s.create(cronjob())
    await last_ran(s, 50)
    await s.settle("nothing is due")
    await s.patch("CronJob/tick", {"spec": {"schedule": daily()}})
    await s.settle("a new schedule does not make up for its past runs at once")


@scenario("cronjob", "CronJob", racy=LABELS)
async def refused_job(s):
    await s.create(cronjob())
    await last_ran(s, 150)
    await s.until("its pod", lambda: s.has_pods(1))
    await s.create("{kind: ResourceQuota, metadata: {name: one}, spec: {hard: {count/jobs.batch: 1}}}")
    await s.settle("starts a Job")
    await last_ran(s, 140)
    await s.settle("the next one is refused")
    await s.finish(*await s.pods())
    await s.settle("still sees the first one complete")


def last_daily_job():
    """The name of the Job for the latest run of ``daily()``."""
    return f"tick-{(int(current_world().time()) // HOUR - 12) * 60}"


@scenario("cronjob", "CronJob", racy=[*LABELS, r"^spec\.schedule"])
async def name_is_taken(s):
    name = last_daily_job()
    await s.create(cronjob(daily()))
    await s.create({**job(suspend=True), "metadata": {"name": name}})
    await last_ran(s, 40)
    await s.settle("another's Job does not count as its run")
    await s.delete(f"Job/{name}", policy="Background")
    await s.patch("CronJob/tick", "spec: {failedJobsHistoryLimit: 2}")  # another's Job causes no sync
    await s.settle("the run is still due")
    await last_ran(s, 39)
    await s.settle("an active run does not start twice")
    await s.patch(f"Job/{name}", "metadata: {ownerReferences: null}")
    await s.settle("a released Job stays active")
    await s.delete("CronJob/tick")
    await s.settle("deleted")


@scenario("cronjob", "CronJob")
async def impossible_date(s):
    await s.create(cronjob("0 0 31 2 *"))
    await s.settle("is reported")


@scenario("cronjob", "Job", racy=[*LABELS, r"^status\."])
async def history_order(s):
    owner = await s.create(cronjob(successfulJobsHistoryLimit=9))
    done = [{"type": type_, "status": "True"} for type_ in ("SuccessCriteriaMet", "Complete")]
    tied = ago(300)
    for name, started in (("a", ago(100)), ("b", tied), ("c", tied), ("d", ago(900))):
        metadata = {"name": name, **owned_by(owner, controller=True)}
        created = await s.create({**job(managedBy="example.com/script"), "metadata": metadata})
        await s.status(created, {"startTime": started, "completionTime": ago(0), "conditions": done})
    await s.patch(owner, "spec: {successfulJobsHistoryLimit: 2}")
    await s.settle("keeps those that started last, and of two the later name")


@scenario("cronjob garbagecollector", "Job")
async def job_of_an_earlier_cronjob(s):
    owner = await s.create(cronjob())
    for name in ("tick", "gone"):
        earlier = owned_by({**owner, "metadata": {"name": name, "uid": name}}, controller=True)
        await s.create({**job(managedBy="example.com/script"), "metadata": {"name": name, **earlier}})
    await s.until("the Jobs are gone", lambda: s.has_none("Job"))
    await s.settle("is collected")
