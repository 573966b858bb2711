"""The flags that were edited in a project's files, with a stand-in for ``docker compose``."""

import json
from unittest.mock import Mock

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.phases import editedflags
from minik8s.cluster.operations.workflow import runner
from minik8s.cluster.operations.workflow.journal import Journal
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers.compose.project import Project
from minik8s.cluster.providers.compose.provider import ComposeProvider
from minik8s.cluster.state.home import Home
from tests.cluster.specs import stored_spec

QUIET = Progress(quiet=True)
OLD = ["python", "-m", "minik8s.scheduler"]
NEW = [*OLD, "--v=4"]


@pytest.fixture
def running(monkeypatch):
    """The containers' commands, by service. The files have NEW, which a component accepts."""
    commands = {"scheduler-0": OLD}

    def compose(_, verb, *arguments, override="", quiet=False):
        if verb == "up":
            commands["scheduler-0"] = json.loads(override)["services"]["scheduler-0"]["command"] if override else NEW
        return json.dumps({"services": {"scheduler-0": {"command": NEW}}}).encode()

    monkeypatch.setattr(Project, "compose", compose)
    monkeypatch.setattr(Project, "commands", lambda _: commands)
    return commands


@pytest.fixture
def provider(tmp_path):
    home = Home("demo", tmp_path)
    home.create()
    spec = stored_spec("demo", settings={"compose": {"COMPOSE_PROJECT_NAME": "demo"}})
    spec.save(home)
    return ComposeProvider(home, spec)


def changes(provider, journal):
    edits = provider.edits(journal.facts, QUIET)
    return editedflags.for_up(provider, Mock(was_running=True), edits, journal).before_launch


def test_up_restarts_an_edited_component_and_goes_back_if_a_later_phase_fails(provider, running):
    journal = Journal(provider.home, "up", "")

    def fail():
        raise ClusterError(f"it crashes with {running['scheduler-0'][-1]}")

    phases = [*changes(provider, journal), runner.Phase("wait", "wait", fail, undo=runner.Undo.NOT_JOURNALLED)]
    with pytest.raises(ClusterError, match="it crashes with --v=4\nthe changes were undone"):
        runner.run(phases, journal, QUIET)
    assert running == {"scheduler-0": OLD}


def test_a_repetition_knows_the_flags_from_before_the_attempt_that_was_killed(provider, running):
    killed = Journal(provider.home, "up", "")
    [change] = changes(provider, killed)
    killed.begin(change.name)
    change.run()
    assert running == {"scheduler-0": NEW}

    [change] = changes(provider, Journal(provider.home, "up", ""))
    change.undo()

    assert running == {"scheduler-0": OLD}


def test_up_leaves_a_clones_services_to_its_user(tmp_path, running):
    home = Home("compose", tmp_path)
    assert not changes(ComposeProvider(home, None), Journal(home, "up", ""))


SERVER = "python -m minik8s.apiserver"
ENCRYPTED = f"{SERVER} --encryption-provider-config"


@pytest.mark.parametrize("form", [str.split, lambda line: ["sh", "-c", f"exec {line}"]], ids=["list", "script"])
@pytest.mark.parametrize(
    ("old", "new", "can_go_back"),
    [
        (f"{ENCRYPTED}=/a", f"{ENCRYPTED}=/a --v=4", True),
        (f"{ENCRYPTED}=/a", f"{ENCRYPTED} /a", True),
        (SERVER, f"{SERVER} --encryption-provider-config-automatic-reload", True),
        (SERVER, f"{SERVER} --v='4", True),
        (f"{ENCRYPTED}=/a", f"{ENCRYPTED}=/b", False),
        (f"{ENCRYPTED} /a", f"{ENCRYPTED} /b", False),
        (SERVER, f"{ENCRYPTED} /a", False),
    ],
)
def test_only_another_encryption_file_rules_out_going_back(provider, monkeypatch, form, old, new, can_go_back):
    files = json.dumps({"services": {"apiserver-0": {"command": form(new)}}}).encode()
    monkeypatch.setattr(Project, "compose", Mock(return_value=files))
    monkeypatch.setattr(Project, "commands", lambda _: {"apiserver-0": form(old)})
    edits = provider.edits({}, QUIET)
    assert edits.find()
    assert edits.can_go_back == can_go_back
