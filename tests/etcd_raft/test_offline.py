"""Which failures of the offline tool mean that the data is damaged."""

from unittest.mock import Mock

import pytest

from minik8s.etcd_raft import offline


@pytest.mark.parametrize(("error", "code"), [(MemoryError, 1), (OSError, 1), (ValueError, offline.DAMAGED)])
def test_a_fault_of_the_machine_is_not_taken_for_damage(monkeypatch, capsys, error, code):
    monkeypatch.setattr(offline, "_open", Mock(side_effect=error))
    assert offline.main(["read", "member"]) == code
    assert capsys.readouterr().err == f"{error.__name__}\n"
