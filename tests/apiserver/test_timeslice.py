"""Long work runs in time slices: fairly among users, cancellably, and not at all in a simulated world."""

import asyncio
import contextvars
from types import SimpleNamespace

import orjson
import pytest

from minik8s.apimachinery.apply import shape
from minik8s.apimachinery.cel import Budget, Program
from minik8s.apimachinery.resources import lookup
from minik8s.apimachinery.schema import parse_yaml, read_object, schema_for
from minik8s.apiserver import timeslice
from minik8s.apiserver.authentication.user import User
from minik8s.apiserver.encoding.compression import gzipped
from minik8s.apiserver.extensions.schema import Structural, check
from minik8s.apiserver.metrics import Metrics
from minik8s.apiserver.protobuf import decode_body
from minik8s.apiserver.protobuf.encode import encode_body
from minik8s.apiserver.storage import Store
from minik8s.apiserver.timeslice import Account, ClientGone, as_server_work, set_direct, sliced
from minik8s.util.formats import yamlwriter
from minik8s.util.preemption import checkpoint, checkpointed, uninterrupted
from minik8s.util.world import World, enter
from tests.apiserver.slices import CHECKPOINTS_A_SLICE, count_time


@pytest.fixture(autouse=True)
def counted_time(monkeypatch):
    count_time(monkeypatch)


async def as_request(work, user="alice", is_closing=lambda: False):
    connection = SimpleNamespace(transport=SimpleNamespace(is_closing=is_closing))
    Account().open(SimpleNamespace(user=User(user), scope={"connection": connection}))
    return await work


async def yields_of(work):
    """Return how many iterations of the event loop pass while the work waits."""
    task = asyncio.create_task(work)
    iterations = -1
    while not task.done():
        await asyncio.sleep(0)
        iterations += 1
    task.result()
    return iterations


def total(count):
    return sum(checkpointed(range(count)))


async def test_short_work_does_not_yield_and_long_work_does():
    assert await yields_of(sliced(total, 3)) == 0
    assert await yields_of(sliced(total, 1000)) >= 1000 // CHECKPOINTS_A_SLICE
    assert await sliced(total, count=1000) == 499_500


async def test_many_short_calls_of_one_request_add_up():
    async def calls():
        for _ in range(100):
            await sliced(len, "")

    assert await yields_of(as_request(calls())) >= 100 // CHECKPOINTS_A_SLICE


async def test_work_does_not_yield_in_an_uninterrupted_block_or_a_simulated_world():
    async def simulated():
        enter(World())
        await sliced(total, 1000)

    assert await yields_of(simulated()) == 0
    assert await yields_of(sliced(uninterrupted()(total), 1000)) == 0


async def test_an_error_reaches_the_caller_and_later_calls_work():
    with pytest.raises(ZeroDivisionError):
        await sliced(lambda: total(100) / 0)
    assert await sliced(total, 3) == 3


async def test_interleaved_work_sees_its_own_context():
    variable = contextvars.ContextVar("variable")

    async def seen(value):
        variable.set(value)
        return await sliced(lambda: {variable.get() for _ in checkpointed(range(100))})

    assert await asyncio.gather(seen("a"), seen("b")) == [{"a"}, {"b"}]


async def test_a_user_with_many_requests_gets_no_more_turns_than_one_with_a_single_request():
    steps = []

    def work(user):
        for _ in checkpointed(range(500)):
            steps.append(user)

    await asyncio.gather(*(as_request(sliced(work, user), user) for user in ["greedy"] * 10 + ["modest"]))
    assert "modest" not in steps[1200:]


@pytest.mark.parametrize("error", [ClientGone, asyncio.CancelledError])
async def test_a_disconnect_or_a_cancellation_unwinds_the_work(error):
    unwound = asyncio.Event()

    def endless():
        try:
            while True:
                checkpoint()
        finally:
            unwound.set()

    task = asyncio.create_task(as_request(sliced(endless), is_closing=lambda: error is ClientGone))
    await asyncio.sleep(0)
    if error is not ClientGone:
        task.cancel()
    with pytest.raises(error):
        await task
    assert unwound.is_set()
    assert await sliced(total, 100) == 4950


async def test_a_task_that_a_request_started_survives_the_disconnect():
    async def start():
        return await asyncio.create_task(sliced(total, 100))

    assert await as_request(start(), is_closing=lambda: True) == 4950


async def test_work_that_other_requests_wait_for_survives_the_disconnect():
    async def shared():
        with as_server_work():
            return await sliced(total, 100)

    assert await as_request(shared(), is_closing=lambda: True) == 4950


async def test_a_request_that_has_written_to_the_store_survives_the_disconnect():
    async def txn(*_):
        return SimpleNamespace(succeeded=True, revision=1)

    async def write():
        await Store(SimpleNamespace(txn=txn)).create("key", b"value")
        return await sliced(total, 100)

    assert await as_request(write(), is_closing=lambda: True) == 4950


@pytest.mark.parametrize("writes", [False, True])
async def test_a_reset_interrupts_a_request_unless_it_has_begun_to_write(writes):
    callbacks = []
    release = asyncio.Event()

    async def txn(*_):
        await release.wait()
        return SimpleNamespace(succeeded=True, revision=1)

    async def handler(request):
        await (Store(SimpleNamespace(txn=txn)).create("key", b"value") if writes else txn())

    request = SimpleNamespace(scope={"connection": SimpleNamespace(on_lost=callbacks.append)})
    task = asyncio.create_task(as_request(timeslice.interruptible(handler, request)))
    await asyncio.sleep(0)
    callbacks.pop()()
    release.set()
    await asyncio.wait([task])
    assert isinstance(task.exception(), timeslice.ClientGone) != writes


async def test_a_small_request_runs_directly_until_a_call_outlasts_a_slice():
    async def small(first_duration):
        set_direct(True)
        await sliced(lambda: [timeslice.monotonic() for _ in range(first_duration)])
        await sliced(total, 100)

    assert await yields_of(as_request(small(1))) == 0
    assert await yields_of(as_request(small(CHECKPOINTS_A_SLICE))) > 0


async def test_interleaved_work_sees_no_half_built_merge_shape(monkeypatch):
    monkeypatch.setattr(shape, "_shapes_by_name", {})

    def pod_fields():
        return list(shape.shape_of(schema_for(lookup("", "v1", "pods"))).fields)

    first, second = await asyncio.gather(as_request(sliced(pod_fields)), as_request(sliced(pod_fields)))
    assert first == second


SIZE = 200
ITEMS = [{"name": f"c{number}"} for number in range(SIZE)]
POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {}, "spec": {"containers": ITEMS}}
ITEM_SCHEMA = {"type": "object", "properties": {"name": {"type": "string"}}}
LIST_SCHEMA = {"type": "object", "properties": {"spec": {"type": "array", "items": ITEM_SCHEMA}}}


def busy_metrics():
    metrics = Metrics()
    for item in ITEMS:
        metrics.observe(("", item["name"], "cluster", "", "LIST", "v1"), 200, 0.1)
    return metrics


LONG_CALLS = {
    "decode JSON": lambda: (read_object, orjson.dumps(POD), lookup("", "v1", "pods")),
    "decode YAML": lambda: (parse_yaml, orjson.dumps(POD)),
    "decode protobuf": lambda: (decode_body, encode_body(POD)),
    "encode YAML": lambda: (yamlwriter.dump, POD),
    "encode protobuf": lambda: (encode_body, POD),
    "gzip": lambda: (gzipped, bytes(SIZE << 15)),
    "check a schema": lambda: (check, {"type": "object", "properties": {i["name"]: ITEM_SCHEMA for i in ITEMS}}, "s"),
    "prune": lambda: (Structural(LIST_SCHEMA).prune, {"spec": ITEMS}),
    "validate": lambda: (Structural(LIST_SCHEMA).validate, {"spec": ITEMS}),
    "CEL": lambda: (Program("self.all(x, true)", {"self": "dyn"}).evaluate, {"self": ITEMS}, Budget()),
    "metrics": lambda: (busy_metrics().render,),
}


@pytest.mark.parametrize("name", LONG_CALLS)
async def test_work_that_grows_with_its_input_has_checkpoints(name):
    assert await yields_of(sliced(*LONG_CALLS[name]())) >= SIZE // CHECKPOINTS_A_SLICE
