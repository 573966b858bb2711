"""One of Docker's commands, which its caller can watch while it runs."""

import contextlib
import subprocess
from pathlib import Path

from minik8s.cluster import ClusterError

_ERROR_LINES = 15
_EXIT_TIMEOUT = 10.0


class Command:
    """Starts a command. Its ``output`` has both streams or, if ``quiet``, only stdout. Call :meth:`close` at last."""

    def __init__(self, words: list[str], directory: Path, environment: dict[str, str], *, quiet: bool) -> None:
        self._failure = f"{' '.join(words)} failed in {directory}:"
        self._process = subprocess.Popen(
            words,
            cwd=directory,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE if quiet else subprocess.STDOUT,
        )
        self._has_succeeded = False
        self.output = b""

    def wait(self, timeout: float | None = None) -> bool:
        """Return whether the command has ended within so many seconds. Raises ClusterError if it has failed."""
        if self._has_succeeded:
            return True
        try:
            self.output, errors = self._process.communicate(timeout=timeout)
        except subprocess.TimeoutExpired:
            return False
        if self._process.returncode:
            lines = (errors or self.output).decode(errors="replace").splitlines()[-_ERROR_LINES:]
            raise ClusterError("\n".join([self._failure, *lines]))
        self._has_succeeded = True
        return True

    def close(self) -> None:
        """End the command if it still runs."""
        self._process.terminate()  # unlike SIGKILL, this reaches the plugin that the docker command has started
        for stream in filter(None, (self._process.stdout, self._process.stderr)):
            stream.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(_EXIT_TIMEOUT)
        self._process.kill()
        self._process.wait()
