"""Builds CronJobs and their Jobs."""

from datetime import UTC, datetime
from typing import Any

from minik8s.apimachinery.meta import Object
from tests.controllers.objects import metadata


def at(text: str, zone: Any = UTC) -> float:
    return datetime.fromisoformat(text).replace(tzinfo=zone).timestamp()


NOW = at("2027-01-01T10:07:30")


def cronjob(**spec: Any) -> Object:
    template = {"metadata": {"labels": {"a": "b"}}, "spec": {"template": {}}}
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": metadata("tick", creationTimestamp="2027-01-01T10:00:00Z"),
        "spec": {"schedule": "* * * * *", "jobTemplate": template, **spec},
    }


def job(name: str, end: str = "", started: str = "2027-01-01T10:00:00Z") -> Object:
    status: Object = {"startTime": started}
    if end:
        status["conditions"] = [{"type": end, "status": "True", "lastTransitionTime": started}]
        if end == "Complete":
            status["completionTime"] = started
    return {"metadata": metadata(name), "status": status, "spec": {}}
