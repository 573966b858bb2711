"""Waits until the operator has visibly finished creating the samples. Before that, nothing can be judged."""

import math
import time
from collections.abc import Collection

from minik8s.diagnosis import survey
from minik8s.operatorcheck.audit import exception_finding, health_finding
from minik8s.operatorcheck.checkpoint import Ref, is_custom
from minik8s.operatorcheck.health import complaint, stage
from minik8s.operatorcheck.report import Finding
from minik8s.operatorcheck.run import Run


class Unfinished(Exception):
    """The operator does not finish its work even without a fault, which ends the check."""

    def __init__(self, finding: Finding) -> None:
        self.finding = finding


async def await_completion(
    run: Run, samples: Collection[Ref], settle: float, timeout: float, accepted: frozenset[str]
) -> list[str]:
    """Give an operator that raises or waits ``timeout`` to get further, and return what is wrong with the objects that
    it has created. Raises Unfinished.
    """
    deadline = math.inf
    raised_before = 0
    while True:
        faults = await _faults(run)
        finding = await _obstacle(run, samples, faults, raised_before)
        if finding is None or finding.is_among(accepted):
            return faults
        if time.monotonic() > deadline:
            raise Unfinished(finding)
        deadline = min(deadline, time.monotonic() + timeout)
        raised_before = len(run.exceptions)
        if await run.await_change(timeout):
            await run.rest(settle)
            run.longest_pause += settle  # the pause began in the wait before


async def _faults(run: Run) -> list[str]:
    """Return what ``mk8s why`` finds in and below the objects that the operator has created, and their complaints."""
    objects = run.checkpoint().objects
    created = [ref for ref in run.injector.trace.created if ref in objects]
    names = {(ref.kind, ref.namespace, ref.name) for ref in created}
    faults = [f"{ref}: {text}" for ref in created if is_custom(ref.group) and (text := complaint(objects[ref].obj))]
    for finding in (await survey(run.observer.client)).findings:
        if not finding.caused_by and any((ref.kind, ref.namespace, ref.name) in names for ref in finding.path):
            faults.append(f"{finding.path[-1]}: {finding.cause or finding.message}")
    return faults


async def _obstacle(run: Run, samples: Collection[Ref], faults: list[str], raised_before: int) -> Finding | None:
    """Return the sign that the operator is not done, if there is one. Its first exceptions have had their time."""
    output = await run.output_tail()
    causes = list(faults)
    if any(request.ref.kind == "Pod" for request in run.idle_requests):
        causes.append("the operator waits for a Pod: it keeps polling")
    if lacks_network := await run.lacked_network(0):
        causes.append("the operator cannot reach a Pod or another host; for one outside, pass --host-network")
    objects = {
        ref: each.obj for ref, each in run.checkpoint().objects.items() if ref in samples and is_custom(ref.group)
    }
    # A complaint alone may be the operator's last word on a sample, which a later step can change.
    states = {ref: stage(obj) or (complaint(obj) if causes else "") for ref, obj in objects.items()}
    waiting = {ref: state for ref, state in states.items() if state}
    if (raised := run.exceptions[raised_before:]) and not (waiting and lacks_network):
        finding = exception_finding(raised, run.panics, output)
        finding.details += causes
        return finding
    return health_finding(waiting, output, causes) if waiting else None
