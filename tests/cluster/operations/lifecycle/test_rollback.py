"""What a failed ``up`` removes, against a mock provider. ``e2e/test_failed_up`` has real clusters."""

import signal
from unittest.mock import Mock

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.health import startwatch
from minik8s.cluster.operations.lifecycle import up


@pytest.mark.parametrize(
    ("before", "launched", "error", "rollbacks"),
    [
        ("nothing", False, ClusterError, [{"discard": True, "purge": True}]),
        ("nothing", True, KeyboardInterrupt, [{"discard": True, "purge": True}]),
        ("nothing", True, ClusterError, [{"discard": False, "purge": False}]),
        ("directory", False, ClusterError, [{"discard": True, "purge": False}]),
        ("stopped", False, ClusterError, [{"discard": False, "purge": False}]),
        ("running", True, ClusterError, []),
    ],
)
def test_it_keeps_what_was_there_and_logs_that_explain_the_failure(monkeypatch, before, launched, error, rollbacks):
    provider = Mock(is_running=lambda: before == "running", repair_advice=str)
    startup = Mock(launched=launched, stored=Mock() if before in ("stopped", "running") else None)
    startup.home.path.exists.return_value = before != "nothing"
    roll_back = Mock()
    monkeypatch.setattr(up, "_roll_back", roll_back)
    monkeypatch.setattr(up.failure, "disk_hint", lambda home: "")
    with pytest.raises(error), up._roll_back_on_failure(provider, startup):
        raise error("failed")
    assert [call.kwargs for call in roll_back.mock_calls] == rollbacks


@pytest.mark.parametrize(
    ("error", "store_answers", "is_stopped"),
    [
        (ClusterError, True, False),
        (ValueError, True, False),
        (ClusterError, False, True),
        (KeyboardInterrupt, True, True),
    ],
)
def test_a_failed_resume_keeps_running_if_its_store_answers(tmp_path, monkeypatch, error, store_answers, is_stopped):
    roll_back = Mock()
    monkeypatch.setattr(up, "_roll_back", roll_back)
    monkeypatch.setattr(up.failure, "disk_hint", lambda home: "")
    monkeypatch.setattr(startwatch, "store_answers", lambda provider: store_answers)
    provider = Mock(home=Mock(path=tmp_path), is_running=bool, repair_advice=str)
    with pytest.raises(error), up._roll_back_on_failure(provider, Mock(launched=True)):
        raise error("failed")
    assert roll_back.called == is_stopped


def test_a_second_interrupt_is_ignored_only_during_the_clean_up():
    handler = signal.getsignal(signal.SIGINT)
    with up._signals_ignored():
        assert signal.getsignal(signal.SIGINT) is signal.SIG_IGN
    assert signal.getsignal(signal.SIGINT) is handler
