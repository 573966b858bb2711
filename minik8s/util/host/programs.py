"""Runs another program to its end. Upstream: ``k8s.io/utils/exec``.

A program that fails or exceeds its timeout gives a :class:`Result` with a non-zero code. One that cannot be started
raises OSError. It is killed if its caller is interrupted or cancelled, since it may hold a lock.
"""

import contextlib
import os
import subprocess
from collections.abc import Mapping, Sequence
from typing import IO, NamedTuple

type Command = Sequence[str | os.PathLike[str]]

#: Seconds after which a program that has a moment's work counts as hung, even on an overloaded machine.
_TIMEOUT = 300.0
#: As from timeout(1).
_TIMEOUT_CODE = 124


class Result(NamedTuple):
    """How a program ended. A negative ``code`` is the signal that killed it."""

    code: int
    stdout: bytes
    stderr: bytes
    timed_out: bool = False

    @property
    def output(self) -> str:
        return self.stdout.decode(errors="replace")

    @property
    def errors(self) -> str:
        """The error output, or the exit code if the program failed without any."""
        return self.stderr.decode(errors="replace").strip() or (f"exit {self.code}" if self.code else "")

    @property
    def last_error(self) -> str:
        """The last line of :attr:`errors`, which is the message of a traceback."""
        return self.errors.rpartition("\n")[2]


def run(
    command: Command, *, stdin: bytes = b"", env: Mapping[str, str] | None = None, timeout: float | None = _TIMEOUT
) -> Result:
    """Run a program and collect its output. Pass ``timeout=None`` if its time grows with the user's data."""
    try:
        process = subprocess.run(command, input=stdin, capture_output=True, env=env, timeout=timeout, check=False)
    except subprocess.TimeoutExpired:
        return _timed_out(timeout)
    return Result(process.returncode, process.stdout, process.stderr)


async def run_async(
    command: Command, *, stdin: bytes = b"", env: Mapping[str, str] | None = None, timeout: float | None = _TIMEOUT
) -> Result:
    """Like :func:`run`, on the event loop."""
    import asyncio  # noqa: PLC0415 - short commands do without it

    # uvloop raises on an empty write to a pipe whose reader has ended.
    source = subprocess.PIPE if stdin else subprocess.DEVNULL
    process = await asyncio.create_subprocess_exec(
        *command, stdin=source, stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=env
    )
    try:
        async with asyncio.timeout(timeout):
            stdout, stderr = await process.communicate(stdin or None)
    except BaseException as error:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
        if isinstance(error, TimeoutError):
            return _timed_out(timeout)
        raise
    return Result(process.returncode or 0, stdout, stderr)


def run_attached(
    command: Command,
    *,
    stdin: bytes | IO[bytes] | int | None = None,
    env: Mapping[str, str] | None = None,
    capture_stdout: bool = False,
    cwd: os.PathLike[str] | None = None,
    check: bool = False,
) -> Result:
    """Run a program on this process's own streams. It has no timeout, because it may be waiting for the user.

    With ``check``, a failure raises CalledProcessError.
    """
    data = stdin if isinstance(stdin, bytes) else None
    source = None if isinstance(stdin, bytes) else stdin
    stdout = subprocess.PIPE if capture_stdout else None
    process = subprocess.run(command, input=data, stdin=source, stdout=stdout, env=env, cwd=cwd, check=check)
    return Result(process.returncode, process.stdout or b"", b"")


def _timed_out(seconds: float | None) -> Result:
    return Result(_TIMEOUT_CODE, b"", f"no answer within {seconds:g} s".encode(), timed_out=True)
