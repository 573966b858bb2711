"""The runner of operations."""

import re
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.lifecycle import restarting
from minik8s.cluster.operations.lifecycle.up import phases
from minik8s.cluster.operations.workflow import journal, runner
from minik8s.cluster.operations.workflow.runner import Phase, Undo
from minik8s.cluster.progress import Progress
from minik8s.cluster.providers import podshutdown
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec
from tests.cluster.specs import stored_spec

QUIET = Progress(quiet=True)


@pytest.fixture
def home(tmp_path):
    home = Home("demo", tmp_path)
    home.create()
    return home


def run(home, failing="", *, error=ClusterError, irreversible="", dry_run=False):
    """Run the phases a, b and the read-only c. Return the steps that ran, and the error's text."""
    steps = []

    def step(name):
        def perform():
            steps.append(name)
            if name in failing.split():
                raise error(name)

        return perform

    reasons = {"c": Undo.NOT_JOURNALLED, irreversible: Undo.IMPOSSIBLE}
    phases = [
        Phase(
            name,
            "",
            step(name),
            check=step(f"check-{name}"),
            undo=reasons.get(name) or step(f"undo-{name}"),
        )
        for name in "abc"
    ]
    try:
        runner.run(phases, journal.Journal(home, "test", "mk8s again"), QUIET, dry_run=dry_run)
    except error as raised:
        return " ".join(steps[3:]), str(raised)
    return " ".join(steps[3:]), ""


@pytest.mark.parametrize(
    ("failing", "irreversible", "steps", "must_repeat"),
    [
        ("", "", "a b c", False),
        ("check-c", "", "", False),
        ("b", "", "a b undo-b undo-a", False),
        ("c", "", "a b c undo-b undo-a", False),
        ("a", "b", "a undo-a", False),
        ("b", "a", "a b", True),
        ("c", "a", "a b c", False),
        ("b undo-b", "", "a b undo-b", True),
    ],
)
def test_a_failure_is_undone_or_must_be_repeated(home, failing, irreversible, steps, must_repeat):
    ran, message = run(home, failing, irreversible=irreversible)
    assert (ran, bool(message)) == (steps, bool(failing))
    assert ("mk8s again" in message, bool(journal.unfinished(home))) == (must_repeat, must_repeat)


def test_scratch_files_are_removed_even_if_nothing_can_be_undone(home):
    steps = []

    def fail():
        raise ClusterError("it failed")

    scratch = Phase("scratch", "", lambda: None, undo=Undo.NOT_JOURNALLED, clean_up=lambda: steps.append("clean-up"))
    stop = Phase("stop", "", lambda: None, undo=lambda: steps.append("undo"))
    with pytest.raises(ClusterError, match="to finish, repeat"):
        runner.run([scratch, stop, Phase("replace", "", fail)], journal.Journal(home, "test", "mk8s again"), QUIET)
    assert steps == ["clean-up"]


def test_ctrl_c_is_undone(home):
    assert run(home, "b", error=KeyboardInterrupt)[0] == "a b undo-b undo-a"


def test_ctrl_c_as_the_first_record_is_written_leaves_none(home, monkeypatch):
    begin = journal.Journal.begin

    def interrupted(self, phase):
        begin(self, phase)
        raise KeyboardInterrupt

    monkeypatch.setattr(journal.Journal, "begin", interrupted)
    run(home, error=KeyboardInterrupt)
    assert not journal.unfinished(home)


def test_up_abandons_a_killed_restore_that_has_replaced_nothing(home):
    (home.restoring / home.name).mkdir(parents=True)
    journal.Journal(home, journal.RESTORE_BACKUP, "mk8s again").begin("stop")
    [problem] = journal.unfinished(home)
    assert "keep the cluster as it is with mk8s up --name demo" in problem
    runner.run(phases.after_restore(home, QUIET), journal.journal_of_up(home), QUIET)
    assert not journal.unfinished(home)
    assert not home.restoring.exists()


def test_a_second_ctrl_c_is_held_off_only_during_the_undo():
    handler = signal.getsignal(signal.SIGTERM)
    with runner.uninterrupted() as received:
        signal.raise_signal(signal.SIGTERM)
    assert received == [signal.SIGTERM]
    assert signal.getsignal(signal.SIGTERM) is handler


def test_only_a_repetition_that_succeeds_ends_an_unfinished_operation(home):
    run(home, "b", irreversible="a")
    assert run(home, dry_run=True) == ("", "")
    run(home, "a")
    [problem] = journal.unfinished(home)
    assert problem.endswith("phase b; unless it still runs, repeat it: mk8s again")
    run(home)
    assert not journal.unfinished(home)


def test_ctrl_c_while_the_pods_stop_ends_an_operation_but_not_down(home, monkeypatch):
    async def interrupt(*_):
        raise KeyboardInterrupt

    stored_spec("demo", nodes=0, bridged=False).save(home)
    monkeypatch.setenv("MK8S_HOME", str(home.path.parent))
    monkeypatch.setattr(podshutdown._Shutdown, "wait", interrupt)
    with pytest.raises(KeyboardInterrupt):
        restarting.stop(home, QUIET)
    assert restarting.down.down(home.name, QUIET, purge=True, grace_period=5)
    assert not home.path.exists()


def test_sigterm_reaches_the_rootless_part_of_an_operation_that_ignores_ctrl_c():
    program = """
import os, signal, time
from minik8s.cluster.host.networking import rootless
signal.signal(signal.SIGINT, signal.SIG_IGN)
signal.signal(signal.SIGTERM, signal.default_int_handler)
def work():
    while open(f"/proc/{os.getppid()}/stat").read().rpartition(")")[2].split()[0] != "S":  # until it waits for us
        time.sleep(0.01)
    os.kill(os.getppid(), signal.SIGTERM)
    time.sleep(60)
try:
    rootless._run_in_fork(work)
except KeyboardInterrupt:
    print("interrupted")
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "interrupted\n"


def test_no_other_cluster_takes_the_ports_of_one_that_an_operation_has_stopped(home, monkeypatch):
    listener = socket.create_server(("127.0.0.1", 0))
    port = listener.getsockname()[1]
    Spec("demo", ports={"apiserver-0": port}).save(home)
    monkeypatch.setattr(restarting.down, "take_down", lambda *_, **__: listener.close())
    program = f"from minik8s.cluster.host.networking import ports; ports.is_free = bool; print(ports.claim({port}))"
    claims = []

    def claim_elsewhere():
        claims.append(subprocess.check_output([sys.executable, "-c", program], text=True).strip())

    phases = [Phase("stop", "", lambda: restarting.stop(home, QUIET)), Phase("keys", "", claim_elsewhere)]
    runner.run(phases, journal.Journal(home, "test", ""), QUIET)
    claim_elsewhere()

    assert claims == ["False", "True"]


def test_neither_up_nor_a_shared_phase_asks_which_kind_of_cluster_it_has():
    folder = Path(runner.__file__).parents[1] / "phases"
    mode_check = re.compile(r"state\.variants import (?!Bridged\n)")
    source = "".join(file.read_text() for file in (*folder.glob("*.py"), folder.parent / "lifecycle/up/__init__.py"))
    assert not [match[0] for match in mode_check.finditer(source)]


def test_only_what_chooses_the_phases_of_up_takes_a_whole_provider():
    """mypy then holds each phase to the small interface that it names."""
    operations = Path(runner.__file__).parents[1]
    takers = {file.name for file in operations.rglob("*.py") if re.search(r": \W?Provider\b", file.read_text())}
    assert takers == {"phases.py"}
