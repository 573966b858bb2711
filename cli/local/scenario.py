"""``mk8s scenario run``: runs a scenario file with a progress bar, and writes its report."""

import asyncio
import os
import signal
from pathlib import Path
from typing import TYPE_CHECKING

from minik8s.cli import flags
from minik8s.cli.command import declare
from minik8s.cli.flaggroups import GlobalOptions
from minik8s.cli.util.errors import CliError, UsageError
from minik8s.cli.util.session import Session, concurrent
from minik8s.cli.util.terminal import escaped
from minik8s.cluster.progress import Progress
from minik8s.scenario import ScenarioError, loader, report
from minik8s.scenario.engine import Run
from minik8s.scenario.results import StepResult, percentile

if TYPE_CHECKING:
    from minik8s.kubeclient import Client
    from minik8s.scenario.model import Scenario

_BAR_WIDTH = 20
_INTERRUPTED = 130


class ScenarioRunOptions(GlobalOptions):
    keep: bool = flags.boolean("leave the scenario's namespaces and objects in the cluster")
    report: str = flags.string("file to write the HTML report to (default: NAME-report.html)")


@declare(
    "scenario run",
    ScenarioRunOptions,
    usage="FILE",
    examples="""
    mk8s up --hollow-nodes 100
    mk8s scenario run examples/scenarios/tour.yaml
    """,
)
async def run(session: Session, options: ScenarioRunOptions) -> int:
    """Run the scenario. The exit code is 1 if a step failed, and 130 after an interruption."""
    if len(options.words) != 1:
        raise UsageError("exactly one scenario FILE is required")
    try:
        scenario = loader.load(options.words[0])
        target = Path(options.report or f"{scenario.name}-report.html")
        _check_writable(target, options.words[0])
        if not options.report and target.exists() and not target.read_bytes().startswith(report.BEGINNING.encode()):
            raise CliError(f"{target} is not a scenario's report: choose another file, or that one, with --report")
        await session.client.request("GET", "/version")  # an unreachable cluster fails here, with the usual advice
        return await _run(session, scenario, target, keep=options.keep)
    except ScenarioError as error:
        raise CliError("\n".join(map(escaped, str(error).splitlines()))) from None


def _check_writable(target: Path, source: str) -> None:
    """Raise CliError now, and not after a long run, if the report cannot be written."""
    if os.path.realpath(target) == os.path.realpath(source):
        raise CliError(f"the report would overwrite the scenario {source}: choose another file with --report")
    writable = os.access(target, os.W_OK) if target.exists() else os.access(f"{target.parent}/.", os.W_OK)
    if target.is_dir() or not writable:
        raise CliError(f"cannot write the report to {target}: choose another file with --report")


@concurrent
async def _run(session: Session, scenario: Scenario, target: Path, *, keep: bool) -> int:
    """Execute the scenario until it ends or a signal cancels it, and write the report to ``target``."""
    display = _Display(session.client, scenario)
    task = asyncio.create_task(display.run.execute(keep=keep))

    def interrupt() -> None:
        if not display.run.cleaning_up:
            display.progress.note("interrupted: cleaning up; interrupt again to leave at once")
        task.cancel()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            asyncio.get_running_loop().add_signal_handler(number, interrupt)
    async with display.progress.spinning("listing the cluster's nodes and pods"):
        await asyncio.wait([task])

    if display.run.result.steps:
        target.write_text(report.render(display.run.result), encoding="utf-8")
        display.progress.done(f"the report is in {escaped(str(target))}")
    if display.run.cleaning_up or (keep and display.run.result.steps):
        for arguments in display.run.leftovers():
            display.progress.note(f"to clean up: mk8s {escaped(arguments)}")
    if task.cancelled():
        return _INTERRUPTED
    task.result()
    return 0


class _Display:
    """A scenario run that shows a progress bar for the current step, and a line for each finished one."""

    def __init__(self, client: Client, scenario: Scenario) -> None:
        self.progress = Progress()
        self._steps = len(scenario.steps)
        self.run = Run(client, scenario, on_progress=self._advance, on_step=self._finish)

    def _advance(self, activity: str, completed: int, total: int) -> None:
        filled = _BAR_WIDTH * completed // max(total, 1)
        steps = self.run.result.steps
        running = bool(steps) and steps[-1].ended == float("inf")
        stage = f"step {len(steps)}/{self._steps}, {escaped(steps[-1].title)}" if running else "cleaning up"
        self.progress.update(f"[{'#' * filled}{'.' * (_BAR_WIDTH - filled)}] {completed}/{total} {activity} ({stage})")

    def _finish(self, step: StepResult) -> None:
        if not step.error:
            starts = step.during(self.run.result.pod_starts)
            more = f", {len(starts)} pods started, p99 {report.seconds(percentile(starts, 99))}" if starts else ""
            self.progress.done(f"{escaped(step.title)} ({report.seconds(step.ended - step.began)}{more})")
