"""``mk8s test``: checks formatting, lint, types and import layers, and runs the tests, both locally and in CI."""

import contextlib
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from minik8s import checkout
from minik8s.checkout import ROOT
from minik8s.cli.flags import FlagError
from minik8s.cli.local.selftest import TestOptions
from minik8s.cluster import ClusterError
from tests.runner import coverage, pinned, prerequisites

CHECKS = (
    ("format", ["ruff", "format", "--check", "--quiet"]),
    ("lint", ["ruff", "check", "--quiet"]),
    ("import layers", ["lint-imports", "--config", str(ROOT / "pyproject.toml")]),
)
#: With ``--all``, the type check runs alongside the tests, because in a new clone it takes a minute or two.
BESIDE_THE_TESTS = (
    "types",
    ["mypy", "--config-file", str(ROOT / "pyproject.toml"), "--cache-dir", str(ROOT / ".mypy_cache")],
)
#: Arguments with which pytest runs less than the whole suite: paths, and options that select or only list.
_SELECTS = re.compile(
    r"[^-].*(/|\.py).*|tests|-[lqsvx]*[km].*"
    r"|--(lf|last-failed|co|collect-only|fixtures|markers|version|setup-plan|mk8s-fault-targets=components)"
)


class _Processes:
    """Starts the checks and pytest, and passes SIGTERM, SIGHUP and Ctrl-C on to them so that they can clean up."""

    def __init__(self) -> None:
        self.stopped_by = 0
        self._started: list[subprocess.Popen[str]] = []

    def start(self, command: list[str], directory: Path, capture: bool = False, **more: str) -> subprocess.Popen[str]:
        output = subprocess.PIPE if capture else None
        environment = {**os.environ, **more}
        process = subprocess.Popen(command, cwd=directory, env=environment, stdout=output, stderr=output, text=True)
        self._started.append(process)
        if self.stopped_by:
            process.terminate()
        return process

    @contextlib.contextmanager
    def receiving_signals(self) -> Iterator[None]:
        # Under nohup, and in the background of a script, a signal is ignored on purpose.
        numbers = [n for n in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT) if signal.getsignal(n) != signal.SIG_IGN]
        previous = {number: signal.signal(number, self._stop) for number in numbers}
        try:
            yield
        finally:
            for number, handler in previous.items():
                signal.signal(number, handler)

    def _stop(self, number: int, _frame: object) -> None:
        self.stopped_by = number
        for process in self._started:
            process.terminate()


def main(options: TestOptions) -> int:
    pytest_arguments = options.words
    selectors = _selector_flags(options)
    modes = [f"--{name}" for name in ("all", "long", "guest", "checks") if getattr(options, name)]
    if options.shard is not None:
        modes.append(f"--shard={options.shard}")
    exclusive = [*selectors[:1], *modes]
    if len(exclusive) > 1:
        raise FlagError(f"{exclusive[0]} cannot go with {exclusive[1]}")
    if options.coverage and (options.checks or options.guest):
        raise FlagError(f"--coverage cannot go with {modes[0]}")
    if options.guest and os.geteuid() != 0:
        print("error: building the guest needs root: sudo ./mk8s test --guest", file=sys.stderr)
        return 1

    os.chdir(ROOT)
    if options.checks:
        with contextlib.suppress(PermissionError):  # only editors need the re-exports, and root may own them
            checkout.reexport()
        processes = _Processes()
        passed = [_passes(processes, name, command) for name, command in (*CHECKS, BESIDE_THE_TESTS)]
        return 0 if all(passed) else 1

    os.environ["PATH"] = os.pathsep.join([str(prerequisites.TOOLS), os.environ.get("PATH", os.defpath)])
    if options.guest:
        command = _pytest(options.no_skips, pytest_arguments, options.guest)
        return _run(command, prerequisites.ensure(prerequisites.GUEST))

    command = _pytest(options.no_skips, [*selectors, *modes, *pytest_arguments])
    with coverage.measured() if options.coverage else contextlib.nullcontext():
        is_selection = selectors or any(map(_SELECTS.fullmatch, pytest_arguments))
        if is_selection and options.shard is None:
            # A selection of tests runs with the programs that the machine has, and without the checks.
            return _run(command)
        advice = prerequisites.ensure(prerequisites.SUITE) if modes else ""
        if modes and "--matrix" in pytest_arguments:
            advice = "\n".join(filter(None, [advice, _provide_older_kubectls()]))
        with_checks = not options.long and options.shard is None
        return _run(command, advice, with_checks=with_checks, with_types=options.all)


def _provide_older_kubectls() -> str:
    """Fetch the kubectls of the matrix. Return why one is missing, or an empty string."""
    try:
        pinned.provide_older_kubectls(prerequisites.TOOLS)
    except ClusterError as error:
        return f"Tests that need an older kubectl are skipped: {error}"
    return ""


def _selector_flags(options: TestOptions) -> list[str]:
    """Return the given flags that select test files, for pytest."""
    flags = [f"--{name}" for name in ("quick", "changed") if getattr(options, name)]
    if options.since is not None:
        flags.append(f"--since={options.since}")
    return flags


def _run(pytest: list[str], advice: str = "", *, with_checks: bool = False, with_types: bool = False) -> int:
    """Run pytest, and the checks if asked. Print a verdict and return the exit code.

    ``advice`` says which programs are missing, and is printed before and after.
    """
    if advice:
        print(advice, flush=True)
    processes = _Processes()
    with processes.receiving_signals(), ThreadPoolExecutor() as pool:
        failed = [name for name, command in CHECKS if with_checks and not _passes(processes, name, command)]
        began = time.monotonic()
        type_check = pool.submit(_passes, processes, *BESIDE_THE_TESTS, "\n") if with_types else None
        code = _run_tests(processes, pytest)
    if processes.stopped_by:
        print(f"\nstopped by {signal.Signals(processes.stopped_by).name}")
        return 128 + processes.stopped_by

    if type_check and not type_check.result():
        failed.append(BESIDE_THE_TESTS[0])
    if code:
        failed.append("tests")
    if advice:
        print(f"\n{advice}")
    verdict = f"failed: {', '.join(failed)}" if failed else "all passed"
    print(f"\n{verdict} (tests: {time.monotonic() - began:.0f} s)")
    return 1 if failed else 0


def _passes(processes: _Processes, name: str, command: list[str], before: str = "") -> bool:
    """Run one check, print its result and duration, and return whether it passed.

    The tool's output is printed only if it failed. ``before`` is printed first, such as a newline to end pytest's
    current line.
    """
    tool = Path(sys.executable).parent / command[0]
    began = time.monotonic()
    directory = ROOT if command[0] == "ruff" else checkout.link()
    process = processes.start([str(tool), *command[1:]], directory, capture=True)
    output = "".join(process.communicate())
    if processes.stopped_by:
        return False
    print(
        f"{before}{'FAIL' if process.returncode else 'ok  '} {name:<14} {time.monotonic() - began:5.1f} s", flush=True
    )
    if process.returncode:
        print(with_repository_paths(output), flush=True)
    return process.returncode == 0


def with_repository_paths(output: str) -> str:
    """Replace paths through the links, in a tool's output, by the paths that git knows."""
    through_links = r"(?:\S*/links/|(?<!\S))minik8s/([\w/]+\.pyi?)"
    return re.sub(through_links, lambda path: str(checkout.source_path(path[1]).relative_to(ROOT)), output)


def _run_tests(processes: _Processes, command: list[str]) -> int:
    """Run pytest and return its exit code. A Docker engine runs until it has exited, if the tests need one.

    Those of the default tier never do. pytest asks by connecting to a socket (tests/needs.py), and the connection
    is closed when the engine answers or has failed to start.
    """
    with contextlib.ExitStack() as stack:
        address = f"{stack.enter_context(tempfile.TemporaryDirectory(prefix='mk8s-test-', dir='/tmp'))}/engine"
        requests = stack.enter_context(socket.create_server(address, family=socket.AF_UNIX))
        requests.settimeout(0.1)
        # Rewriting the tests' assertions takes half a minute: let the workers share the bytecode.
        pytest = processes.start(command, ROOT, PYTHONDONTWRITEBYTECODE="", MK8S_TEST_ENGINE_SOCKET=address)
        provided = False
        while pytest.poll() is None:
            with contextlib.suppress(TimeoutError), requests.accept()[0]:
                if not provided:
                    stack.enter_context(prerequisites.docker_engine())
                    provided = True
        return pytest.returncode


def _pytest(no_skips: bool, rest: list[str], guest: str | None = None) -> list[str]:
    command = [sys.executable, "-m", "pytest", *(["--no-skips"] if no_skips else [])]
    if guest:
        return [*command, "tests/guest", f"--guest={guest}", "--verbose", "--capture=no", "--durations=0", *rest]
    # Several workers, each with a file at a time: tests/workers.py says how. ``-n0`` behind it undoes that.
    return [*command, "-n", "auto", "--dist", "loadgroup", "--no-loadscope-reorder", *rest]
