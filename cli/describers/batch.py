"""Describers for Jobs and CronJobs."""

from minik8s.apimachinery.duration import human
from minik8s.apimachinery.meta import Object
from minik8s.cli.describers.formatting import controller, selector_text
from minik8s.cli.describers.pods import pod_template
from minik8s.cli.describers.writer import PrefixWriter, long_time, parse_time
from minik8s.cli.util.session import Session

_UNSET = "<unset>"


def _seconds(value: int | None) -> str | None:
    return None if value is None else f"{value}s"


async def describe_job(session: Session, job: Object, writer: PrefixWriter) -> None:
    spec = job["spec"]
    status = job.get("status") or {}
    writer.heading(job)
    writer.line(0, "Selector:", selector_text(spec.get("selector")))
    writer.labels_and_annotations(job["metadata"])

    start = parse_time(status.get("startTime"))
    end = parse_time(status.get("completionTime"))
    optional = {
        "Controlled By:": controller(job),
        "Parallelism:": spec.get("parallelism"),
        "Completions:": spec.get("completions", _UNSET),
        "Completion Mode:": spec.get("completionMode"),
        "Suspend:": str(spec.get("suspend", "")).lower(),
        "Backoff Limit:": spec.get("backoffLimit"),
        "TTL Seconds After Finished:": spec.get("ttlSecondsAfterFinished"),
        "Start Time:": long_time(status.get("startTime")),
        "Completed At:": long_time(status.get("completionTime")),
        "Duration:": human((end - start).total_seconds()) if start and end else None,
        "Active Deadline Seconds:": _seconds(spec.get("activeDeadlineSeconds")),
    }
    for name, value in optional.items():
        if value not in (None, ""):
            writer.line(0, name, value)

    ready = f" ({status['ready']} Ready)" if "ready" in status else ""
    ended = f"{status.get('succeeded', 0)} Succeeded / {status.get('failed', 0)} Failed"
    writer.line(0, "Pods Statuses:", f"{status.get('active', 0)} Active{ready} / {ended}")
    if spec.get("completionMode") == "Indexed":
        writer.line(0, "Completed Indexes:", status.get("completedIndexes") or "<none>")
    pod_template(writer, spec["template"])


async def describe_cron_job(session: Session, cron_job: Object, writer: PrefixWriter) -> None:
    spec = cron_job["spec"]
    status = cron_job.get("status") or {}
    job = spec["jobTemplate"]["spec"]

    writer.heading(cron_job)
    writer.labels_and_annotations(cron_job["metadata"])
    writer.line(0, "Schedule:", spec["schedule"])
    writer.line(0, "Concurrency Policy:", spec.get("concurrencyPolicy"))
    writer.line(0, "Suspend:", spec.get("suspend", _UNSET))
    writer.line(0, "Successful Job History Limit:", spec.get("successfulJobsHistoryLimit", _UNSET))
    writer.line(0, "Failed Job History Limit:", spec.get("failedJobsHistoryLimit", _UNSET))
    writer.line(0, "Starting Deadline Seconds:", _seconds(spec.get("startingDeadlineSeconds")) or _UNSET)

    writer.line(0, "Selector:", selector_text(job["selector"]) if "selector" in job else _UNSET)
    writer.line(0, "Parallelism:", job.get("parallelism", _UNSET))
    writer.line(0, "Completions:", job.get("completions", _UNSET))
    if deadline := _seconds(job.get("activeDeadlineSeconds")):
        writer.line(0, "Active Deadline Seconds:", deadline)
    pod_template(writer, job["template"])
    writer.line(0, "Last Schedule Time:", long_time(status.get("lastScheduleTime")) or _UNSET)
    writer.line(0, "Active Jobs:", ", ".join(active["name"] for active in status.get("active") or []) or "<none>")
