"""Tests of standard input forwarding when an exec session ends."""

import asyncio
import threading
from unittest import mock

from minik8s.cli.cmd import exec


def test_stdin_eof_during_loop_shutdown_leaves_no_unawaited_coroutine() -> None:
    """An unawaited coroutine would print a RuntimeWarning in the middle of the command's output."""
    channels, came = mock.Mock(), threading.Event()
    loop = mock.Mock(spec=asyncio.AbstractEventLoop)
    loop.call_soon_threadsafe.side_effect = lambda *_: came.set()  # and never runs it
    with mock.patch("asyncio.get_running_loop", return_value=loop), mock.patch("os.read", return_value=b""):
        exec._send_stdin(channels)
        assert came.wait(30)
    channels.finish.assert_not_called()
