"""A real child process on the virtual-time loop. The API server renders its OpenAPI documents in one.

It supports only that pattern: each write to the child's input is a request, and the loop blocks until the child has
answered it.
"""

import asyncio
import os
import select
import subprocess
from collections.abc import Sequence
from typing import Any, override

#: Real seconds: the longest wait for an answer to begin, and the silence that ends it.
_ANSWER_SECONDS = 120.0
_SILENCE_SECONDS = 0.25


class Child(asyncio.SubprocessTransport, asyncio.WriteTransport):
    """The transport of a child process, and of the pipe to its input."""

    def __init__(self, protocol: Any, command: Sequence[str], env: dict[str, str] | None) -> None:
        super().__init__()
        self.protocol = protocol
        self._process = subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        protocol.connection_made(self)

    @override
    def write(self, data: bytes | bytearray | memoryview) -> None:
        """Send a request, and pass the answer to the protocol."""
        stdin = self._process.stdin
        stdout = self._process.stdout
        assert stdin and stdout, "they are pipes"  # noqa: PT018
        stdin.write(data)
        stdin.flush()
        timeout = _ANSWER_SECONDS
        while select.select([stdout], [], [], timeout)[0] and (chunk := os.read(stdout.fileno(), 1 << 20)):
            self.protocol.pipe_data_received(1, chunk)
            timeout = _SILENCE_SECONDS
        if timeout == _ANSWER_SECONDS:
            self.close()

    @override
    def close(self) -> None:
        """End the child."""
        if self._process.returncode is None:
            self._process.kill()
            self._process.communicate()
            self.protocol.stdout.feed_eof()

    abort = close

    @override
    def is_closing(self) -> bool:
        """Return whether the child has ended."""
        return self._process.returncode is not None

    @override
    def get_pipe_transport(self, fd: int) -> Any:
        """Return this transport for the child's input and output; its errors go to ours."""
        return self if fd in (0, 1) else None

    @override
    def get_pid(self) -> int:
        """Return the child's process ID."""
        return self._process.pid

    @override
    def get_returncode(self) -> int | None:
        """Return the child's exit code, or None while it runs."""
        return self._process.returncode

    def pause_reading(self) -> None:
        """Do nothing: an answer is always read whole."""

    resume_reading = pause_reading
