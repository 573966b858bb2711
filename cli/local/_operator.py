"""``mk8s operator check``: turns the flags into a plan, runs :mod:`minik8s.operatorcheck`, and writes the reports."""

from __future__ import annotations

import asyncio
import contextlib
import os
import shlex
import shutil
import signal
import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import uvloop

from minik8s.cli.local._stepfile import read_objects, read_steps
from minik8s.cli.util.errors import CliError, UsageError, print_error
from minik8s.cluster import ClusterError
from minik8s.cluster.lifecycle.progress import Progress
from minik8s.componentbase.formats.printable import printable
from minik8s.componentbase.formats.reader import ReadError
from minik8s.componentbase.host import system
from minik8s.kubeclient import ApiError, TransportError
from minik8s.operatorcheck import CheckError, _report
from minik8s.operatorcheck._explorer import Explorer
from minik8s.operatorcheck._points import Point
from minik8s.operatorcheck._search import Display, Limits
from minik8s.operatorcheck._setup import Setup
from minik8s.operatorcheck._steps import Step, applying, default_steps
from minik8s.operatorcheck._testbed import Plan

if TYPE_CHECKING:
    from minik8s.cli.options.commands import OperatorCheckOptions
    from minik8s.cli.util.session import Session

_FOUND = 1
_NOT_CHECKED = 2
_INTERRUPTED = 130
#: Each job has a cluster, and a machine has room for 32.
_MAX_JOBS = 16
#: Global flags that would suggest that the check uses an existing cluster.
_CLUSTER_FLAGS = ("kubeconfig", "context", "cluster", "cluster-name", "server")


async def check(session: Session, options: OperatorCheckOptions) -> int:
    """The exit code is 1 if there are findings, 2 if the operator could not be checked, and 130 after an interruption."""
    explorer = None
    try:
        plan = _plan(options)
        limits = _limits(options, len(plan.steps))
        for path in filter(None, (options.json, options.junit)):
            _check_writable(path, options)
        progress = Progress(sys.stderr)
        for obj in plan.setup.skipped:
            progress.note(
                printable(f"leaving out {obj['kind']} {obj['metadata'].get('name')}: the check needs no such add-on")
            )
        display = Display(progress.update, lambda text: progress.done(printable(text)), progress.note)
        explorer = Explorer(plan, limits, display)
        uvloop.run(_run(explorer, progress))
    except (CliError, CheckError, ClusterError, ReadError, ApiError, TransportError) as error:
        if explorer and explorer.result.steps:  # keep what was found before the failure
            explorer.result.is_interrupted = True
            _finish(explorer.result, options)
        print_error("error: " + "\n".join(map(printable, str(error).expandtabs().splitlines())))
        if isinstance(error, UsageError):
            print_error("See 'mk8s operator check -h' for help and examples")
        return _NOT_CHECKED
    return _finish(explorer.result, options)


def _plan(options: OperatorCheckOptions) -> Plan:
    if options.words and options.before_dash != 0:
        raise UsageError(f"unexpected argument {options.words[0]}: the operator's command goes after --")
    if given := [flag for flag in _CLUSTER_FLAGS if flag in options.given]:
        raise UsageError(f"--{given[0]} has no use here: the check starts clusters of its own")
    if not options.apply and not options.steps:
        raise UsageError("name the samples with --apply, or a step file with --steps")
    if options.words and shutil.which(options.words[0]) is None:
        raise CliError(f"{options.words[0]}: there is no such command, or it is not executable")
    if options.host_network and not options.words:
        raise UsageError("--host-network is for a COMMAND; a Deployment's Pod has a network already")
    namespace = options.namespace or "default"
    samples = read_objects(options.apply)
    if options.steps:
        steps = [Step("create", applying(samples))] * bool(samples) + read_steps(options.steps)
    else:
        steps = default_steps(samples)
    setup = Setup(read_objects(options.setup), namespace, options.deployment)
    if not options.words and setup.deployment is None:
        raise UsageError(
            "name the operator: a command after --, or a Deployment in --setup. If no role is bound to that Deployment's "
            "service account, select it with --deployment"
        )
    return Plan(setup, steps, options.words, namespace, options.settle, options.host_network)


def _limits(options: OperatorCheckOptions, steps: int) -> Limits:
    for flag in ("budget", "settle", "timeout"):
        if getattr(options, flag) <= 0:
            raise UsageError(f"--{flag} must be more than 0s")
    if not 0 <= options.jobs <= _MAX_JOBS:
        raise UsageError(f"--jobs {options.jobs}: use 1 to {_MAX_JOBS}")
    jobs = options.jobs or min(2 * system.cpu_count(), _MAX_JOBS)
    only = tuple(_point(text, steps) for text in options.only if text != _report.UNDISTURBED)
    return Limits(jobs, options.budget, options.timeout, options.seed, only if options.only else None)


def _point(text: str, steps: int) -> Point:
    try:
        point = Point.parse(text)
    except ValueError:
        raise UsageError(
            f"--only {text}: use a fault point from a report, such as crash:1:create:Deployment:web:1, or 'undisturbed'"
        ) from None
    if max(point.step, point.restart) > steps:
        raise UsageError(f"--only {text}: there are only {steps} steps")
    return point


def _check_writable(path: str, options: OperatorCheckOptions) -> None:
    """Raise CliError now, and not after a long run, if a report cannot be written or would replace another file."""
    others = [*options.setup, *options.apply, options.steps, *options.words[:1], options.json, options.junit]
    if sum(os.path.realpath(other) == os.path.realpath(path) for other in filter(None, others)) > 1:
        raise CliError(f"{path} is named twice: choose another file for the report")
    target = Path(path)
    if target.is_dir() or not os.access(target if target.exists() else f"{target.parent}/.", os.W_OK):
        raise CliError(f"cannot write a report to {path}: choose another file")


async def _run(explorer: Explorer, progress: Progress) -> None:
    task = asyncio.create_task(explorer.run())

    def interrupt() -> None:
        progress.note("interrupted: removing the clusters")
        if not task.cancelling():
            task.cancel()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            asyncio.get_running_loop().add_signal_handler(number, interrupt)
    async with progress.spinning("starting"):
        await asyncio.wait([task])
    with contextlib.suppress(asyncio.CancelledError):
        task.result()


def _finish(result: _report.Result, options: OperatorCheckOptions) -> int:
    repeat = partial(_repeat, options)
    for path, render in ((options.json, _report.as_json), (options.junit, _report.as_junit)):
        if path:
            Path(path).write_bytes(render(result, repeat))
    print(_report.as_text(result, repeat), end="")
    if result.is_interrupted:
        return _INTERRUPTED
    if result.bugs:
        return _FOUND
    if result.points and not result.explored:
        cause = "the operator never got there" if options.only else "raise --budget"
        print_error(f"error: no fault was injected: {cause}")
        return _NOT_CHECKED
    return 0


def _repeat(options: OperatorCheckOptions, only: str) -> str:
    """Return the command line that checks one point, with the flags that decide how a run goes."""
    words = [os.environ.get("MK8S_COMMAND", "mk8s"), "operator", "check"]
    words += [f"--{flag}={path}" for flag in ("setup", "apply") for path in getattr(options, flag)]
    words += [
        f"--{flag}={getattr(options, flag)}" for flag in ("steps", "deployment", "namespace") if flag in options.given
    ]
    words += [f"--{flag}={getattr(options, flag):g}s" for flag in ("settle", "timeout") if flag in options.given]
    words += ["--host-network"] * options.host_network
    return shlex.join([*words, f"--only={only}", *(["--", *options.words] if options.words else [])])
