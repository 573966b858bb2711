"""Tests of standard input forwarding when an exec session ends."""

import asyncio
import threading
from unittest import mock

import pytest

from minik8s.cli.cmd import exec
from minik8s.cli.cmd.detach import DetachKeys
from tests.cli.pairs import outcomes


def test_stdin_eof_during_loop_shutdown_leaves_no_unawaited_coroutine() -> None:
    """An unawaited coroutine would print a RuntimeWarning in the middle of the command's output."""
    channels, came = mock.Mock(), threading.Event()
    loop = mock.Mock(spec=asyncio.AbstractEventLoop)
    loop.call_soon_threadsafe.side_effect = lambda *_: came.set()  # and never runs it
    with mock.patch("asyncio.get_running_loop", return_value=loop), mock.patch("os.read", return_value=b""):
        exec._send_stdin(channels)
        assert came.wait(30)
    channels.finish.assert_not_called()


@pytest.mark.parametrize(
    ("keys", "typed", "sent"),
    [
        ("", [b"ls\x10", b"\x11more", b"unread"], [b"ls"]),
        ("", [b"\x10", b"a", b"\x10\x10\x11"], [b"\x10a", b"\x10"]),
        ("ctrl-a,d", [b"\x10\x11", b"\x01d"], [b"\x10\x11"]),
    ],
)
async def test_detach_keys_end_the_input_and_are_not_sent(keys, typed, sent):
    finished = asyncio.Event()
    channels = mock.AsyncMock()
    channels.finish.side_effect = lambda _: finished.set()
    with mock.patch.object(exec, "os", mock.Mock(read=mock.Mock(side_effect=typed))):
        exec._send_stdin(channels, DetachKeys(keys))
        await asyncio.wait_for(finished.wait(), 60)
    assert [call.args[1] for call in channels.send.call_args_list] == sent


def test_run_checks_its_detach_keys_before_it_creates_the_pod():
    with outcomes.in_project():
        outcome = outcomes.mk8s(["run", "new", "--image=a", "-it", "--detach-keys=alt-x"])
    assert (outcome.code, outcome.writes) == (1, [])
    assert "unknown key 'alt-x'" in outcome.stderr
