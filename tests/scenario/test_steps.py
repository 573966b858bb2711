"""When a step counts its workloads as settled."""

from types import SimpleNamespace

import pytest

from minik8s.scenario.steps import Steps


@pytest.mark.parametrize(("kind", "done_and_total"), [("Job", (3, 3)), ("Deployment", (3, 4))])
def test_step_waits_for_an_extra_pod_to_go_unless_it_is_a_jobs(kind, done_and_total):
    observer = SimpleNamespace(settled={("app", "1"): 4}, live={"app": 4})
    group = SimpleNamespace(step=SimpleNamespace(name="app", kind=kind), workloads=["app-1"], replicas=3, revision=1)
    assert Steps._settled(SimpleNamespace(_observer=observer), [group]) == done_and_total
