"""Jobs and CronJobs."""

# Tables of upstream's messages read best with one on a line.
# ruff: noqa: E501

from typing import Any

import pytest

from minik8s.apiserver.registry.batch.job_status import validate_job_status
from tests.apiserver.registry.made import changed, create, pod, refusals, row, status_refusals, update, update_refusals


def job(**spec: Any) -> dict[str, Any]:
    template = {"spec": {**pod()["spec"], "restartPolicy": "Never"}}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "j", "namespace": "default"},
        "spec": {"template": template, **spec},
    }


def cron_job(**spec: Any) -> dict[str, Any]:
    return {
        "apiVersion": "batch/v1",
        "kind": "CronJob",
        "metadata": {"name": "c", "namespace": "default"},
        "spec": {"schedule": "*/5 * * * *", "jobTemplate": {"spec": job()["spec"]}, **spec},
    }


def test_a_job_selects_its_pods_by_its_own_uid() -> None:
    made = create(job())
    uid = made["metadata"]["uid"]
    assert made["spec"]["selector"] == {"matchLabels": {"batch.kubernetes.io/controller-uid": uid}}
    assert made["spec"]["template"]["metadata"]["labels"] == {
        "batch.kubernetes.io/controller-uid": uid,
        "batch.kubernetes.io/job-name": "j",
        "controller-uid": uid,
        "job-name": "j",
    }


def test_jobs_and_cronjobs_get_their_defaults() -> None:
    spec = create(job())["spec"]
    expected = {
        "completions": 1, "parallelism": 1, "backoffLimit": 6, "completionMode": "NonIndexed", "suspend": False,
        "podReplacementPolicy": "TerminatingOrFailed", "manualSelector": False,
    }  # fmt: skip
    assert {k: v for k, v in spec.items() if k not in ("template", "selector")} == expected
    assert "completions" not in create(job(parallelism=3))["spec"]
    cron = create(cron_job())["spec"]
    assert (cron["concurrencyPolicy"], cron["suspend"]) == ("Allow", False)
    assert (cron["successfulJobsHistoryLimit"], cron["failedJobsHistoryLimit"]) == (3, 1)


@pytest.mark.parametrize(
    ("obj", "why"),
    [
        (changed(job(), "spec/template/spec/restartPolicy", "Always"), 'spec.template.spec.restartPolicy: Required value: valid values: "OnFailure", "Never"'),
        (job(parallelism=-1), "spec.parallelism: Invalid value: -1: must be greater than or equal to 0"),
        (job(completionMode="Indexed", parallelism=1), "spec.completions: Required value: when completion mode is Indexed"),
        (cron_job(schedule=""), "spec.schedule: Required value"),
        (cron_job(schedule="* * *"), 'spec.schedule: Invalid value: "* * *": expected exactly 5 fields, found 3: [* * *]'),
        (cron_job(concurrencyPolicy="Maybe"), 'spec.concurrencyPolicy: Unsupported value: "Maybe": supported values: "Allow", "Forbid", "Replace"'),
        (changed(cron_job(), "metadata/name", "x" * 53), f'metadata.name: Invalid value: "{"x" * 53}": must be no more than 52 characters'),
    ],
)  # fmt: skip
def test_job_and_cronjob_validation_errors_match_upstream(obj: dict[str, Any], why: str) -> None:
    assert why in refusals(obj)


def test_job_spec_is_immutable_except_for_parallelism() -> None:
    made = create(job())
    assert update(made, spec__parallelism=5)["spec"]["parallelism"] == 5
    (why,) = update_refusals(made, spec__completions=5)
    assert why == "spec.completions: Invalid value: 5: field is immutable"
    (why,) = update_refusals(made, spec__template__spec__containers__0__image="x")
    assert why.startswith("spec.template: Invalid value: ")
    assert why.endswith("field is immutable")
    waiting = create(job(suspend=True))
    update(waiting, spec__template__spec__nodeSelector={"disk": "ssd"})


@pytest.mark.parametrize(
    ("suspend", "status", "allowed"),
    [
        (True, {}, True),
        (True, {"startTime": "2024-01-01T00:00:00Z", "conditions": [{"type": "Suspended", "status": "True"}]}, True),
        (True, {"startTime": "2024-01-01T00:00:00Z"}, False),
        (True, {"active": 1}, False),
        (False, {}, False),
    ],
)
def test_resources_may_change_once_a_suspended_job_has_no_pods(suspend, status, allowed) -> None:
    stored = create(job(suspend=suspend)) | {"status": status}
    more = {"spec__template__spec__containers__0__resources": {"requests": {"cpu": "2"}}}
    if allowed:
        assert update(stored, **more)["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]
    else:
        assert update_refusals(stored, **more)
    assert update_refusals(stored, **more, spec__template__spec__containers__0__image="x")


def test_job_and_cronjob_table_rows_have_the_expected_cells() -> None:
    made = create(job(completions=3))
    made["status"] = {"succeeded": 1, "startTime": "2024-01-01T00:00:10Z"}
    assert row(made)[:5] == ["j", "Running", "1/3", "50s", "60s"]
    made["status"] |= {"completionTime": "2024-01-01T00:00:30Z", "conditions": [{"type": "Complete", "status": "True"}]}
    assert row(made)[1:4] == ["Complete", "1/3", "20s"]
    assert row(create(job(parallelism=2)))[2] == "0/1 of 2"
    cron = create(cron_job(timeZone="UTC"))
    assert row(cron)[:7] == ["c", "*/5 * * * *", "UTC", "False", 0, "<none>", "60s"]


def test_only_suspending_or_resuming_a_job_moves_its_start_time() -> None:
    suspended = {"type": "Suspended", "status": "True"}
    old = create(job()) | {"status": {"startTime": "2024-01-01T00:00:00Z", "conditions": [suspended]}}
    assert status_refusals(old, status__startTime=None) == [
        "status.startTime: Invalid value: null: field is immutable for unsuspended job once set"
    ]
    resumed = {"startTime": "2024-01-02T00:00:00Z", "conditions": [suspended | {"status": "False"}]}
    assert validate_job_status(old | {"status": resumed}, old) == []
