"""Checks the sample operator with a planted bug of each class, and then its correct version under many seeds.

python -m tests.operatorcheck.sample [--seeds 100] [BUG... | none]

For a bug, the points of its class run in the usual order until one fails. A seed only orders the points and chooses
between 500 and 503, so the correct version runs each point that any of the seeds has, once.
"""

import argparse
import asyncio
import contextlib
import os
import sys
from collections import Counter
from types import SimpleNamespace
from unittest import mock

from minik8s.cli.local.operator import _read_manifests
from minik8s.operatorcheck.explorer import Explorer
from minik8s.operatorcheck.points import CLASSES, schedule
from minik8s.operatorcheck.search import Limits
from minik8s.operatorcheck.setup import Setup
from minik8s.operatorcheck.stepfile import read_objects
from minik8s.operatorcheck.steps import default_steps
from minik8s.operatorcheck.testbed import Plan
from tests.testing.faults.sample import COMMAND, PROJECT

#: Bug -> the class of fault that exposes it.
BUGS = {
    "not-crash-safe": "crash",
    "duplicates": "lost-reply",
    "swallows-errors": "error",
    "prunes-from-an-old-view": "stale",
    "misses-a-deletion": "unseen",
}
CERTIFICATES = "/tmp/k8s-webhook-server/serving-certs"
VARIABLES = {
    "PYTHONPATH": str(PROJECT),
    "WEBHOOK_CERTIFICATE": f"{CERTIFICATES}/tls.crt",
    "WEBHOOK_KEY": f"{CERTIFICATES}/tls.key",
    "WEBHOOK_AUTHORITY": f"{CERTIFICATES}/ca.crt",
}
SETUP = str(PROJECT / "deploy")
SAMPLE = str(PROJECT / "samples")


async def explore(bug, choose, jobs):
    def done(text):
        print(" ", text, flush=True)
        if bug and text.startswith(f"found [{BUGS[bug]}]"):
            task.cancel()

    os.environ["PLANTED_BUG"] = bug
    plan = Plan(
        Setup(read_objects([SETUP], _read_manifests), "default"),
        default_steps(read_objects([SAMPLE], _read_manifests)),
        COMMAND,
        settle=2,
    )
    progress = SimpleNamespace(update=len, done=done, note=print)
    explorer = Explorer(plan, Limits(jobs, budget=86_400, timeout=5 if bug else 70), progress)
    choosing = mock.patch("minik8s.operatorcheck.explorer.schedule", lambda points, _: choose(points))
    task = asyncio.create_task(explorer.run())
    with choosing, contextlib.suppress(asyncio.CancelledError):
        await task
    return explorer.result


def is_found(bug, jobs):
    def of_its_class(points):
        return [point for point in schedule(points, 0) if CLASSES[point.fault] == BUGS[bug]]

    result = asyncio.run(explore(bug, of_its_class, jobs))
    points = [finding.only for finding in result.bugs if finding.category == BUGS[bug]]
    print(f"{bug}: " + (f"found at {points[0]}" if points else f"NOT FOUND; {result.summary()}"), flush=True)
    return bool(points)


def passes(seeds, jobs):
    def of_any_seed(points):
        return list(dict.fromkeys(point for seed in range(seeds) for point in schedule(points, seed)))

    result = asyncio.run(explore("", of_any_seed, jobs))
    print(
        f"correct, {seeds} seeds: {result.summary()}; {dict(Counter(result.points.values()))}", *result.bugs, sep="\n"
    )
    print(*(f"{point.id}: {remark}" for point, remark in result.remarks.items() if remark), sep="\n")
    return set(result.points.values()) <= {"passed", "not reached"} and not result.bugs


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("bugs", nargs="*", default=list(BUGS))
    parser.add_argument("--seeds", type=int, default=100)
    parser.add_argument("--jobs", type=int, default=4)
    options = parser.parse_args()
    os.environ.update(VARIABLES)
    os.environ.setdefault("LOGNAME", "tester")  # kopf looks up the user's name
    results = [is_found(bug, options.jobs) for bug in options.bugs if bug != "none"]
    if options.seeds:
        results.append(passes(options.seeds, options.jobs))
    return not all(results)


if __name__ == "__main__":
    sys.exit(main())
