"""Runs on one cluster: its reset, the saved states from which they start, and an edit."""

import pytest
import pytest_asyncio
import yaml

from minik8s.operatorcheck.checkpoint import Ref
from minik8s.operatorcheck.edits import Edit
from minik8s.operatorcheck.editsearch import EditSearch
from minik8s.operatorcheck.points import Point
from minik8s.operatorcheck.setup import Setup
from minik8s.operatorcheck.steps import Target, default_steps
from minik8s.operatorcheck.testbed import Plan, Pool
from minik8s.operatorcheck.trial import Expectation, NotResumable, Trial
from tests.operatorcheck.inputs import HERE, OPERATOR, widget
from tests.waiting import eventually_async

pytestmark = [pytest.mark.cluster, pytest.mark.asyncio(loop_scope="module")]

DELETION = Point.parse("error-500:3:delete:Secret:a:1")
EXTRA = (Target.from_object(widget()), Edit("switch", ("spec", "extra"), None, True))


class Runs:
    def __init__(self):
        setup = Setup(list(yaml.safe_load_all((HERE / "widgets.yaml").read_text())), "default")
        self.plan = Plan(setup, default_steps([widget(replicas=1)]), [*OPERATOR], settle=0.4, edits=[EXTRA])
        self.warnings = []
        self.pool = Pool(self.plan, 1, self.warnings.append)

    async def learn(self, *habits, last=3):
        """Give the operator these habits, and forget the states that another one has left."""
        self.plan.command[:] = [*OPERATOR, *habits]
        async with self.pool.testbed() as bed:
            bed._saved.clear()
        runs = [await self.pool.run(lambda bed: Trial(bed, None).observe(last, 30)) for _ in range(2)]
        self.expectation = Expectation(runs)

    async def disturb(self, *, resume):
        return await self.pool.run(
            lambda bed: Trial(bed, self.expectation).disturb([DELETION], 3, lambda *_: 30, resume=resume)
        )


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def runs(tmp_path_factory):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("MK8S_HOME", str(tmp_path_factory.mktemp("home")))
        shared = Runs()
        yield shared
        await shared.pool.close()


async def test_a_reset_leaves_what_the_api_server_creates_after_its_start(runs):
    runs.warnings.clear()
    async with runs.pool.testbed() as bed:
        services = bed.observer.client.resource("apiregistration.k8s.io/v1", "apiservices")
        schemas = bed.observer.client.resource("flowcontrol.apiserver.k8s.io/v1", "flowschemas")

        async def uids():
            listed = [*(await services.list())["items"], *(await schemas.list())["items"]]
            found = {each["metadata"]["name"]: each["metadata"]["uid"] for each in listed}
            return found if {"v1.example.com", "catch-all"} <= found.keys() else None

        before = await eventually_async(uids, "the default objects")
        await bed.reset()
        assert (await uids()).items() >= before.items()
    assert not [warning for warning in runs.warnings if "keep changing" in warning]


async def test_a_reset_names_the_kinds_that_come_back_after_every_restore(runs, monkeypatch):
    monkeypatch.setattr("minik8s.operatorcheck.testbed._RESTORES", 2)
    async with runs.pool.testbed() as bed:
        configmaps = bed.observer.client.resource("v1", "configmaps")
        calm = bed.observer.calm

        async def write_and_calm():
            made = await configmaps.create({"metadata": {"generateName": "stubborn-", "namespace": "default"}})
            name = made["metadata"]["name"]
            await eventually_async(lambda: any(ref.name == name for ref in bed.observer.recorder.objects), name)
            await calm()

        monkeypatch.setattr(bed.observer, "calm", write_and_calm)
        await bed.reset()
    assert "runs are slow, since these keep changing without the operator: ConfigMap" in runs.warnings


async def test_a_run_starts_in_the_saved_state_before_its_fault_and_ends_as_a_replay_does(runs):
    await runs.learn()
    replayed = await runs.disturb(resume=False)
    resumed = await runs.disturb(resume=True)
    assert [bool(step.writes) for step in replayed.trace.steps] == [False, True, True, True]
    assert [bool(step.writes) for step in resumed.trace.steps] == [False, False, False, True]
    for outcome in (replayed, resumed):
        assert outcome.injected == [DELETION]
        assert outcome.differences(runs.expectation.baseline) == []


async def test_an_operator_that_changes_a_saved_state_is_not_judged_from_there(runs):
    await runs.learn("rotates-at-start")
    with pytest.raises(NotResumable, match="Secret default/a"):
        await runs.disturb(resume=True)


@pytest.mark.parametrize(("habits", "is_warning"), [([], True), (["never-switches-off"], False)])
async def test_what_a_removed_boolean_leaves_is_a_bug_only_if_false_leaves_it_too(runs, habits, is_warning):
    await runs.learn(*habits, last=1)
    is_healthy = {Ref("example.com", "Widget", "default", "a"): True}
    search = EditSearch(runs.pool, runs.expectation, is_healthy, timeout=0.4)
    announced = []
    await search.explore(announced.append)
    assert announced == list(search.findings())
    assert [(each.identities, each.is_warning) for each in announced] == [
        (["ignored-change:Widget:spec.extra"], is_warning)
    ]
