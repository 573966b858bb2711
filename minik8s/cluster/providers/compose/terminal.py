"""``docker exec --interactive`` through the engine's API: the ``admin`` container has no ``docker`` command."""

import contextlib
import os
import signal
import socket
import sys
import termios
import threading
import tty
from typing import Any

from docker.errors import APIError
from docker.utils.socket import STDERR, frames_iter

from minik8s.util import wait

_CHUNK_BYTES = 1 << 16


def run(api: Any, container: str, command: list[str]) -> int:
    """Run a command in a container with this process's streams, and return its exit code."""
    has_terminal = os.isatty(0) and os.isatty(1)
    process = api.exec_create(container, command, stdin=True, tty=has_terminal)

    def resize(*_: object) -> None:
        size = os.get_terminal_size()
        with contextlib.suppress(APIError):  # it has exited
            api.exec_resize(process, height=size.lines, width=size.columns)

    with contextlib.ExitStack() as stack:
        stream = stack.enter_context(contextlib.closing(api.exec_start(process, tty=has_terminal, socket=True)))
        if has_terminal:
            stack.callback(termios.tcsetattr, 0, termios.TCSADRAIN, termios.tcgetattr(0))
            tty.setraw(0, termios.TCSANOW)
            signal.signal(signal.SIGWINCH, resize)
            resize()
        threading.Thread(target=_send_input, args=[os.dup(stream.fileno())], daemon=True).start()
        for number, data in frames_iter(stream, has_terminal):
            output = sys.stderr.buffer if number == STDERR else sys.stdout.buffer
            output.write(data)
            output.flush()
    wait.until(lambda: not api.exec_inspect(process)["Running"], None)
    return int(api.exec_inspect(process)["ExitCode"])


def _send_input(descriptor: int) -> None:
    with socket.socket(fileno=descriptor) as connection, contextlib.suppress(OSError):  # the command has exited
        connection.setblocking(True)
        while data := os.read(0, _CHUNK_BYTES):
            connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
