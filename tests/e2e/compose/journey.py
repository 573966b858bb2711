"""What the tests use to type commands and to look at the stack."""

import contextlib
import os
import shlex
import signal
import subprocess
import time

import pytest

from tests.e2e import compose_stack
from tests.e2e.compose_stack import Composed, container_of, run
from tests.e2e.running import eventually

#: After the stack of tests/behaviour, in its worker: several stacks at once starve each other on two cores.
MARKS = [*compose_stack.MARKS, pytest.mark.ordered, pytest.mark.xdist_group("cluster,deployment=compose")]


def admin_log_since_its_start():
    started = run("docker", "inspect", "--format={{.State.StartedAt}}", container_of("admin")).strip()
    return run("docker", "logs", f"--since={started}", container_of("admin"))


def curl(*arguments):
    return run("curl", "--silent", "--noproxy", "*", "--max-time", "5", *arguments, check=False)


def in_admin(command: str) -> str:
    """Return all that ``mk8s`` prints in the admin container, and its exit code in a last line."""
    return run("docker", "exec", container_of("admin"), "sh", "-c", f"mk8s {command} 2>&1; echo exit $?")


def running_containers() -> list[str]:
    return run("docker", "ps", "--format={{.Names}}").split()


def assert_only_images_are_left(stack: Composed) -> None:
    assert stack.shell("docker ps -a --format={{.Names}}; docker volume ls -q; docker network ls -qf type=custom") == ""
    assert not stack.kubeconfig.exists()


class Terminal:
    """A command that runs in the foreground."""

    def __init__(self, composed: Composed, command: str) -> None:
        self._file = composed.folder.parent / f"terminal-{time.monotonic_ns()}"
        with self._file.open("w") as file:
            self.process = subprocess.Popen(
                ["env", "--default-signal=INT", "nsenter", f"--net={composed.engine.network}", *shlex.split(command)],
                cwd=composed.folder,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                start_new_session=True,
            )

    @property
    def output(self) -> str:
        return self._file.read_text()

    def shows(self, text: str) -> None:
        eventually(lambda: text in self.output or self.process.poll() is not None, text, 900)
        assert text in self.output, self.output[-5000:]

    def ctrl_c(self) -> None:
        """Interrupt only ``docker``, which then cancels Compose.

        If Compose gets the signal too, a race in it decides whether that counts as a second Ctrl-C.
        """
        self.process.send_signal(signal.SIGINT)

    def second_ctrl_c(self) -> None:
        os.killpg(self.process.pid, signal.SIGINT)

    def __enter__(self) -> Terminal:
        return self

    def __exit__(self, *_: object) -> None:
        with contextlib.suppress(ProcessLookupError):
            if self.process.poll() is None:
                os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
