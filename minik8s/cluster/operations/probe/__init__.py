"""Proves a running cluster with short-lived pods, as Cilium's connectivity test does.

    report = probe.run(provider)
    if report.failure:
        raise ClusterError(str(report.failure))

The steps of :mod:`.steps` run in order, in a namespace of their own (:mod:`.session`), until one fails. A step that
the cluster lacks the feature for, or that admission refuses, is skipped with the reason: it never counts as passed.
The pods (:mod:`.objects`) run ``mk8s.local/host``, so nothing is downloaded.
"""

import asyncio
from collections.abc import Callable, Collection

from minik8s.cluster.operations.probe import steps
from minik8s.cluster.operations.probe.results import Failed, Outcome, Report, Result, Skipped
from minik8s.cluster.operations.probe.session import REQUEST_ERRORS, Session, describe
from minik8s.cluster.providers.interface import RUNNING, Diagnosis
from minik8s.kubeclient import Client, Config
from minik8s.kubeclient.config.kubeconfigfile import ConfigError

__all__ = ["Outcome", "Report", "Result", "run", "run_async"]

_TIMEOUT = 30.0


def run(
    provider: Diagnosis,
    *,
    timeout: float = _TIMEOUT,
    nodes: Collection[str] | None = None,
    outside_names: bool = True,
    on_result: Callable[[Result], None] | None = None,
) -> Report:
    """Try each step for up to ``timeout`` seconds, and remove the probe's objects, also after Ctrl-C.

    A broken cluster raises nothing. Call this in the machine's network, and not through ``Handle.in_network``.
    Pods run on ``nodes``, by default on all. Without ``outside_names``, the machine's resolver is not asked.
    """
    return asyncio.run(
        run_async(provider, timeout=timeout, nodes=nodes, outside_names=outside_names, on_result=on_result)
    )


async def run_async(
    provider: Diagnosis,
    *,
    timeout: float = _TIMEOUT,
    nodes: Collection[str] | None = None,
    outside_names: bool = True,
    on_result: Callable[[Result], None] | None = None,
) -> Report:
    """Like :func:`run`, in an event loop."""
    report = Report()

    def record(result: Result) -> None:
        report.results.append(result)
        if on_result:
            on_result(result)

    try:
        config = Config.load(str(provider.kubeconfig))
    except ConfigError as error:
        record(Result(steps.STEPS[0].name, Outcome.FAILED, str(error)))
        return report
    async with Client(config, user_agent="mk8s-doctor", timeout=timeout) as client:
        session = Session(provider, client, timeout, nodes, outside_names=outside_names)
        try:
            for step in steps.STEPS if session.spec.role.runs_control_plane else steps.WORKER_STEPS:
                record(await _attempt(step, session, report))
                if report.failure:
                    break
        finally:
            report.leftover = await session.clean_up(has_failed=report.failure is not None)
    return report


async def _attempt(step: steps.Step, session: Session, report: Report) -> Result:
    passed = {result.step for result in report.results if result.outcome is Outcome.PASSED}
    if step.needs and step.needs not in passed:
        return Result(step.name, Outcome.SKIPPED, f'it needs the step "{step.needs}"')
    try:
        return Result(step.name, Outcome.PASSED, await step.run(session))
    except Skipped as reason:
        return Result(step.name, Outcome.SKIPPED, str(reason))
    except (Failed, *REQUEST_ERRORS) as error:
        stopped = [
            f"{name} is {state}" for name, state in session.provider.components.states().items() if state != RUNNING
        ]
        return Result(step.name, Outcome.FAILED, "\n".join([describe(error), *stopped]))
