"""Our terminal and a container's process: what happens when one of them ends."""

import asyncio
import threading
from unittest import mock

from minik8s.cli.cmd import exec


def test_input_that_ends_with_the_loop_leaves_no_coroutine_behind() -> None:
    """Python would say so on the user's terminal, in the midst of what the command printed."""
    channels, came = mock.Mock(), threading.Event()
    loop = mock.Mock(spec=asyncio.AbstractEventLoop)
    loop.call_soon_threadsafe.side_effect = lambda *_: came.set()  # and never runs it
    with mock.patch("asyncio.get_running_loop", return_value=loop), mock.patch("os.read", return_value=b""):
        exec._send_stdin(channels)
        assert came.wait(30)
    channels.finish.assert_not_called()
