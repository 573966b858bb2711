"""``mk8s dev``: runs one component of a cluster in this terminal, from the present source."""

import contextlib
import importlib.util
import os
import shlex
import signal
import sys
import termios
import time
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from minik8s.checkout import ROOT
from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.local.sourcefiles import SourceFiles, packages_of
from minik8s.cli.local.targets import named_components, running_cluster
from minik8s.cli.localcluster.lookup import ClusterNameFlags
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cluster.providers.interface import Foreground
from minik8s.cluster.providers.registry import provider_of

if TYPE_CHECKING:
    from minik8s.cli.util.session import Session

_POLL_SECONDS = 0.2
_MAX_PORT = 65535


class DevOptions(ClusterNameFlags):
    watch: bool = flags.boolean("restart it whenever a source file is saved", short="w")
    debug_port: int = flags.integer("let an editor attach with debugpy on this port (default: breakpoints stop in pdb)")


@declare(
    "dev",
    DevOptions,
    usage="COMPONENT",
    examples="""
    mk8s dev scheduler --watch                   # Ctrl-C hands it back
    mk8s dev kubelet-node-1 --debug-port 5678
    """,
)
async def dev(session: Session, options: DevOptions) -> int:
    """Run the component until a signal arrives. Return 1 if it exits before that, unless ``--watch`` is given."""
    if len(options.words) > 1:
        raise UsageError("name one component; for another, use a second terminal")
    if not 0 <= options.debug_port <= _MAX_PORT:
        raise UsageError(f"--debug-port must be between 1 and {_MAX_PORT}")
    if options.debug_port and not importlib.util.find_spec("debugpy"):
        raise CliError(f"--debug-port needs debugpy: {shlex.quote(sys.executable)} -m pip install debugpy")
    with running_cluster(options) as home, _caught_signals() as signals, contextlib.ExitStack() as stack:
        stack.callback(_restore_terminal, _terminal_modes())
        name = named_components(home, options)[0]  # the provider stops its other replicas
        sources = SourceFiles(ROOT / package for package in packages_of(name)) if options.watch else None
        foreground = provider_of(home).components.foreground(name, options.debug_port)  # a refusal comes first
        _say(f"moving {name} to this terminal; Ctrl-C hands it back")
        with foreground as component:
            _say(shlex.join(component.command))
            code = _run(name, component, sources, signals)
        _say(f"handed {name} back to the cluster")
    return code


def _run(name: str, component: Foreground, sources: SourceFiles | None, signals: list[int]) -> int:
    modes = _terminal_modes()
    component.restart()
    while not signals:
        time.sleep(_POLL_SECONDS)
        if exit_status := component.poll():
            _say(f"{name} {exit_status}" + ("; waiting for a save" if sources else ""))
            if not sources:
                return 1
        if sources and (files := sources.saved()):
            if sources.errors:
                _say(f"not restarting {name} until this is fixed:\n{''.join(sources.errors.values()).rstrip()}")
            else:
                _say(f"{os.path.relpath(files[0], ROOT)} has changed; restarting {name}")
                _restore_terminal(modes)
                component.restart()
    return 0


@contextlib.contextmanager
def _caught_signals() -> Iterator[list[int]]:
    """Yield the list of the signals that ask us to end. None of them can interrupt handing the component back."""
    received: list[int] = []
    numbers = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)
    previous = {number: signal.signal(number, lambda number, _: received.append(number)) for number in numbers}
    previous[signal.SIGTSTP] = signal.signal(signal.SIGTSTP, signal.SIG_IGN)  # pdb would compete with the shell
    try:
        yield received
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


def _terminal_modes() -> list[Any] | None:
    return termios.tcgetattr(0) if os.isatty(0) else None


def _restore_terminal(modes: list[Any] | None) -> None:
    """Restore the terminal's modes: a process that is killed at pdb's prompt leaves echo off."""
    with contextlib.suppress(termios.error):
        if modes and modes != _terminal_modes():
            termios.tcsetattr(0, termios.TCSANOW, modes)


def _say(text: str) -> None:
    with contextlib.suppress(OSError):  # the terminal was closed
        print(f"mk8s: {text}", file=sys.stderr, flush=True)
