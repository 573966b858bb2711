"""The programs that ``Cluster.run_program`` starts: their process, their readiness and their output."""

import os
import shlex
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from minik8s.testing.backend import Session
from minik8s.testing.objects import NotInTime
from minik8s.testing.timeouts import scaled
from minik8s.util import wait

#: Text in a program's output, or a function that returns something true.
type Ready = str | Callable[[], Any] | None

#: The seconds from SIGTERM to SIGKILL.
_GRACE_PERIOD = 10.0
_REPORTED_LINES = 200


class Program:
    """A program that a test has started."""

    def __init__(self, name: list[str], sandbox: Session, folder: Path) -> None:
        self._name = shlex.join(name)
        self._sandbox = sandbox
        descriptor, path = tempfile.mkstemp(".log", "program-", folder)
        os.close(descriptor)
        self._log = Path(path)
        self._code: int | None = None
        self._is_stopped = False
        self._final_output = ""
        #: The characters of the output that belong to earlier tests.
        self._earlier = 0

    @property
    def output(self) -> str:
        """What the program has written so far, to its standard output and error."""
        return self._final_output if self._is_stopped else self._log.read_text(errors="replace")

    @property
    def returncode(self) -> int | None:
        """None while the program runs. Then its exit code, or the negative number of the signal that ended it."""
        return self._code if self._is_stopped else self._sandbox.call("poll_program")

    def start(self, command: list[str], environment: Mapping[str, str], ready: Ready, timeout: float) -> None:
        """Start the program, and wait until it is ready. Raises AssertionError with its output if it never is."""
        __tracebackhide__ = True
        self._sandbox.call("start_program", command, dict(environment), self._log)
        if ready is None:
            return
        for _ in wait.attempts(timeout, 0.02):
            code = self.returncode  # first, so that the last words of a program that has ended are seen
            try:
                if last := ready in self.output if isinstance(ready, str) else ready():
                    return
            except Exception as error:
                last = error
            if code is not None:
                raise AssertionError(f"{self._name} ended with code {code} before it was ready:\n{self._tail(0)}")
        reason = f"it has not printed {ready!r}" if isinstance(ready, str) else f"the last result was {last!r}"
        raise NotInTime(f"{self._name} was not ready within {timeout:g} s: {reason}. Its output:\n{self._tail(0)}")

    def stop(self) -> None:
        """Send SIGTERM to the program and its children, and SIGKILL once it has ended, or after ten seconds."""
        if not self._is_stopped:
            self._code = self._sandbox.call("kill_program", scaled(_GRACE_PERIOD))
            self._final_output = self.output  # the file goes with the cluster
            self._is_stopped = True
            self._log.unlink()

    def section(self) -> tuple[str, str]:
        """Return the heading and the text for the report of a failed test."""
        code = self.returncode
        state = "" if code is None else f" (ended with code {code})"
        return f"output of {self._name}{state}", self._tail(self._earlier)

    def end_test(self) -> bool:
        """Keep the output so far out of later reports. Return whether those can concern this program."""
        self._earlier = len(self.output)
        return not self._is_stopped

    def _tail(self, start: int) -> str:
        lines = self.output[start:].splitlines()
        omitted = [f"({len(lines) - _REPORTED_LINES} earlier lines)"] if len(lines) > _REPORTED_LINES else []
        return "\n".join([*omitted, *lines[-_REPORTED_LINES:]])
