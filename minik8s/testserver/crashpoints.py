"""Crash-point exploration: kills an operator after each of its writes in turn, and compares the end states.

The runs and the comparison are those of ``mk8s operator check``: see :mod:`minik8s.operatorcheck`.
"""

import contextlib
import difflib
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from minik8s.cluster.host.sandbox import Sandbox
from minik8s.cluster.operations.store import snapshots
from minik8s.cluster.processes import control
from minik8s.cluster.state.home import Home, write
from minik8s.kubeclient import Client, Config
from minik8s.operatorcheck.baseline import Baseline, Names
from minik8s.operatorcheck.checkpoint import Checkpoint
from minik8s.operatorcheck.points import Action, Numbering, Occurrence, Point, common_actions
from minik8s.operatorcheck.process import OperatorProcess
from minik8s.operatorcheck.run import Observer, OperatorFailed, Run
from minik8s.testing.background import BackgroundLoop
from minik8s.testing.faults import CrashPoint

#: Undisturbed runs before the first crash, and further ones before a difference is reported.
_FIRST_RUNS = 3
_FURTHER_RUNS = 2
_DIFF_LINES = 80
_MAX_KUBECONFIG_BYTES = 1 << 20


@dataclass
class Exploration:
    """The arguments of :meth:`testing.faults.Faults.explore_crashes`, and the state of the test that has called it."""

    command: list[str]
    environment: dict[str, str]
    directory: str
    namespace: str
    has_state: bool
    write: str | int | None
    client: str
    settle: float
    timeout: float
    request_timeout: float


@dataclass
class _Attempt:
    """How one run ended: with a ``failure``, or in a state."""

    writes: list[Occurrence]
    failure: str = ""
    checkpoint: Checkpoint | None = None
    state: str = ""
    was_killed: bool = False


class Explorer:
    """Runs one exploration. ``call_back`` runs the test's ``scenario`` or ``state``, or has it ``clear`` all faults."""

    def __init__(self, home: Home, settings: Exploration, call_back: Callable[[str], Any]) -> None:
        self._home = home
        self._settings = settings
        self._call_back = call_back
        self._baseline: Baseline | None = None
        config = Config.from_kubeconfig(str(home.kubeconfig))
        self._client = Client(config, user_agent="mk8s-testing", timeout=settings.request_timeout)
        self._store = snapshots.store(home)
        self._background = BackgroundLoop()
        self._run = self._background.run

    def close(self) -> None:
        self._run(self._client.close())
        self._run(self._store.close())
        self._background.close()

    def explore(self) -> list[CrashPoint]:
        """Run the scenario undisturbed and then once for each crash point, and restore the cluster afterwards."""
        self._snapshot = self._run(snapshots.take(self._store))
        with self._operator_behind_proxy(self._settings.command, self._settings.environment):
            writes = self._learn()
            attempts = {number: self._crash(number, writes) for number in _chosen(writes, self._settings.write)}
            if not self._settings.has_state and any(
                not run.failure and self._problem(run) for run in attempts.values()
            ):
                self._learn_more()
        points = [
            CrashPoint(number, str(writes[number - 1]) if attempt.was_killed else "", self._problem(attempt))
            for number, attempt in attempts.items()
        ]
        if failed := [point for point in points if point.problem]:
            reports = (_report(point, writes[point.number - 1]) for point in failed)
            raise AssertionError(f"{len(failed)} of {len(points)} crash points end wrong.\n\n" + "\n\n".join(reports))
        return points

    @contextlib.contextmanager
    def _operator_behind_proxy(self, command: list[str], environment: Mapping[str, str]) -> Iterator[None]:
        """Set up the operator's process and the observer, whose proxy replaces the server's URL for it."""
        sandbox = Sandbox(control.environment(), directory=self._settings.directory)
        with tempfile.TemporaryDirectory() as name, contextlib.closing(sandbox):
            folder = Path(name)

            def launch(url: str) -> tuple[list[str], dict[str, str]]:
                redirect = partial(_redirected, self._client.config.server, url, folder, self._settings.directory)
                return list(map(redirect, command)), {key: redirect(value) for key, value in environment.items()}

            self._operator = OperatorProcess(sandbox, launch, folder)
            self._observer = Observer(self._home, self._client, folder)
            try:
                self._run(self._observer.start())
                yield
            finally:
                self._run(self._observer.close())

    # -- undisturbed runs --

    def _learn(self) -> list[Action]:
        """Learn the expected state, and return the operator's writes."""
        runs = _FIRST_RUNS - 1 if self._settings.has_state else _FIRST_RUNS
        attempts = [self._undisturbed() for _ in range(runs)]
        self._expected = attempts[0].state
        self._baseline = Baseline([[attempt.checkpoint] for attempt in attempts if attempt.checkpoint])
        writes = common_actions([run.writes for run in attempts], self._baseline.names, self._settings.namespace)
        if not writes:
            raise AssertionError("the operator wrote nothing: check `client`, and that the scenario waits for its work")
        return writes

    def _learn_more(self) -> None:
        """Rule out that a difference is chance, or comes by itself with time."""
        assert self._baseline
        for number in range(_FURTHER_RUNS):
            checkpoint = self._undisturbed(linger=number == 0).checkpoint
            assert checkpoint
            self._baseline.learn(0, checkpoint)

    def _undisturbed(self, *, linger: bool = False) -> _Attempt:
        attempt = self._attempt(None, self._settings.timeout if linger else 0.0)
        if attempt.failure:
            raise AssertionError(f"without any crash, {attempt.failure}")
        return attempt

    # -- one run --

    def _crash(self, number: int, writes: list[Action]) -> _Attempt:
        attempt = self._attempt(Point("crash", 0, writes[number - 1]), 0.0)
        if not attempt.was_killed and attempt.checkpoint and self._baseline:
            self._baseline.learn(0, attempt.checkpoint)
        if self._problem(attempt):
            outcome = "WRONG"
        else:
            outcome = "ok" if attempt.was_killed else "not reached"
        print(f"crash point {number} of {len(writes)}, {writes[number - 1]}: {outcome}", file=sys.stderr)
        return attempt

    def _attempt(self, point: Point | None, quiet: float) -> _Attempt:
        """Run the scenario once, with a crash at ``point`` if there is one, and then restore the cluster."""
        self._call_back("clear")
        self._run(self._observer.calm())
        run: Run = self._run(self._new_run(point))
        attempt = _Attempt(run.injector.trace.steps[0].writes)
        try:
            self._run(run.start())
            self._call_back("scenario")
            self._observe(run, attempt, max(self._settings.settle, quiet))
            if point:
                self._await_recovery(run, attempt)
        except Exception as error:
            attempt.failure = self._failure(run, error)
        finally:
            self._run(run.stop())
            self._call_back("clear")
            self._run(snapshots.restore(self._store, self._snapshot))
        attempt.was_killed = run.injector.has_injected
        return attempt

    async def _new_run(self, point: Point | None) -> Run:
        """Create a run on the loop's thread, where the recorder changes."""
        names = self._baseline.names if self._baseline else Names()
        run = Run(self._observer, self._operator, Numbering(names, self._settings.namespace))
        run.injector.client = self._settings.client
        run.injector.arm(point)
        return run

    def _observe(self, run: Run, attempt: _Attempt, quiet: float) -> None:
        attempt.checkpoint = self._run(run.rest(quiet))
        if self._settings.has_state:
            attempt.state = self._call_back("state")

    def _await_recovery(self, run: Run, attempt: _Attempt) -> None:
        deadline = time.monotonic() + self._settings.timeout
        while self._problem(attempt) and time.monotonic() < deadline:
            self._observe(run, attempt, self._settings.settle)

    def _failure(self, run: Run, error: Exception) -> str:
        try:
            run.check_running()
        except OperatorFailed as cause:
            return str(cause)
        return f"the scenario failed: {error}\nThe operator's output ends with:\n{self._run(run.output_tail())}"

    def _problem(self, attempt: _Attempt) -> str:
        """Describe how a run failed or ended in an unexpected state. Return an empty string if it ended well."""
        assert self._baseline
        if attempt.failure or attempt.checkpoint is None:
            return attempt.failure
        if self._settings.has_state:
            pair = (self._expected.splitlines(), attempt.state.splitlines())
            lines = list(difflib.unified_diff(*pair, "without a crash", "with it", lineterm=""))
        else:
            lines = [f"- {difference.text}" for difference in self._baseline.differences(0, attempt.checkpoint)]
        return "\n".join(["the end state differs", *lines[:_DIFF_LINES]]) if lines else ""


def _chosen(writes: list[Action], only: str | int | None) -> list[int]:
    """Return the numbers of the writes to crash after. Raises ValueError if the operator makes no such write."""
    numbers = [number for number, action in enumerate(writes, 1) if only in (None, number, str(action))]
    if not numbers:
        raise ValueError(f"write={only!r}, but the operator makes {len(writes)} writes: {', '.join(map(str, writes))}")
    return numbers


def _report(point: CrashPoint, action: Action) -> str:
    if point.write:
        circumstance = f"Killed after write {point.number}, {action}"
    else:
        circumstance = f"Without any crash, in a run that never came to '{action}'"
    return f"{circumstance}: {point.problem}\nTo repeat: pass write={str(action)!r}"


def _redirected(server: str, proxy: str, folder: Path, directory: str, word: str) -> str:
    """Rewrite an argument or a variable to lead to the proxy, if it has the server's URL or names a kubeconfig."""
    flag, equals, path = word.rpartition("=") if word.startswith("-") else ("", "", word)
    with contextlib.suppress(OSError, ValueError):
        file = Path(directory, path)
        content = file.read_bytes() if file.is_file() and file.stat().st_size < _MAX_KUBECONFIG_BYTES else b""
        if server.encode() in content and b"clusters" in content:
            copy = folder / f"{file.stat().st_ino}-{file.name}"
            write(copy, content.replace(server.encode(), proxy.encode()))
            return f"{flag}{equals}{copy}"
    return word.replace(server, proxy)
