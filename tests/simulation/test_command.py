"""``mk8s scenario simulate``: repeatable traces, many seeds, and bad input."""

import os
import subprocess
import sys

import pytest

from minik8s.kubeclient import ApiError
from minik8s.scenario import loader
from minik8s.simulation import __main__ as program
from minik8s.simulation.scenarios import Settings, simulate
from tests.simulation.objects import EXAMPLE

SMALL = "kind: Scenario\nname: small\nsteps:\n  - create: {name: web}\n"


@pytest.fixture
def small(tmp_path):
    (tmp_path / "small one.yaml").write_text(SMALL)
    return str(tmp_path / "small one.yaml")


@pytest.fixture(autouse=True)
def _signals_stay(monkeypatch):
    monkeypatch.setattr(program.signal, "signal", lambda *_: None)


def mk8s(*arguments, **variables):
    command = [sys.executable, "-m", "minik8s", "scenario", "simulate", *arguments]
    return subprocess.run(command, capture_output=True, text=True, env=os.environ | variables, check=False)


def test_same_seed_gives_the_same_trace_in_another_process():
    """This process has other string hashes, other addresses, other keys, and earlier simulations behind it."""
    done = mk8s(str(EXAMPLE), "--seed", "3", "--etcd=3", "--trace", TZ="Asia/Tokyo", PYTHONHASHSEED="random")
    assert done.returncode == 0, done.stderr
    assert done.stderr.startswith("seed 3: no guarantee broken")
    lines = []
    simulate(loader.load(EXAMPLE), 3, Settings(etcd=3), trace=lines.append)
    assert done.stdout.splitlines() == lines
    assert sum(" fault " in line for line in lines) > 3


def test_another_seed_gives_another_trace(small, capsys):
    traces = set()
    for seed in ("1", "2"):
        assert program.main([small, "--seed", seed, "--trace", "--faults=none", "--etcd=1", "--apiservers=1"]) == 0
        traces.add(capsys.readouterr().out)
    assert len(traces) == 2


def test_many_seeds_report_their_progress(small):
    done = mk8s(small, "--seeds=2")
    assert done.returncode == 0, done.stderr
    assert "2 of 2 seeds run, 0 broke a guarantee" in done.stderr


def test_violation_names_the_guarantee_the_seed_and_the_command(small, monkeypatch, capsys):
    monkeypatch.setattr("minik8s.controllers.garbagecollector.controller.decide", lambda *_: 1 / 0)
    assert program.main([small, "--seed=4", "--faults=none"]) == 1
    said = capsys.readouterr().err
    assert "broken guarantee: no component fails with an unexpected exception" in said
    assert "ZeroDivisionError" in said
    assert f"repeat with: mk8s scenario simulate '{small}' --seed 4 --faults=none --trace\n" in said


def test_an_exception_in_an_event_handler_is_a_violation(small, monkeypatch, capsys, handler_errors):
    def fail(*_):
        raise ApiError(500, {})  # in a reconcile, this would only ask for a retry

    monkeypatch.setattr("minik8s.controllers.util.podindex.PodIndex._add", fail)
    assert program.main([small, "--seed=4", "--faults=none"]) == 1
    assert "add handler failed" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        ("--faults=flood", "there is no fault 'flood'"),
        ("--start=2028-02-30T00:00:00Z", "want a time"),
        ("--start=2028-02-03", "want a time"),
        ("--seeds=0", "--seeds at least 1"),
        ("--seeds=2 --trace", "--trace shows one run"),
        ("--etcd=2", "1, 3, 5 or 7 members"),
    ],
)
def test_bad_flag_is_refused(small, flags, message, capsys):
    try:
        code = program.main([small, *flags.split()])
    except SystemExit as error:
        code = error.code
    assert code == 2
    assert message in capsys.readouterr().err


def test_object_that_the_api_refuses_is_an_error_in_the_file_and_no_violation(tmp_path, capsys):
    step = "  - createObjects: {objects: [{apiVersion: v1, kind: Pod, metadata: {name: empty}}]}\n"
    (tmp_path / "bad.yaml").write_text(SMALL + step)
    assert program.main([str(tmp_path / "bad.yaml")]) == 2
    assert 'step 2 (create 1 object): Pod "empty" is invalid' in capsys.readouterr().err
