"""Runs ``mk8s operator check``: turns the options into a plan, explores it, and writes the reports."""

import asyncio
import contextlib
import logging
import os
import shlex
import shutil
import signal
import sys
from collections.abc import Container, Iterator
from functools import partial
from pathlib import Path
from typing import Protocol

import uvloop

from minik8s.cluster import ClusterError
from minik8s.cluster.progress import Progress
from minik8s.componentbase.logs import log_unless_disconnected
from minik8s.kubeclient import ApiError, TransportError
from minik8s.operatorcheck import CheckError, report
from minik8s.operatorcheck.earlier import read_accepted, read_report
from minik8s.operatorcheck.explorer import Explorer
from minik8s.operatorcheck.points import Point
from minik8s.operatorcheck.search import Limits
from minik8s.operatorcheck.setup import Setup
from minik8s.operatorcheck.stepfile import ManifestReader, read_objects, read_steps
from minik8s.operatorcheck.steps import Step, creating, default_steps, single_edits
from minik8s.operatorcheck.testbed import Plan
from minik8s.util.formats.printable import printable
from minik8s.util.formats.reader import ReadError
from minik8s.util.host import system

#: What :func:`run` raises if the operator cannot be checked. Their messages are meant for the user.
ERRORS = (CheckError, ClusterError, ReadError, ApiError, TransportError)

_EXIT_FINDINGS = 1
_EXIT_INTERRUPTED = 130
#: Each job has a cluster, and a machine has room for 32.
_MAX_JOBS = 16
#: More than one, because a run spends much of its time waiting for quiet.
_JOBS_PER_CPU = 3


class InvalidOptions(CheckError):
    """An option has a bad value, or contradicts another."""


class Options(Protocol):
    """The flags of ``mk8s operator check``. Durations are in seconds."""

    #: The operator's command.
    words: list[str]
    setup: list[str]
    apply: list[str]
    steps: str
    deployment: str
    namespace: str
    host_network: bool
    in_cluster: bool
    accept: str
    resume: str
    budget: float
    settle: float
    timeout: float
    jobs: int
    seed: int
    only: list[str]
    json: str
    junit: str

    @property
    def given(self) -> Container[str]:
        """The names of the flags that the user has set."""


def run(options: Options, read_manifests: ManifestReader) -> int:
    """Check the operator and print the report. Return 1 if there are findings, 130 if interrupted, and else 0.

    Raises one of :data:`ERRORS`, after reporting what was found until then.
    """
    plan = _plan(options, read_manifests)
    limits = _limits(options, len(plan.steps))
    for path in filter(None, (options.json, options.junit)):
        _check_writable(path, options)

    progress = Progress(sys.stderr)
    for note in _notes(plan, limits, options):
        progress.note(printable(note))
    explorer = Explorer(plan, limits, progress)
    try:
        uvloop.run(_explore(explorer, progress))
    except ERRORS:
        if explorer.result.steps:
            explorer.result.is_interrupted = True
            _write_reports(explorer.result, options)
        raise
    _write_reports(explorer.result, options)
    return _exit_code(explorer.result, options)


def _notes(plan: Plan, limits: Limits, options: Options) -> Iterator[str]:
    """Yield what the check does differently from what the input says."""
    setup = plan.setup
    for obj in setup.skipped:
        yield f"leaving out {obj['kind']} {obj['metadata'].get('name')}: the check needs no such add-on"
    if plan.command and setup.arguments:
        is_used = setup.takes_arguments(plan.command)
        verb = "passing the command its Deployment's" if is_used else "the command does not get its Deployment's"
        yield f"{verb} arguments: {shlex.join(setup.arguments)}"
    if plan.command and (variables := [name for name in setup.unavailable_variables() if name not in os.environ]):
        yield f"the command does not get these variables, which only a Pod has: {', '.join(variables)}"
    if options.resume and limits.earlier is None:
        yield f"{options.resume} does not exist yet: starting from the beginning"


def _plan(options: Options, read_manifests: ManifestReader) -> Plan:
    if not options.apply and not options.steps:
        raise InvalidOptions("name the samples with --apply, or a step file with --steps")
    if options.words and shutil.which(options.words[0]) is None:
        raise CheckError(f"{options.words[0]}: there is no such command, or it is not executable")
    if options.host_network and not options.words:
        raise InvalidOptions("--host-network is for a COMMAND; a Deployment's Pod has a network already")
    if options.in_cluster and not options.words:
        raise InvalidOptions("--in-cluster is for a COMMAND; a Deployment's Pod has these settings already")

    samples = read_objects(options.apply, read_manifests)
    steps = read_steps(options.steps, read_manifests) if options.steps else []
    namespace = options.namespace or "default"
    setup = Setup(read_objects(options.setup, read_manifests), namespace, options.deployment)
    edits = [] if steps else single_edits(samples, setup.objects)
    if not steps:
        steps = default_steps(samples, setup.objects)
    elif samples:
        steps.insert(0, Step("create", creating(samples)))

    if not options.words and setup.deployment is None:
        raise InvalidOptions(
            "name the operator: a command after --, or a Deployment in --setup. If no role is bound to that "
            "Deployment's service account, select it with --deployment"
        )
    return Plan(setup, steps, options.words, namespace, options.settle, options.host_network, edits, options.in_cluster)


def _limits(options: Options, steps: int) -> Limits:
    for flag, seconds in {"budget": options.budget, "settle": options.settle, "timeout": options.timeout}.items():
        if seconds <= 0:
            raise InvalidOptions(f"--{flag} must be more than 0s")
    if not 0 <= options.jobs <= _MAX_JOBS:
        raise InvalidOptions(f"--jobs {options.jobs}: use 1 to {_MAX_JOBS}")
    jobs = options.jobs or min(_JOBS_PER_CPU * system.cpu_count(), _MAX_JOBS)
    only = tuple(_parse_point(text, steps) for text in options.only if text != report.UNDISTURBED)
    if options.resume and options.only:
        raise InvalidOptions("--resume and --only both choose the fault points: use one of them")
    # The first of a series of checks has no report yet to continue.
    is_first = options.resume == options.json and not os.path.lexists(options.resume)
    earlier = read_report(options.resume) if options.resume and not is_first else None
    accepted = read_accepted(options.accept) if options.accept else frozenset()
    return Limits(
        jobs, options.budget, options.timeout, options.seed, only if options.only else None, earlier, accepted
    )


def _parse_point(text: str, steps: int) -> Point:
    try:
        point = Point.parse(text)
    except ValueError:
        raise InvalidOptions(
            f"--only {text}: use a fault point from a report, such as crash:1:create:Deployment:web:1, or 'undisturbed'"
        ) from None
    if max(point.step, point.restart) > steps:
        raise InvalidOptions(f"--only {text}: there are only {steps} steps")
    return point


def _check_writable(path: str, options: Options) -> None:
    """Raise CheckError now, and not after a long run, if a report cannot be written or would replace another file."""
    others = [*options.setup, *options.apply, options.steps, options.accept, *options.words[:1]]
    others += [options.json, options.junit, options.resume if path == options.junit else ""]
    if sum(os.path.realpath(other) == os.path.realpath(path) for other in filter(None, others)) > 1:
        raise CheckError(f"{path} is named twice: choose another file for the report")
    target = Path(path)
    if target.is_dir() or not os.access(target if target.exists() else f"{target.parent}/.", os.W_OK):
        raise CheckError(f"cannot write a report to {path}: choose another file")


async def _explore(explorer: Explorer, progress: Progress) -> None:
    """Run the explorer behind a spinner. A signal cancels it, and it then removes its clusters."""
    asyncio.get_running_loop().set_exception_handler(log_unless_disconnected)
    # uvloop warns of each watch event that is still written to an operator that has just been killed.
    logging.getLogger("asyncio").addFilter(lambda record: record.msg != "SSL connection is closed")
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


def _write_reports(result: report.Result, options: Options) -> None:
    repeat = partial(_repeat_command, options)
    for path, render in ((options.json, report.as_json), (options.junit, report.as_junit)):
        if path:
            Path(path).write_bytes(render(result, repeat))
    print(report.as_text(result, repeat), end="")


def _exit_code(result: report.Result, options: Options) -> int:
    if result.is_interrupted:
        return _EXIT_INTERRUPTED
    if result.bugs:
        return _EXIT_FINDINGS
    if result.points and not result.explored:
        cause = "the operator never got there" if options.only else "raise --budget"
        raise CheckError(f"no fault was injected: {cause}")
    return 0


def _repeat_command(options: Options, only: str) -> str:
    """Return the command line that checks one point, with the flags that decide how a run goes."""
    words = [os.environ.get("MK8S_COMMAND", "mk8s"), "operator", "check"]
    words += [f"--setup={path}" for path in options.setup] + [f"--apply={path}" for path in options.apply]
    values = {"steps": options.steps, "deployment": options.deployment, "namespace": options.namespace}
    values |= {"settle": f"{options.settle:g}s", "timeout": f"{options.timeout:g}s"}
    words += [f"--{flag}={value}" for flag, value in values.items() if flag in options.given]
    switches = {"--host-network": options.host_network, "--in-cluster": options.in_cluster}
    words += [flag for flag, is_set in switches.items() if is_set]
    words.append(f"--only={only}")
    if options.words:
        words += ["--", *options.words]
    return shlex.join(words)
