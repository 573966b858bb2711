"""A restore into a Compose project, without an engine."""

from unittest.mock import Mock

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations._phases import runner
from minik8s.cluster.operations._phases.journal import Journal
from minik8s.cluster.operations.recovery import _composerestore
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose.provider import ComposeProvider
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


@pytest.mark.parametrize("is_new", [True, False])
def test_a_failed_restore_purges_the_project_only_if_it_created_it(tmp_path, monkeypatch, is_new):
    home = Home("demo", tmp_path)
    if not is_new:
        home.create()
    provider = Mock(ComposeProvider, project=Mock())
    provider.spec = Spec("demo")
    fakes = Mock()
    for name in ("provision", "serviceranges", "take_down", "toolbox"):
        monkeypatch.setattr(_composerestore, name, getattr(fakes, name))
    for name in ("provider_for", "provider_of_remains"):
        monkeypatch.setattr(_composerestore.registry, name, lambda *_: provider)
    fakes.toolbox.run.return_value = 1
    shape = {"nodes": ["node-1"], "etcd": 1, "apiservers": 1}
    phases = _composerestore.phases(tmp_path / "saved.tgz", shape, home, Progress(quiet=True), replace=True)

    with pytest.raises(ClusterError, match="was not restored"):
        runner.run(phases, Journal(home, "restore-backup", ""), Progress(quiet=True))

    assert [call.kwargs for call in fakes.take_down.mock_calls] == ([{"purge": True}] if is_new else [])
