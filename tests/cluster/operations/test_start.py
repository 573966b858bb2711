"""What a failed ``up`` removes, against a mock provider. ``e2e/test_failed_up`` has real clusters."""

from unittest.mock import Mock

import pytest

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.health import startwatch
from minik8s.cluster.operations.lifecycle import down
from minik8s.cluster.operations.lifecycle.up import aftermath
from minik8s.cluster.state import disk, inventory


@pytest.mark.parametrize(
    ("before", "launched", "error", "stops"),
    [
        ("nothing", False, ClusterError, [{"discard": True, "purge": True}]),
        ("nothing", True, KeyboardInterrupt, [{"discard": True, "purge": True}]),
        ("nothing", True, ClusterError, [{"discard": False, "purge": False}]),
        ("full disk", True, ClusterError, [{"discard": True, "purge": False}]),
        ("directory", False, ClusterError, [{"discard": True, "purge": False}]),
        ("data", False, KeyboardInterrupt, [{"discard": False, "purge": False}]),
        ("damaged", True, ClusterError, [{"discard": False, "purge": False}]),
        ("stopped", False, ClusterError, [{"discard": False, "purge": False}]),
        ("stopped", True, KeyboardInterrupt, [{"discard": False, "purge": False}]),
        ("stopped", True, ValueError, []),
        ("running", True, KeyboardInterrupt, []),
    ],
)
def test_it_keeps_what_was_there_and_logs_that_explain_the_failure(monkeypatch, before, launched, error, stops):
    startup = Mock(launched=launched, stored=Mock() if before in ("stopped", "damaged", "running") else None)
    start = Mock(startup=startup, is_usable=False, was_running=before == "running", had_directory=before != "nothing")
    monkeypatch.setattr(down, "abort_start", Mock())
    monkeypatch.setattr(inventory, "has_data", lambda home: before == "data")
    monkeypatch.setattr(disk, "hint", lambda home: "full" if before == "full disk" else "")
    monkeypatch.setattr(startwatch, "is_repairable", lambda provider: before == "stopped")
    start.diagnosis = Mock(advice=Mock(repair_advice=str))
    aftermath.recover(start, error("failed"))
    assert [call.kwargs for call in down.abort_start.mock_calls] == stops
