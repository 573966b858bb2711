"""The order in which suspects are waited for and confirmed, with runs that the test plays."""

import asyncio

from minik8s.cluster.progress import Progress
from minik8s.operatorcheck.audit import Observation
from minik8s.operatorcheck.baseline import Difference
from minik8s.operatorcheck.checkpoint import Ref
from minik8s.operatorcheck.injector import Trace
from minik8s.operatorcheck.points import Action, Point
from minik8s.operatorcheck.report import Result
from minik8s.operatorcheck.search import Limits, Search
from minik8s.operatorcheck.setup import Setup
from minik8s.operatorcheck.steps import default_steps
from minik8s.operatorcheck.testbed import Plan, Pool
from minik8s.operatorcheck.trial import Expectation, Outcome
from tests.operatorcheck.states import obj, state

CREATE = Action("create", "Service", "a")
MISSING = Difference("missing", Ref("", "Service", "ns", "a"), "", "Service ns/a is missing")
ERROR = Point("error-500", 1, CREATE)
CRASH = Point("crash", 1, CREATE)
LATER = Point("crash", 3, Action("delete", "Service", "a"))


class PlayedSearch(Search):
    """The fault of each of the ``harmful`` points loses the Service. ``ERROR`` recovers, but only once ``may_end`` holds."""

    def __init__(self, harmful, may_end, missed=()):
        plan = Plan(Setup([], "ns"), default_steps([obj("ConfigMap", "a")]))
        expectation = Expectation([Observation(Trace(), checkpoints=[state()] * 5)])
        self.result = Result(0)
        super().__init__(Pool(plan, 1, print), Limits(1, 300, 70), expectation, self.result, Progress(quiet=True))
        self.harmful = harmful
        self.may_end = may_end
        self.missed = list(missed)

    def control(self, step, *, linger):
        return asyncio.create_task(asyncio.sleep(0))

    async def _run(self, chain, last, patience, *, resume=False):
        outcome = Outcome(Trace())
        for point in list(chain):
            if point in self.missed:
                self.missed.remove(point)
                outcome.unreached.append(point)
                continue
            outcome.injected.append(point)
            outcome.step = point.step
            if point in self.harmful:
                outcome.waited_in = point.step if patience(point, point.step, [MISSING]) else None
                has_recovered = point == ERROR and outcome.waited_in
                while has_recovered and not self.may_end(self.result):
                    await asyncio.sleep(0)
                outcome.failures = [] if has_recovered else [MISSING]
                break
        return outcome


def explored(points, harmful, may_end, missed=()):
    search = PlayedSearch(harmful, may_end, missed)
    asyncio.run(asyncio.wait_for(search.explore(points, float("inf")), 30))
    return search.result


def test_the_later_points_of_a_run_do_not_wait_with_its_suspect():
    result = explored([ERROR, LATER], [ERROR], lambda result: result.points.get(LATER) == "passed")
    assert result.points == {ERROR: "passed", LATER: "passed"}


def test_a_crash_is_confirmed_while_a_failed_write_with_the_same_harm_still_waits_for_its_retry():
    result = explored([ERROR, CRASH], [ERROR, CRASH], lambda result: result.bugs)
    assert result.points == {ERROR: "passed", CRASH: "failed"}
    assert [(finding.only, finding.summary) for finding in result.bugs] == [(CRASH.id, MISSING.text)]


def test_a_point_that_a_race_hides_is_tried_three_times():
    result = explored([CRASH, LATER], [], None, missed=[CRASH] * 2 + [LATER] * 3)
    assert result.points == {CRASH: "passed", LATER: "not reached"}


async def test_a_suspect_that_runs_again_at_once_does_not_wait_for_its_own_job():
    search = PlayedSearch([CRASH], None)
    turns = iter([False])
    search._take_turn = lambda *_: next(turns, True)
    await asyncio.wait_for(search.explore([CRASH], float("inf")), 30)
    assert search.result.points == {CRASH: "failed"}


async def test_points_may_be_added_while_others_are_explored():
    search = PlayedSearch([ERROR], lambda result: result.points.get(LATER) == "passed")
    async with asyncio.timeout(30):
        await asyncio.gather(search.explore([ERROR], float("inf")), search.explore([LATER], float("inf")))
    assert search.result.points == {ERROR: "passed", LATER: "passed"}


async def test_a_wrong_run_with_another_cause_is_withdrawn():
    search = PlayedSearch([CRASH], None)
    await search.explore([CRASH], float("inf"))
    search.withdraw(lambda run: run.point != CRASH, "another cause")
    assert len(search.result.bugs) == 1
    search.withdraw(lambda run: run.point == CRASH, "another cause")
    assert (search.result.bugs, search.result.points) == ([], {CRASH: "withdrawn"})
