"""The phases of a start under Compose, with a script in place of ``docker compose``."""

import itertools
from unittest.mock import MagicMock, Mock

import pytest
from docker.errors import NotFound

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import up
from minik8s.cluster.planning.options import UpOptions
from minik8s.cluster.providers.compose import project, start
from minik8s.cluster.providers.compose.project import Project

EARLIER = {"Status": "exited", "ExitCode": 0, "StartedAt": "earlier"}
CREATED = {"Status": "created", "ExitCode": 0, "StartedAt": "never"}
RUNNING = {"Status": "running", "ExitCode": 0, "StartedAt": "now"}
DONE = RUNNING | {"Status": "exited"}
FAILED = DONE | {"ExitCode": 1}
#: Runs until the file ``code`` has its exit code.
SCRIPT = 'echo "$@"; until [ -s code ]; do sleep 0.01; done; exit $(cat code)'


@pytest.fixture
def api(monkeypatch):
    engine = MagicMock()
    monkeypatch.setattr(Project, "engine", engine)
    monkeypatch.setattr(project, "compose_command", lambda: ("sh", "-c", SCRIPT, "compose"))
    monkeypatch.setattr(start, "_STAGE_POLL_SECONDS", 0.01)
    return engine.return_value.__enter__.return_value


@pytest.fixture
def command(api, tmp_path):
    command = start.ComposeUp(Project("unix:///none", tmp_path, {"COMPOSE_PROJECT_NAME": "demo"}))
    yield command
    command.close()


def show_states(api, *states):
    """Have ``pki`` go through these states, and keep the last. None stands for no container."""
    answers = [{"State": state} if state else NotFound("no such container") for state in states]
    api.inspect_container.side_effect = itertools.chain(answers, itertools.repeat(answers[-1]))


def test_a_dry_run_lists_what_compose_does_and_creates_nothing(api, tmp_path):
    options = UpOptions("demo", parent=tmp_path, provider="compose", endpoint="unix:///none", dry_run=True)
    up.up(options, progress := Mock())
    phases = [call.args[0].partition(": would ")[0] for call in progress.note.mock_calls]
    assert phases == ["directory", "addresses", "image", "network", "certificates", "processes", "wait"]
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("before", [(None, None, CREATED), (EARLIER, EARLIER, EARLIER)], ids=["new", "resumed"])
def test_each_stage_ends_when_compose_has_got_that_far(api, command, tmp_path, before):
    show_states(api, *before, RUNNING, RUNNING, DONE)
    command.create()
    assert api.inspect_container.call_count == 4
    command.issue_certificates()
    assert api.inspect_container.call_count == 6
    (tmp_path / "code").write_text("0")
    command.start()


def test_all_stages_end_with_a_command_that_does_not_run_pki(api, command, tmp_path):
    show_states(api, EARLIER)
    (tmp_path / "code").write_text("0")
    command.create()
    command.issue_certificates()
    command.start()
    api.inspect_container.assert_called_with("demo-pki-1")


def test_a_failure_of_pki_is_that_of_the_certificates(api, command, tmp_path):
    show_states(api, None, FAILED)
    command.create()
    (tmp_path / "code").write_text("1")
    with pytest.raises(ClusterError, match=r"failed in .*:\nup --detach$"):
        command.issue_certificates()


def test_a_command_ends_with_its_block(api, tmp_path):
    with Project("unix:///none", tmp_path, {"COMPOSE_PROJECT_NAME": "demo"}).composing("up") as running:
        assert not running.wait(0)
    assert running._process.wait() < 0
