"""``debug`` says why its container has not started."""

from types import SimpleNamespace
from unittest import mock

import pytest

from minik8s.cli.cmd import debug
from minik8s.cli.util.errors import CliError


@pytest.mark.parametrize(("quiet", "said"), [(False, "Warning: container d: no such image\n"), (True, "")])
async def test_a_waiting_containers_message_is_printed_once(monkeypatch, capsys, quiet, said):
    async def states(*_):
        for waiting in ({"reason": "ContainerCreating"}, {"message": "no such image"}, {"message": "no such image"}):
            yield {"status": {"ephemeralContainerStatuses": [{"name": "d", "state": {"waiting": waiting}}]}}
        yield None

    monkeypatch.setattr(debug.watching, "states", states)
    pod = {"metadata": {"namespace": "default", "name": "p"}}
    with pytest.raises(CliError, match="was deleted"):
        await debug._attach_when_started(mock.Mock(), SimpleNamespace(container="d", quiet=quiet), pod)
    assert capsys.readouterr().err == said
