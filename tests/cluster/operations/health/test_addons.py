"""``status`` counts an add-on that cannot start."""

from unittest.mock import AsyncMock, MagicMock

import pytest

from minik8s.cluster.operations.health import addons
from minik8s.cluster.providers.supervisor import processtable
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.specs import stored_spec


def pod(reason=None):
    state = {"waiting": {"reason": reason}} if reason else {"running": {}}
    status = {"conditions": [{"type": "Ready", "status": str(not reason)}], "containerStatuses": [{"state": state}]}
    return {"metadata": {"name": "dns-1", "namespace": "kube-system"}, "status": status}


@pytest.mark.parametrize(
    ("pods", "is_problem"),
    [
        ([pod("CrashLoopBackOff")], True),
        ([pod("CrashLoopBackOff"), pod()], False),
        ([pod("ContainerCreating")], False),
        ([], False),
    ],
)
async def test_one_in_pods_is_a_problem_if_they_all_fail(pods, is_problem):
    client = MagicMock()
    client.resource.return_value.list = AsyncMock(side_effect=[{"items": pods}, {"items": []}])
    problems = await addons.problems(stored_spec("demo", settings={"addon-pods": True}), client)
    expected = "the add-on dns cannot start (CrashLoopBackOff); see: mk8s why pod/dns-1 -n kube-system"
    assert problems == [expected] * is_problem


async def test_the_supervisor_names_one_that_it_cannot_start_or_that_keeps_exiting(tmp_path, monkeypatch):
    exiting = {"name": "cloud", "failures": 3, "restarts": 3, "waiting": 4.0}
    reply = {"processes": [exiting], "code_changed": False, "start_failures": {"ingress": "no route"}}
    monkeypatch.setattr(processtable, "control", MagicMock(ask_once=lambda *_, **__: reply))
    monkeypatch.setattr(processtable, "HealthClient", MagicMock())
    problems = []
    [row] = await processtable.rows(Home("demo", tmp_path), Spec("demo"), [], {}, problems)
    assert (row.name, row.health) == ("cloud", "down, restarts in 4.0 s")
    assert "the add-on ingress is needed, but cannot be started: no route" in problems
