import contextlib
import errno
from unittest.mock import Mock

import pytest

from minik8s.cli.federation import install
from minik8s.cli.util.errors import CliError
from minik8s.cluster.planning import federation
from minik8s.cluster.state.home import Home
from minik8s.cluster.state.spec import Spec


def test_no_add_on_is_planned_if_the_host_agent_and_the_command_both_meet_a_full_disk(tmp_path, monkeypatch):
    home = Home("hub", tmp_path)
    home.create()
    Spec("hub").save(home)
    marker = home.path / federation.MARKER
    marker.touch()

    def lock_after_the_agent_gave_up(*_):
        marker.unlink()
        return contextlib.nullcontext()

    monkeypatch.setattr(Home, "locked", lock_after_the_agent_gave_up)
    monkeypatch.setattr(install, "full_plan", Mock())
    monkeypatch.setattr(install.credentials, "write", Mock(side_effect=OSError(errno.ENOSPC, "No space left")))
    with pytest.raises(CliError, match="cannot start the federation add-on"):
        install.start_addon(home)
    assert not marker.exists()
