"""What `why` says about a stopped component that has other replicas."""

import pytest

from minik8s.cli.localcluster import componentstates
from minik8s.diagnosis import ComponentState
from minik8s.diagnosis.walk import diagnose_components


def replicas(kind, *states):
    return {f"{kind}-{number}": state for number, state in enumerate(states)}


@pytest.mark.parametrize(
    ("others", "effect"),
    [
        (["running", "running"], "2 of 3 store members are up, so the store works; one more failure stops it"),
        (["running"] * 4, "4 of 5 store members are up, so the store works; it survives 1 more failure"),
        (["running", "down"], "1 of 3 store members is up, which is no majority, so nothing can be read or written"),
        ([], "unless other machines have a majority of the store's members, nothing can be read or written"),
    ],
)
def test_a_stopped_store_member_is_judged_by_the_quorum(others, effect):
    states = {"apiserver-0": "running", **replicas("etcd", "paused", *others)}
    [finding] = diagnose_components(states, "etcd-0").findings
    assert finding.message == f"it is paused: {effect}"


@pytest.mark.parametrize(("other", "effect"), [("running", "another replica runs"), ("down", "new pods get no node")])
def test_a_stopped_scheduler_stops_scheduling_only_without_another(other, effect):
    [finding] = diagnose_components(replicas("scheduler", "down", other), "scheduler-0").findings
    assert effect in finding.message


def test_only_stopped_components_are_findings_and_the_advice_starts_them():
    down = [ComponentState("down", line, "docker compose up -d") for line in ("bye", "")]
    states = replicas("etcd", *down, ComponentState("running"))
    first, second = componentstates.survey_without_api(states).findings
    assert (first.details, second.details) == (("its log ends with: bye",), ())
    assert "run docker compose up -d. " in first.advice
