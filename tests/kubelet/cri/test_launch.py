"""The order of the steps that enter a container, against mocks: unlike ``test_native_users``, this needs no root."""

from unittest.mock import Mock

import pytest

from minik8s.kubelet.cri.shim import launch

pytestmark = pytest.mark.linux

STEPS = ["_enter_cgroups", "_set_oom_score", "_isolate_from_monitor", "_chown_stdio", "_join_namespaces", "users"]


@pytest.mark.parametrize(("first_id", "last_step"), [(65536, "users.become_root"), (0, "_join_namespaces")])
def test_an_exec_becomes_root_of_the_pods_user_namespace_after_joining_it(monkeypatch, first_id, last_step):
    steps = Mock()
    for name in STEPS:
        monkeypatch.setattr(launch, name, getattr(steps, name))
    monkeypatch.setattr(launch, "_new_keyring", Mock(side_effect=OSError("the remaining steps would exec")))
    monkeypatch.setattr(launch, "_fail", Mock(side_effect=SystemExit))
    spec = {"mode": "root", "cgroups": [], "cgroup_view": [], "oom_score_adj": 0}
    spec |= {"join": ["user"] if first_id else [], "users": first_id}
    with pytest.raises(SystemExit):
        launch.process(spec, 1234, Mock(), (0, 1, 2))
    assert [name for name, _, _ in steps.mock_calls][-1] == last_step
