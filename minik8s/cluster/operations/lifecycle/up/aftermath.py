"""Decides what becomes of a cluster whose start has failed, and sees to it."""

import enum
from dataclasses import dataclass

from minik8s.cluster import ClusterError
from minik8s.cluster.operations.health import startwatch
from minik8s.cluster.operations.lifecycle import down
from minik8s.cluster.operations.phases.start import Start
from minik8s.cluster.providers.interface import Diagnosis
from minik8s.cluster.state import disk, inventory
from minik8s.cluster.state.variants import Joined


class Before(enum.Enum):
    """What the start found."""

    NOTHING = enum.auto()
    #: One without a cluster.
    DIRECTORY = enum.auto()
    STOPPED = enum.auto()
    RUNNING = enum.auto()


class Cause(enum.Enum):
    ERROR = enum.auto()
    FULL_DISK = enum.auto()
    INTERRUPT = enum.auto()
    #: Any other exception.
    BUG = enum.auto()


class Fate(enum.Enum):
    KEEP_RUNNING = enum.auto()
    STOP = enum.auto()
    #: Stop it, and delete its ``cluster.json``.
    DISCARD = enum.auto()
    #: Stop it, and delete its directory.
    PURGE = enum.auto()


@dataclass(frozen=True)
class Outcome:
    """A failed start. ``launched`` says that components were started, and ``is_repairable`` that they must run on."""

    before: Before
    cause: Cause
    launched: bool
    is_repairable: bool


def fate_of(outcome: Outcome) -> Fate:
    """Keep what was there before, what a repair needs, and logs that explain the failure."""
    if outcome.before is Before.RUNNING or outcome.is_repairable:
        return Fate.KEEP_RUNNING
    logs_explain_failure = outcome.launched and outcome.cause is Cause.ERROR
    if outcome.before is Before.STOPPED or logs_explain_failure:
        return Fate.STOP
    return Fate.DISCARD if outcome.before is Before.DIRECTORY else Fate.PURGE


def recover(start: Start, error: BaseException) -> str:
    """Give the cluster its fate, and return advice."""
    startup = start.startup
    provider = start.diagnosis
    keeps_trying = isinstance(startup.spec.role, Joined)  # the fault may be another machine's
    if start.is_usable or keeps_trying:
        return ""
    is_failed_resume = startup.launched and startup.stored is not None and isinstance(error, Exception)
    advice = _repair_advice(provider, was_running=start.was_running) if is_failed_resume else ""
    fate = fate_of(Outcome(_before(start), _cause(start, error), startup.launched, is_repairable=bool(advice)))
    if fate is Fate.KEEP_RUNNING:
        return advice
    if isinstance(error, KeyboardInterrupt):
        startup.progress.note("interrupted: taking down what was started")
    down.abort_start(startup.home, startup.progress, discard=fate is not Fate.STOP, purge=fate is Fate.PURGE)
    if fate is Fate.STOP and startup.launched and isinstance(error, ClusterError):
        return f"the started processes were stopped; data and logs are kept in {provider.advice.data_place}"
    return ""


def _repair_advice(provider: Diagnosis, *, was_running: bool) -> str:
    """Say how to repair a cluster that must run for that; empty for any other."""
    advice = provider.advice.repair_advice().strip()
    if advice or was_running or not startwatch.is_repairable(provider):
        return advice
    return f"the cluster keeps running, so that you can repair it; then run: {provider.start_command}"


def _before(start: Start) -> Before:
    if start.was_running:
        return Before.RUNNING
    # Data stay in a directory that was there before, so their spec must stay too.
    if start.startup.stored or (start.had_directory and inventory.has_data(start.startup.home)):
        return Before.STOPPED
    return Before.DIRECTORY if start.had_directory else Before.NOTHING


def _cause(start: Start, error: BaseException) -> Cause:
    if isinstance(error, ClusterError):
        return Cause.FULL_DISK if disk.hint(start.startup.home) else Cause.ERROR
    return Cause.INTERRUPT if isinstance(error, KeyboardInterrupt) else Cause.BUG
